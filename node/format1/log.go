package format1

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"time"

	raftbadger "github.com/BBVA/raft-badger"
	badger "github.com/dgraph-io/badger/v2"
	"github.com/hashicorp/raft"

	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/storage/recovery"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot"
)

// The kinds of entry.
const (
	entryBatch = 1 // the number of commands, and each after its length
	entryChunk = 2 // id, sequence number, whether it is the last chunk, and a part of a big command
)

// The kinds of command that the upgrade needs.
const (
	cmdTxn      = 1
	cmdLead     = 2
	cmdInit     = 3
	cmdSettings = 4
	cmdOnce     = 8  // a transaction with an idempotency key
	cmdKeyed    = 11 // another command with an idempotency key
)

const (
	hashBytes = 16
	// A command with an idempotency key is rejected if it is older than retryWindow. Its key is kept for keyRetention.
	retryWindow  = uint64(10 * time.Minute / time.Millisecond)
	keyRetention = retryWindow + 10_000
)

// state has the fields of the JSON in a label, in cmdInit and in cmdLead.
type state struct {
	ClusterName string             `json:"cluster_name"`
	Settings    kv.ClusterSettings `json:"settings"`
	Clock       uint64             `json:"clock"`
	Keyed       []struct {
		Hash    string `json:"hash"`
		Decided uint64 `json:"decided"`
	} `json:"keyed"`
}

func labelState(l snapshot.Label) (s state, ok bool) {
	d := codec.Decoder{Buf: l.State}
	v, text := d.Byte(), d.Bytes()
	ok = v == version && len(text) > 0 && text[0] == '{' && json.Unmarshal(text, &s) == nil
	return s, ok
}

// IsLabel reports whether l is the label of a directory of format 1.
func IsLabel(l snapshot.Label) bool {
	_, ok := labelState(l)
	return ok
}

// replayer applies log entries to the state that is not in the data store.
type replayer struct {
	*Dir
	decided map[string]uint64 // the cluster time of each idempotency key of cmdKeyed, by its hash in hex
}

// replay reads the state in the label, which is zero if there is none, and applies the entries after it. opt opens the log.
func (d *Dir) replay(opt badger.Options, label snapshot.Label) error {
	r := replayer{Dir: d, decided: map[string]uint64{}}
	if label.Index > 0 {
		s, ok := labelState(label)
		if !ok {
			return corrupt("the label of snapshot %d cannot be read", label.Index)
		}
		d.ClusterName, d.Settings, d.clock = s.ClusterName, s.Settings, s.Clock
		for _, k := range s.Keyed {
			r.decided[k.Hash] = k.Decided
		}
	}
	var logs *raftbadger.BadgerStore
	if err := recovery.Guard(opt, func() (err error) {
		logs, err = raftbadger.New(raftbadger.Options{Path: opt.Dir, BadgerOptions: &opt})
		return err
	}); err != nil {
		return err
	}
	defer logs.Close()
	last, err := logs.LastIndex()
	if err != nil {
		return err
	}
	if d.head.index > max(last, label.Index) {
		return corrupt("the data has applied entry %d, but the log ends at entry %d", d.head.index, max(last, label.Index))
	}
	for i := label.Index + 1; i <= last; i++ {
		var l raft.Log
		if err = logs.GetLog(i, &l); err == nil && l.Type == raft.LogCommand {
			err = r.entry(i, l.Data)
		}
		if err != nil {
			return fmt.Errorf("read entry %d of the Raft log: %w", i, err)
		}
	}
	return nil
}

func (r replayer) entry(index uint64, data []byte) error {
	d := codec.Decoder{Buf: data}
	v, kind := d.Byte(), d.Byte()
	if v == version+1 && index > r.head.index {
		return nil // see HasData
	}
	r.clock = max(r.clock, d.Uvarint())
	var commands [][]byte
	switch kind {
	case entryBatch:
		for n := d.Uvarint(); n > 0 && d.Err == nil; n-- {
			commands = append(commands, d.Bytes())
		}
	case entryChunk:
		d.Take(8)
		first := d.Uvarint() == 0
		d.Byte()
		// Only transactions are big enough for chunks, and the first chunk has all that unapplied reads.
		part := d.Bytes()
		if first {
			commands = append(commands, part)
		}
	default:
		d.Fail()
	}
	if d.Err != nil || v != version {
		return corrupt("the entry is not of format 1")
	}
	for i, c := range commands {
		applied := index < r.head.index || index == r.head.index && uint64(i) < r.head.command
		if err := r.command(&codec.Decoder{Buf: c}, applied); err != nil {
			return err
		}
	}
	return nil
}

// command applies a command. applied reports whether it precedes or created the newest revision.
func (r replayer) command(d *codec.Decoder, applied bool) error {
	kind := d.Byte()
	var keyHash []byte
	if kind == cmdOnce || kind == cmdKeyed {
		keyHash = d.Take(hashBytes)
		d.Take(hashBytes) // the hash of the request
		if issuedAt := d.Uvarint(); issuedAt > 0 && r.clock > issuedAt+retryWindow {
			return nil
		}
	}
	if kind == cmdKeyed {
		hash := hex.EncodeToString(keyHash)
		if at, ok := r.decided[hash]; ok && at+keyRetention > r.clock {
			return nil // a retry changes nothing
		}
		r.decided[hash], kind = r.clock, d.Byte()
	}
	var s state
	var err error
	switch kind {
	case cmdLead:
		err = json.Unmarshal(d.Buf, &s)
		r.clock = max(r.clock, s.Clock)
	case cmdInit:
		err = json.Unmarshal(d.Buf, &s)
		if r.ClusterName == "" { // only the first one counts
			r.ClusterName, r.Settings = s.ClusterName, s.Settings
		}
	case cmdSettings:
		err = json.Unmarshal(d.Buf, &r.Settings)
	case cmdTxn, cmdOnce:
		if !applied {
			err = r.unapplied(d, keyHash)
		}
	}
	return err
}

// unapplied counts a transaction after the newest revision if it would have made a revision: it has no condition, it is
// not a retry, and it begins with a put or with the delete of an existing key. keyHash is the hash of its idempotency key, or nil.
func (r replayer) unapplied(d *codec.Decoder, keyHash []byte) (err error) {
	conditions, ops := d.Uvarint(), d.Uvarint()
	kind := kv.OpKind(d.Byte())
	d.Byte() // flags
	key := d.Bytes()
	if d.Err != nil || conditions > 0 || ops == 0 {
		return nil //nolint:nilerr // a malformed transaction makes no revision
	}
	if keyHash != nil {
		if retry, err := r.has(spaceResults, keyHash); retry || err != nil {
			return err
		}
	}
	changes := kind == kv.OpPut
	if kind == kv.OpDelete {
		changes, err = r.has(spaceRecords, key)
	}
	if changes {
		r.Unapplied++
	}
	return err
}
