package restore

import (
	"errors"
	"fmt"
	"hash/crc32"
	"regexp"
	"slices"
	"strings"

	"github.com/settkv/sett/internal/format"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/snapshot/setup"
)

// decideSetup sets Limits and Users, unless the destination keeps its own.
func (p *Plan) decideSetup() error {
	s := p.From.Setup
	switch {
	case p.Setup == KeysOnly, p.Setup == SetupIfSafe && p.From.SetupErr != nil && p.To.used():
		return nil
	case p.From.SetupErr != nil:
		return fmt.Errorf("nothing was changed: %w", p.From.SetupErr)
	case s == nil && p.Setup == WithSetup:
		return errors.New("--with-setup needs a TARGET or a scheduled backup; this backup has only keys")
	case s == nil, s.Settings == nil && len(s.Access) == 0:
		return nil
	case p.To.AccessErr != nil && p.Setup == SetupIfSafe:
		p.keepOwnSetup("your token lacks the permission auth", nil)
		return nil
	case p.To.AccessErr != nil && p.Setup == MoveSetup:
		return fmt.Errorf("import etcd's users and roles (--without-users leaves them out): %w", p.To.AccessErr)
	case p.To.AccessErr != nil:
		return fmt.Errorf("the tokens and settings can't be restored (--keys-only leaves them out): %w", p.To.AccessErr)
	case p.Offline:
		p.takeSetup(p.planUsers())
		return nil
	case p.Setup == MoveSetup:
		return p.decideMove(p.planUsers())
	}
	return p.decideRescue(p.planUsers())
}

// planUsers rehearses the source's tokens and policies. A cluster that requires tokens keeps its own in a restore.
func (p *Plan) planUsers() *Users {
	keep := p.To.RequiresTokens && p.Setup != MoveSetup
	source := slices.DeleteFunc(slices.Clone(p.From.Setup.Access), func(c kv.AccessChange) bool {
		return keep && c.SetToken != nil && p.isCaller(*c.SetToken)
	})
	plan := setup.NewPlan(p.To.Access, keep, source)
	unusable := func(name string) bool { return p.To.Status.Secure && name == setup.SecretName }
	plan.Skipped, plan.Others = slices.DeleteFunc(plan.Skipped, unusable), slices.DeleteFunc(plan.Others, unusable)
	return &Users{Plan: plan}
}

// isCaller reports whether the cluster knows t already as the caller's token, perhaps under another name.
func (p *Plan) isCaller(t kv.Token) bool { return p.To.RequiresTokens && t.Hash == p.To.Caller }

func (p *Plan) takeSetup(u *Users) {
	p.Users = u
	s := p.From.Setup
	if s.Settings == nil {
		return
	}
	p.Limits = &Limits{Settings: *s.Settings, Quotas: s.Quotas}
	if p.To.used() {
		p.Limits.Settings = setup.KeepHistory(*s.Settings, p.To.Cluster.Settings)
	}
}

// decideMove lets the source's users replace those of the same names, unless no administrator would be left.
func (p *Plan) decideMove(u *Users) error {
	weakRoot := func(policy kv.Policy) bool { return policy.Name == kv.Root && !policy.Has(kv.PermissionAuth) }
	switch {
	case slices.ContainsFunc(p.To.Access.Policies, weakRoot):
		return errors.New("the cluster's policy root lacks the permission auth, which etcd's role root has; " +
			"give its tokens another policy, and delete it; nothing was imported")
	case len(u.Replaced) > 0 && p.OnlyIfEmpty:
		return fmt.Errorf("the cluster has another token or policy %q, which etcd's user or role would replace; "+
			"use a new cluster, or give --replace; nothing was imported", u.Replaced[0])
	case u.LocksOut != "":
		return fmt.Errorf("etcd's user or role %q would replace the cluster's last administrator; "+
			"first create one with names that etcd lacks (sett policy put NAME --cluster auth, "+
			"then sett token create NAME --policy NAME); nothing was imported", u.LocksOut)
	}
	if p.From.Setup.RequiresTokens || p.To.RequiresTokens { // the changes may lock the caller out
		u.OwnToken, u.HandOver = "import", true
	}
	p.takeSetup(u)
	return nil
}

// decideRescue decides whether a running cluster takes the setup of a lost one.
func (p *Plan) decideRescue(u *Users) error {
	origin, has := p.From.Header.ClusterID, p.To.Access
	asked := p.Setup == WithSetup
	switch {
	case p.rescuesNothing():
		return errors.New("nothing was restored: the backup is of a cluster without keys and tokens; check the " +
			"target's address, and that it is mounted. To restore it anyway, give --from-cluster " +
			input.Printable(origin))
	case origin == p.To.Cluster.ID:
		if asked {
			p.keepOwnSetup("it has made this backup", nil)
		}
		return nil
	case len(has.Tokens) > 0 && !has.NeverRevoked, hasOtherSetup(has, origin):
		return p.keepRevocations()
	case asked && p.From.Target != nil && p.From.Target.Successor == p.To.Cluster.ID && !p.To.SameKeys:
		return RefusalError{"nothing was restored: this cluster was restored already, and its keys differ from those " +
			"of the cluster that it has replaced; --keys-only restores its own backups. To go back to the replaced " +
			"cluster's keys, add --from-cluster " + input.Printable(origin), ErrKeysDiffer}
	case asked:
	case p.To.used(): // no undo takes back the setup of a wrong backup
		p.keepOwnSetup("it has data; --with-setup adds those of the backup", has.Tokens)
		return nil
	case p.To.Status.Secure && setup.OnlyAdministrators(has.Tokens, has.Policies): // each sett init may add one
	case p.To.RequiresTokens && len(u.Others) > 1: // a deployment creates the first administrator
		p.keepOwnSetup("it has other tokens; --with-setup adds those of the backup", has.Tokens)
		return nil
	}
	u.OwnToken = restoreTokenPrefix(origin)
	// etcd's users have no tokens.
	u.HandOver = p.From.Format == format.Etcd && p.From.Setup.RequiresTokens && !p.To.RequiresTokens
	p.takeSetup(u)
	return nil
}

