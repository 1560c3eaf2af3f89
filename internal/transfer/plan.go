package transfer

// The plan holds the rules about a source and a destination as a whole; a format checks only its own keys. Decide reads
// and writes nothing, so a rule holds for each command and route alike, and its test needs no cluster.
//
// For example, a scheduled backup of a cluster with 3 tokens goes into a new cluster that requires none. With WithSetup
// the plan has the backup's limits, all keys, and 3 tokens followed by the change that requires them. With KeysOnly it
// has only the keys, and a warning that they become open. If the new cluster has revoked a token, WithSetup is refused,
// because the backup might bring that token back.

import (
	"errors"
	"fmt"
	"strings"

	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/internal/state/setup"
	"github.com/settkv/sett/internal/transfer/format"
	"github.com/settkv/sett/kv"
)

// Plan says what a transfer does.
type Plan struct {
	Options
	From Description
	To   State

	// Limits and Users are nil if the destination keeps its own.
	Limits *Limits
	Users  *Users
	// NoKeys is set if no keys are loaded: the source has never had one, or an earlier attempt has loaded them.
	NoKeys bool
	// Undoable is set if a message has promised that sett undo can take the transfer back.
	Undoable bool
	// Before has the messages to show before anything changes, and After those that follow a success.
	Before, After Messages
}

// Limits are the settings and the quotas that a destination gets. Its other quotas stay.
type Limits struct {
	Settings kv.ClusterSettings
	Quotas   []kv.DirectoryQuota
}

// Users has the changes of the destination's tokens and policies.
type Users struct {
	*setup.Plan
	// OwnToken begins the name of an administrator's token that the transfer adds for itself. It may be empty.
	OwnToken string
	// HandOver gives that token to the user. Otherwise it is revoked, which marks the cluster as no longer new.
	HandOver bool
	// OneByOne is set if the switch can't take the changes, so that each needs a request before it.
	OneByOne bool
}

// Message is a sentence for the user.
type Message struct {
	Text    string
	Warning bool
}

// Messages are shown in their order.
type Messages []Message

// ErrUsage marks a refusal of options that don't suit the source.
var ErrUsage = errors.New("wrong options")

// ErrKeysDiffer marks a refusal that State.SameKeys would lift. That fact is costly, so it is fetched only then.
var ErrKeysDiffer = errors.New("the keys may differ")

// refusal is an error that matches a mark.
type refusal struct {
	text string
	mark error
}

func (r refusal) Error() string { return r.text }
func (r refusal) Unwrap() error { return r.mark }

// Usage returns an error with the text that matches ErrUsage.
func Usage(text string) error { return refusal{text, ErrUsage} }

// Decide returns the plan of a transfer. With a refusal, only the plan's messages in Before are valid.
func Decide(from Description, to State, o Options) (*Plan, error) {
	p := &Plan{Options: o, From: from, To: to}
	for _, decide := range []func() error{
		p.decideKeys, p.decideSetup, p.decideDelivery, p.checkLateRevision, p.checkEncryption,
	} {
		if err := decide(); err != nil {
			return p, err
		}
	}
	p.announceSetup()
	p.warnIfOpen()
	p.announceUndo()
	p.warnOfUsedKeys()
	p.warnOfStandby()
	return p, nil
}

func (p *Plan) decideKeys() error {
	kind := p.From.Format
	switch {
	case !p.Switches() && (p.KeepRevisions || p.Setup != KeysOnly):
		return Usage("revisions and a setup come only with all keys")
	case p.KeepRevisions && (kind == format.Badger || kind == format.JSON):
		return Usage(fmt.Sprintf("data in the format of %s has no revisions to keep; leave out --keep-revisions", kind))
	case p.Mode == Replace && !p.Offline && !strings.HasPrefix(p.Prefix, p.From.Prefix):
		return fmt.Errorf("nothing was restored: the export has only the keys with the prefix %q, so the others "+
			"would be deleted; give that as --prefix, or use sett import", p.From.Prefix)
	case p.Mode == Replace && !strings.HasPrefix(p.Prefix, p.From.Prefix):
		p.Before.warn(fmt.Sprintf("the export has only the keys with the prefix %q, so the node lacks all others",
			p.From.Prefix))
	case p.onlyRewinds():
		return errors.New("nothing was restored: this cluster is not lost, and its own newest backup would only " +
			"discard its last writes; to go back, give --at or --revision")
	case p.OnlyIfEmpty && p.To.Keys > 0:
		return fmt.Errorf("the cluster has %d keys, which the import would delete; "+
			"use a new cluster, or give --replace", p.To.Keys)
	case p.KeepRevisions && kind == format.Etcd:
		return p.decideRevision()
	case p.Mode == Replace && p.From.Unmarked && kind == format.Badger:
		p.Before.warn("Badger does not mark an incremental backup; unless the input includes the full one, " +
			"the restore lacks all keys that have not changed since")
	case p.Mode == Replace && p.From.MayLackKeys && p.Offline:
		p.Before.warn("the input may have only some keys, such as those of a prefix; the node lacks all others")
	case p.Mode == Replace && p.From.MayLackKeys:
		p.Before.warn("the input may have only some keys, such as those of a prefix; a restore deletes all that it " +
			"lacks, and sett import does not")
	}
	return nil
}

// onlyRewinds reports whether the command for a lost secure cluster has reached the cluster that writes the target, as
// in a second run. Other clusters accept that, as they did in all releases.
func (p *Plan) onlyRewinds() bool {
	t := p.From.Target
	return p.SetupIfSecure && p.To.Status.Secure && p.To.used() && t != nil && !t.Named && !t.Dated && !p.DryRun &&
		p.From.Header.ClusterID == p.To.Cluster.ID
}

// decideRevision checks that the cluster can continue etcd's revisions. For a backup of Sett only the cluster can tell,
// because it recognizes a repeated restore.
func (p *Plan) decideRevision() error {
	rev, has := p.From.Header.Revision, p.To.Status
	switch {
	case rev == newRevision && has.Keys == 0: // no restore can have that revision
		p.NoKeys = true
		if !p.Offline {
			p.Before.warn("etcd has never had a key, so no keys and no leases are imported; " +
				"check that it is the right one")
		}
	case p.Offline && has.OldestRevision == rev:
		p.NoKeys = true
	default:
		if err := kv.CheckKeptRevision(rev, has.Revision); err != nil {
			return err
		}
	}
	return nil
}

// Asks reports whether the user must see the changes first. A merge then asks only if it replaces a value.
func (p *Plan) Asks() bool {
	return p.Confirm && !p.DryRun && !p.OnlyIfEmpty && (p.Mode != Merge || p.To.Status.Revision != newRevision)
}

func (m *Messages) note(text string) { *m = append(*m, Message{Text: text}) }
func (m *Messages) warn(text string) { *m = append(*m, Message{Text: text, Warning: true}) }

// warnAbout adds a warning that ends with the names, unless there are none.
func (m *Messages) warnAbout(text string, names []string) {
	shown := make([]string, len(names))
	for i, name := range names {
		shown[i] = input.Printable(name)
	}
	if len(shown) > 0 {
		m.warn(text + ": " + strings.Join(shown, ", "))
	}
}
