package pair

import (
	"context"
	"io"

	"github.com/settkv/sett/kv"
)

// The routes that a source of the kind kv.SourceSett serves to its standby.
const (
	DataPath  = "/v1/standby/source/data"
	FencePath = "/v1/standby/source/fence"
)

// Part names a part of a source's state. Each is sent as backup files with manifests.
type Part string

// The parts.
const (
	// PartHead has no entries. Its header has the exact number of keys.
	PartHead Part = "head"
	// PartSetup has no entries. Its manifest has the setup, unless Query.Known is the sum of that.
	PartSetup Part = "setup"
	// PartLeases has all leases. If Query.Known is their LeaseSum, it may have only that, as its SetupSum.
	PartLeases Part = "leases"
	// PartKeys is a full backup. PartCopy is one of the newest revision that begins with all leases.
	PartKeys Part = "keys"
	PartCopy Part = "copy"
	// PartChanges is an endless series of journals. Their SetupSum counts the changes of the tokens, policies and
	// settings since the start of the series, from 1.
	PartChanges Part = "changes"
	// PartResults is a series of files whose values are a Result each. It has those that were stored from the cluster
	// time Query.Known on, in milliseconds.
	PartResults Part = "results"
	// PartDigests is a series of files whose values are the Sum of a Digest each. Query.Known is the number of bytes
	// that the source reads in a second. A source of version 0.2.0 rejects it as an invalid argument.
	PartDigests Part = "digests"
)

// Long reports whether the part has the values of keys.
func (p Part) Long() bool { return p == PartKeys || p == PartCopy || p == PartChanges }

// Query asks a source for a part.
type Query struct {
	Part Part
	// Revision is that of PartHead, PartKeys and PartDigests, where 0 means the newest one. PartChanges begins after it.
	Revision kv.Revision
	Known    uint64
	// Level is the value of LevelHeader, or 0.
	Level uint64
}

// LevelHeader is the request header with the highest feature level that the version of a standby, or of a client that
// reads a backup, knows. Versions of level 4 don't send it. It is no query parameter, because such a source would
// reject one.
const LevelHeader = "Sett-Feature-Level"

// SupersededHeader is the request header for Order.Superseded. It is no field of the body, because a source of
// level 4 would reject one.
const SupersededHeader = "Sett-Superseded"

// Feed is the response to a Query. Only one goroutine may use it.
type Feed interface {
	// Write waits for the next file, and writes it to w. more reports whether another one follows.
	Write(ctx context.Context, w io.Writer) (more bool, err error)
	// HasSetup reports whether the first file has the hashes of tokens.
	HasSetup() bool
	// CheckLevel returns an error if the first file would stop a standby whose version knows only this feature level.
	CheckLevel(known uint64) error
	// Introduce tries to enroll the standby s, and returns the source's Record.FamilyFor.
	Introduce(ctx context.Context, s Sibling) []Sibling
	Close()
}

// Order asks a source for its part in a step of a switch.
type Order struct {
	// Source is the id of the cluster that the order is for.
	Source string `json:"source"`
	// Step is kv.SwitchCheck, kv.SwitchDrain to fence, kv.SwitchAbort to unfence, or kv.SwitchPromote to retire at Final.
	Step  kv.SwitchStep `json:"step"`
	Fence Fence         `json:"fence"`
	Final kv.Revision   `json:"final,omitzero"`
	// Superseded is set if the standby has taken the writes before its fence. It travels as SupersededHeader.
	Superseded bool `json:"-"`
}

// OldSource is a Source whose tokens can outlast a forced switch.
type OldSource interface {
	// Supersede is Fence for a standby that has taken the writes already.
	Supersede(ctx context.Context, f Fence) (kv.Revision, error)
}

// Receipt is the state of a source after an Order.
type Receipt struct {
	Revision kv.Revision `json:"revision"`
	// Retired is set if the order's fence has made the source a standby.
	Retired bool `json:"retired"`
	// Unfenced stands for ErrUnfenced.
	Unfenced bool `json:"unfenced"`
}

// Result is the stored result of an idempotency key, in the encoding of package results.
type Result []byte

// ResultSource is a Source that has idempotency keys. A standby copies their results, because a client may retry a
// write of the source after the switch.
type ResultSource interface {
	// Results passes the results that were stored since its last successful call to do, some at a time. They describe
	// no revision after rev.
	Results(ctx context.Context, do func(rev kv.Revision, some []Result) error) error
}
