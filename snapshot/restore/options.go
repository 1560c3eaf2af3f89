package restore

import "github.com/settkv/sett/kv"

// Mode says what becomes of the destination's keys.
type Mode int

// The modes.
const (
	// Replace makes the keys equal to those of the source.
	Replace Mode = iota
	// Merge applies the puts and the deletes of the source. Other keys stay.
	Merge
	// AddMissing puts the keys that the destination lacks.
	AddMissing
)

// SetupChoice says what becomes of the source's tokens, users, policies, quotas and settings.
type SetupChoice int

// The choices.
const (
	// KeysOnly leaves them out.
	KeysOnly SetupChoice = iota
	// SetupIfSafe takes them if the destination is new.
	SetupIfSafe
	// WithSetup takes them or fails. No token comes back that the destination may have revoked.
	WithSetup
	// MoveSetup takes them if there are any, for a destination that replaces the source.
	MoveSetup
)

// Options say what a transfer should do.
type Options struct {
	Mode  Mode
	Setup SetupChoice
	// AllowOpen lets the data of a source that required tokens into a destination that will require none.
	AllowOpen bool
	// Force accepts all objections.
	Force bool
	// Prefix limits the transfer to some keys.
	Prefix string
	// KeepRevisions makes the destination continue at the source's revision, with renewable leases.
	KeepRevisions bool
	// OnlyIfEmpty refuses to replace any key, token or policy.
	OnlyIfEmpty bool
	// DryRun changes nothing.
	DryRun bool
	// Attended is set if a person reads the messages, and Confirm if that person is asked before keys are replaced.
	// Neither changes the result.
	Attended, Confirm bool
	// Offline is set if no client can reach the destination before the transfer has succeeded.
	Offline bool
}

// Restore is the preset of sett restore and sett snapshot rolling-restore.
func Restore() Options { return Options{Mode: Replace, Setup: SetupIfSafe} }

// Upload is the preset of PUT /v1/snapshot.
func Upload() Options { return Options{Mode: Replace} }

// Import is the preset of sett import FILE.
func Import() Options { return Options{Mode: Merge} }

// Move is the preset of sett import --from-etcd and --from-etcd-snapshot.
func Move() Options {
	return Options{Mode: Replace, Setup: MoveSetup, KeepRevisions: true, OnlyIfEmpty: true}
}

// NodeRestore is the preset of sett node restore.
func NodeRestore() Options { return Options{Mode: Replace, Setup: MoveSetup, Offline: true} }

// Takeover is the preset of the first start on a data directory of etcd.
func Takeover() Options {
	return Options{Mode: Replace, Setup: MoveSetup, KeepRevisions: true, Offline: true}
}

// Verify is the preset of sett snapshot verify, which accepts every source.
func Verify() Options { return Options{Mode: Merge, DryRun: true, Offline: true} }

// For returns the options for a source whose beginning was read. One without a setup needs no second reading for it.
func (o Options) For(from Description) Options {
	if o.Setup == SetupIfSafe && from.Setup == nil && from.SetupErr == nil {
		o.Setup = KeysOnly
	}
	return o
}

// Keys returns the range of the prefix.
func (o Options) Keys() kv.Range { return kv.PrefixRange(o.Prefix) }

// Switches reports whether all data is replaced at one moment. Otherwise single keys change, in transactions.
func (o Options) Switches() bool { return o.Mode == Replace && (o.Prefix == "" || o.Offline) }

// Bulk reports whether a format may send its data as one bulk load, without a comparison.
func (o Options) Bulk() bool { return o.Mode == Merge && o.Prefix == "" && !o.DryRun }

// Rereads reports whether the transfer may read its source more than once.
func (o Options) Rereads() bool {
	return !o.Offline && (o.Setup != KeysOnly || !o.DryRun && (o.Confirm || !o.Switches()))
}