// rescuesNothing reports whether a rescue has found only a cluster that was never used, as at an unmounted target.
func (p *Plan) rescuesNothing() bool {
	guessed := p.From.Target != nil && !p.From.Target.Named
	tokens := p.From.Setup.tokens()
	// A secure cluster has administrators from its start.
	onlyFirst := p.To.Status.Secure && setup.OnlyAdministrators(tokens, p.From.Setup.policies())
	unused := p.From.Header.Revision <= newRevision && (len(tokens) == 0 || onlyFirst)
	return guessed && unused && (p.Setup == WithSetup || !p.To.used())
}

// restoreTokenPrefix returns the beginning of the name of the token with which a cluster's setup is restored.
func restoreTokenPrefix(origin string) string {
	return fmt.Sprintf("restore-%08x", crc32.ChecksumIEEE([]byte(origin)))
}

var restoreTokenName = regexp.MustCompile(`^restore-[0-9a-f]{8}-\w{8}$`)

// hasOtherSetup reports whether the restore of another cluster than origin has left its token.
func hasOtherSetup(has kv.AccessState, origin string) bool {
	return slices.ContainsFunc(has.Tokens, func(t kv.Token) bool {
		return restoreTokenName.MatchString(t.Name) && !strings.HasPrefix(t.Name, restoreTokenPrefix(origin))
	})
}

// keepRevocations decides for a cluster that may have revoked tokens of the source. WithSetup fails there, unless it
// repeats a restore that has succeeded.
func (p *Plan) keepRevocations() error {
	const why = "it has taken those of a backup already, or may have revoked tokens of the backup"
	const refused = "nothing was restored: the cluster can't take the backup's tokens and settings, because " + why +
		". Unless it has the right data already, restore into new nodes with empty data directories, " +
		"or give --keys-only to keep this cluster's tokens"
	own := namesOf(p.To.Access.Tokens)
	missing := slices.DeleteFunc(p.From.Setup.tokens(), func(t kv.Token) bool {
		return slices.Contains(own, t.Name) || p.isCaller(t)
	})
	p.Before.about(Note, "these tokens of the backup don't come back", namesOf(missing))
	switch {
	case p.Setup == WithSetup && len(missing) > 0:
		return errors.New(refused)
	case p.Setup == WithSetup && !p.To.SameKeys:
		return RefusalError{refused, ErrKeysDiffer}
	}
	p.keepOwnSetup(why, p.To.Access.Tokens)
	return nil
}

// keepOwnSetup says why the setup is not restored, and names the tokens that will have access.
func (p *Plan) keepOwnSetup(why string, tokens []kv.Token) {
	p.Before.Note("the cluster keeps its tokens, policies, quotas and settings, because " + why)
	if p.To.RequiresTokens {
		p.Before.about(Note, "only the running cluster's own tokens will have access to the restored keys",
			namesOf(tokens))
	}
}

// checkProtection refuses if the source required tokens, and the destination will require none.
//
// Invariant (closed before readable): only Options.AllowOpen lifts this refusal, and Options.Force does not.
func (p *Plan) checkProtection() error {
	closes := p.Users != nil && p.From.Setup.RequiresTokens
	foreign := p.From.Header.ClusterID != p.To.Cluster.ID
	unknown := foreign && p.From.Setup == nil && p.From.SetupErr != nil
	switch {
	case p.To.RequiresTokens || closes:
		return nil
	case !p.From.protected() && !unknown, p.AllowOpen:
		if p.Offline && !p.KeepRevisions {
			p.After.Note("the new cluster needs no token until sett auth enable, so its data is open")
		}
		return nil
	}
	way := "run sett auth enable first"
	switch hasSetup := p.From.Setup != nil && foreign; {
	case p.Offline:
		way = "give the node the setting secure"
	case hasSetup && p.Setup == SetupIfSafe:
		way += ", or bring its tokens with --with-setup"
	case hasSetup && !p.Switches():
		way += ", or bring all keys and the tokens with sett restore --with-setup"
	}
	text := "the data is from a cluster that required tokens, and this one requires none, so everybody could read " +
		"it; " + way + ". If you want open data, give --keys-only"
	if unknown {
		text = fmt.Sprintf("it is unknown whether the data required tokens (%v), and this cluster requires none; %s. "+
			"If you want open data, give --keys-only", p.From.SetupErr, way)
	}
	if p.DryRun {
		p.Before.Note("without --dry-run this is refused: " + text)
		return nil
	}
	return RefusalError{"nothing was changed: " + text, ErrOpensData}
}

func namesOf(tokens []kv.Token) (names []string) {
	for _, t := range tokens {
		names = append(names, t.Name)
	}
	return names
}
