package fsm

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"time"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/access"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/kv"
)

// metaStandby names the metadata with the role. It needs the fourth feature level.
const metaStandby = "standby"

// maxRecordBytes keeps the role within one value of the data store.
const maxRecordBytes = engine.MaxValueBytes - 1<<10

// roleState is the cluster's part in a pair of a source and a standby (docs/design/standby.md). It is replaced, never
// changed.
type roleState struct {
	role.Record `json:"record"`
	// Blank is set until a standby has its first copy.
	Blank bool `json:"blank,omitzero"`
	// Recopied is the last revision that a copy has replaced by other data of the same revision.
	Recopied kv.Revision `json:"recopied,omitzero"`
	// Recovered is set if the quorum was lost since the last switch began. The lost nodes may have completed it.
	Recovered bool            `json:"recovered,omitzero"`
	Resumed   mvcc.Resumption `json:"resumed,omitzero"`
	// Revoked has the first bytes of the hashes that a source has last revoked or replaced. It needs feature.Watches.
	Revoked []uint64 `json:"revoked,omitempty"`
}

func (r *roleState) takesWrites() bool { return r.Phase == kv.StandbyNone }
func (r *roleState) isDrained() bool {
	return r.Phase == kv.StandbyDrained || r.Phase == kv.StandbyPromoting
}
func (r *roleState) takesRevisions() bool { return r.IsStandby() && !r.isDrained() }

func always(*roleState) bool { return true }

// standbySteps has the roles that accept each step of command.KindStandby, and its applier.
var standbySteps = [...]struct {
	accepts func(*roleState) bool
	apply   func(*batch, *codec.Decoder) (Result, error)
}{
	command.StandbyChange:   {always, deciding(codec.FromJSON[role.Record], (*batch).changeRole)},
	command.StandbyCompared: {(*roleState).IsStandby, deciding(codec.FromJSON[kv.StandbyComparison], (*batch).compared)},
	command.StandbyForce:    {always, applying((*codec.Decoder).Revision, (*batch).force)},
	command.StandbyCopy:     {(*roleState).takesRevisions, (*batch).applyRestore},
	command.StandbyReplay:   {(*roleState).takesRevisions, deciding(command.DecodeRevisions, (*batch).replay)},
	command.StandbyLeases:   {(*roleState).IsStandby, deciding(command.DecodeLeases, (*batch).mirrorLeases)},
	command.StandbyAccess:   {(*roleState).IsStandby, applying(codec.FromJSON[access.Mirror], (*batch).mirrorAccess)},
	command.StandbySettings: {(*roleState).IsStandby, applying(codec.FromJSON[kv.ClusterSettings], (*batch).copySettings)},
	command.StandbyQuota:    {(*roleState).IsStandby, deciding(command.DecodeQuota, (*batch).setQuota)},
	command.StandbyResults:  {(*roleState).IsStandby, deciding(command.DecodeStoredResults, (*batch).adoptResults)},
	command.StandbyErase:    {(*roleState).IsStandby, applying((*codec.Decoder).Revision, (*batch).eraseTo)},
}

func (b *batch) applyStandby(d *codec.Decoder) (Result, error) {
	c, r := command.DecodeStandby(d), b.f.metadata.role
	switch {
	case d.Err != nil:
		return Result{}, d.Err
	case c.Version != r.Version:
		return rejected(kv.CodeConflict, "the state of the standby has changed meanwhile; see sett standby status"), nil
	case !standbySteps[c.Step].accepts(r):
		return rejected(kv.CodeConflict, "this step of a standby is not possible in the phase %q", r.Phase), nil
	}
	return standbySteps[c.Step].apply(b, d)
}

