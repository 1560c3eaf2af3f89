package role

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
	// that the source reads in a second.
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
	// Standby is the id in StandbyHeader. It is empty if the caller only tries the source.
	Standby string
	// Source is the id in SourceHeader, or empty.
	Source string
}

// LevelHeader is the request header with the highest feature level that the version of a standby, or of a client that
// reads a backup, knows. Versions of level 4 don't send it. It is no query parameter, because such a source would
// reject one.
const LevelHeader = "Sett-Feature-Level"

// SupersededHeader is the request header for Fence.Superseded. It is no field of the body, because a source of
// level 4 would reject one.
const SupersededHeader = "Sett-Superseded"

// Feed is the response to a Query. Only one goroutine may use it.
type Feed interface {
	// Write waits for the next file, and writes it to w. more reports whether another one follows.
	Write(ctx context.Context, w io.Writer) (more bool, err error)
	// HasSetup reports whether the first file has the hashes of tokens.
	HasSetup() bool
	Close()
}

// Order asks a source for its part in a step of a switch.
type Order struct {
	// Source is the id of the cluster that the order is for.
	Source string `json:"source"`
	// Step is kv.SwitchCheck, kv.SwitchDrain to fence, kv.SwitchAbort to unfence, kv.SwitchPromote to retire at Final,
	// or StepReplace.
	Step  kv.SwitchStep `json:"step"`
	Fence Fence         `json:"fence"`
	Final kv.Revision   `json:"final,omitzero"`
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