// allows reports whether a cluster that takes no writes applies c at a feature level.
//
// Invariant (one writer): a kind of command that is not listed here is rejected.
func (r *roleState) allows(c *command.Parsed, level uint64) bool {
	switch c.Kind {
	case command.KindStandby, command.KindInit, command.KindMember, command.KindLevel, command.KindRecover,
		command.KindLead, command.KindClock, command.KindBackups, command.KindRolling, command.KindDeepQueues,
		command.KindCompact, command.KindCompactOnce, command.KindPin, command.KindUnpin:
		return true
	case command.KindExpire: // it removes only stored results; see expiryTime
		return true
	case command.KindAccess, command.KindPolicyIf: // see claimAccess
		// Other clients of a fenced source must retry at the new writer, or it would lack their changes.
		return r.IsStandby() || level >= feature.FencedTokens && c.Permitted && c.Permit == PermitAlways
	case command.KindSettings, command.KindQuota, command.KindQuotaIf: // etcd has none to copy
		return r.IsStandby() && r.Source.Kind == kv.SourceEtcd || setsOnlyLeaders(c)
	case command.KindRestore: // an abort tells a client whether its restore came before the fence
		step := command.DecodeRestore(&codec.Decoder{Buf: c.Body}).Step
		return step == command.RestoreAbort || step == command.RestoreForget
	}
	return false
}

// expiryTime returns the time before which keys are due at the cluster time now.
func (r *roleState) expiryTime(now uint64) uint64 {
	if !r.takesWrites() {
		return 0
	}
	return now
}

// rejection returns the error for a client's write.
func (r *roleState) rejection() *kv.Error {
	if r.Phase == kv.StandbyFenced {
		return kv.NotApplied(kv.CodeStandby, "this cluster takes no writes since its standby, %s, has fenced it; "+
			"write there once it has taken over", r.other())
	}
	return kv.NotApplied(kv.CodeStandby, "this cluster is a standby of %s, and takes no writes; "+
		"write to the source, or run sett standby switch", r.other())
}

func (r *roleState) other() string {
	return fmt.Sprintf("%s %s at %.500s", r.Source.Kind, r.SourceID, strings.Join(r.Source.Endpoints, ","))
}

// Standby returns the cluster's record and revision, and a channel that is closed when the record changes. It is for
// this module, which must not modify the record's maps and slices.
func (rd *Reader) Standby() (role.Record, kv.Revision, <-chan struct{}) {
	p := rd.pub.Load()
	return p.role.Record, p.Rev, p.roleChanged
}

// StandbyPhase returns the phase of the cluster's record.
func (rd *Reader) StandbyPhase() kv.StandbyPhase { return rd.pub.Load().role.Phase }

// NeedsCertificate reports whether the cluster is a standby whose clients must show a certificate, as at its source.
func (rd *Reader) NeedsCertificate() bool { return rd.pub.Load().role.NeedsCertificate }

// LacksLogins reports whether the cluster is an open standby whose source demands a login.
func (rd *Reader) LacksLogins() bool {
	p := rd.pub.Load()
	return p.role.LockedOut && p.role.IsStandby() && !p.access.Enabled
}

// Distrusts reports whether the token with the hash is the copy of a standby that its source rejects. It is for this
// module.
func (rd *Reader) Distrusts(hash [sha256.Size]byte) bool {
	p := rd.pub.Load()
	if !p.role.LockedOut || !p.access.Enabled {
		return false
	}
	name, known := p.access.names[hash]
	return known && !p.own[metaTokens+name]
}

// OwnsToken reports whether the cluster is a standby or a fenced source, and the other site lacks the token with the
// hash. It is for this module.
func (rd *Reader) OwnsToken(hash [sha256.Size]byte) bool {
	p := rd.pub.Load()
	name, known := p.access.names[hash]
	return known && p.own[metaTokens+name]
}

// AwaitsCopy reports whether the cluster is a standby without its first copy. Reads of keys and leases fail then.
func (rd *Reader) AwaitsCopy() bool { return rd.pub.Load().role.Blank }

// checkCopied returns the error of a read while AwaitsCopy. Call it before the data is opened.
func (rd *Reader) checkCopied() error {
	r := rd.pub.Load().role
	if !r.Blank {
		return nil
	}
	e := kv.Errorf(kv.CodeNotReady, "this standby has no whole copy of %s yet; see sett standby status", r.other())
	e.RetryAfter = time.Second
	return e
}

// describeRole returns the stored role without its secrets.
func describeRole(stored []byte) (string, error) {
	var r roleState
	err := codec.DecodeJSON(stored, &r)
	r.Record = command.WithoutSecrets(r.Record)
	return metaStandby + ": " + codec.PreviewJSON(codec.EncodeJSON(r)), err
}
