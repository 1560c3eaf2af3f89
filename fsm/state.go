package fsm

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/settkv/sett/engine"
	"github.com/settkv/sett/kv"
)

const stateVersion = 3

// olderFormatError reports the version of a state from before the first release. Such data is not corrupt.
type olderFormatError byte

func (v olderFormatError) Error() string {
	return fmt.Sprintf("state format version %d is of an older version of sett: save a backup with that version, and restore it into a new cluster", byte(v))
}

func (olderFormatError) Unwrap() error { return kv.ErrUnknownVersion }

// firstRevision is the revision of an empty store.
const firstRevision = 1

// position is a place in the log. All entries before index are applied. Of entry index, the first sub commands are
// applied, or all if sub is 0.
type position struct{ index, term, sub uint64 }

// done reports whether the command with number sub (from 1) of entry index is applied at p.
func (p position) done(index, sub uint64) bool {
	return index < p.index || index == p.index && (p.sub == 0 || sub <= p.sub)
}

// whole returns the newest entry whose commands are all applied.
func (p position) whole() uint64 {
	if p.sub != 0 {
		return p.index - 1
	}
	return p.index
}

// state is written with every commit of the engine. Invariant (one commit): data, revision and log position change
// together.
type state struct {
	position
	rev     kv.Revision
	set     dataset     // the data that clients use
	sets    dataset     // the last data set that was begun
	base    kv.Revision // first revision of the data set: that of an empty store, or of the restore that made it
	compact kv.Revision // oldest revision that can be read
	clock   uint64      // cluster time, milliseconds
	level   uint64      // feature level of the cluster
	keys    uint64      // live keys
	live    uint64      // their size in the store, in bytes
	written uint64      // bytes of keys and values of all changes so far

	results     uint64 // number of stored results
	resultBytes uint64

	// The fields below are not replicated, because each node removes compacted history at its own pace. Records that
	// ended at or before revision trimmed are removed. history is the size of the remaining ones and of the change
	// blocks, in bytes.
	trimmed kv.Revision
	history uint64
}

func (s *state) fields() [17]*uint64 {
	return [...]*uint64{
		&s.index, &s.term, &s.sub, (*uint64)(&s.rev), (*uint64)(&s.set), (*uint64)(&s.sets), (*uint64)(&s.base), (*uint64)(&s.compact), &s.clock, &s.level, &s.keys, &s.live, &s.written,
		&s.results, &s.resultBytes, (*uint64)(&s.trimmed), &s.history,
	}
}

func (s *state) encode() []byte {
	e := encoder{b: make([]byte, 0, 96)}
	e.byte(stateVersion)
	for _, n := range s.fields() {
		e.uvarint(*n)
	}
	return e.b
}

// decodeState decodes a state; nil is the state of an empty store.
func decodeState(b []byte) (s state, err error) {
	if b == nil {
		return state{rev: firstRevision, base: firstRevision, compact: firstRevision, level: firstLevel}, nil
	}
	d := decoder{b: b}
	if len(b) > 0 && b[0] > 0 && b[0] < stateVersion {
		return s, olderFormatError(b[0])
	}
	d.version(stateVersion)
	for _, n := range s.fields() {
		*n = d.uvarint()
	}
	return s, corrupt(d.end(), "the state of the data store cannot be read")
}

// The names of the entries of the metadata.
const (
	metaCluster  = "cluster"
	metaSettings = "settings"
	metaMembers  = "member/"
	metaPins     = "pin/"
	metaDigest   = "digest"
	metaRestore  = "restore"
	metaRestored = "restored"
	metaAccess   = "access"
	metaPolicies = "policy/"
	metaTokens   = "token/"
	metaQuotas   = "quota/"

	metaCompacted = "compacted" // needs the second feature level
	metaTerms     = "terms"     // needs the third feature level
)

// metadata is the replicated state other than keys. It is stored in the data store and cached in memory.
type metadata struct {
	clusterID   string
	clusterName string
	settings    kv.ClusterSettings
	records     map[string]kv.MemberRecord // by server id; the map is replaced, never changed
	pins        []pin                      // in the order in which they were made
	restore     *restoring                 // in progress, or nil; replaced, never changed
	restored    []restored                 // the last complete ones, in their order
	access      *access
	quotas      map[string]kv.Quota // by directory; replaced, never changed
	floor       kv.Revision         // revision of the last cmdCompactOnce
	hasFloor    bool                // there was one; its revision can be 0
	terms       []termStart         // the last ones, in their order; replaced, never changed
}

type clusterJSON struct {
	ID   string `json:"id"`
	Name string `json:"name"`
}

// loadMetadata reads the metadata, and the digest's newest checkpoint if there is one.
func loadMetadata(r *engine.Reader) (*metadata, *checkpoint, error) {
	s, cp := &metadata{records: map[string]kv.MemberRecord{}, access: newAccess(), quotas: map[string]kv.Quota{}}, &checkpoint{rev: firstRevision}
	it := r.Scan(engine.ScanOptions{Start: metadataKey(""), End: []byte{spaceMetadata + 1}})
	defer it.Close()
	for it.Next() {
		name, v := string(it.Key()[1:]), it.Value()
		var err error
		switch {
		case name == metaCluster:
			var c clusterJSON
			err = decodeJSON(v, &c)
			s.clusterID, s.clusterName = c.ID, c.Name
		case name == metaSettings:
			err = decodeJSON(v, &s.settings)
		case strings.HasPrefix(name, metaMembers):
			var m kv.MemberRecord
			err = decodeJSON(v, &m)
			s.records[m.ServerID] = m
		case strings.HasPrefix(name, metaPins):
			var p pin
			err = decodeJSON(v, &p)
			s.pins = append(s.pins, p)
		case name == metaRestore:
			s.restore, err = decodeRestoring(v)
		case name == metaRestored:
			err = decodeJSON(v, &s.restored)
		case strings.HasPrefix(name, metaQuotas):
			var q kv.Quota
			err = decodeJSON(v, &q)
			s.quotas[strings.TrimPrefix(name, metaQuotas)] = q
		case name == metaAccess:
			err = decodeJSON(v, &s.access.accessJSON)
		case strings.HasPrefix(name, metaPolicies):
			var p kv.Policy
			err = decodeJSON(v, &p)
			s.access.policies[p.Name], s.access.sums[p.Name] = p, policySum(v)
		case strings.HasPrefix(name, metaTokens):
			var t kv.Token
			err = decodeJSON(v, &t)
			s.access.tokens[t.Name], s.access.names[t.Hash] = t, t.Name
		case name == metaCompacted:
			s.hasFloor, err = true, decodeJSON(v, &s.floor)
		case name == metaTerms:
			err = decodeJSON(v, &s.terms)
		case name == metaDigest:
			cp, err = decodeCheckpoint(v)
		default:
			err = kv.ErrUnknownVersion
		}
		if err != nil {
			return nil, nil, corrupt(err, "the state %q cannot be read", name)
		}
	}
	slices.SortFunc(s.pins, pin.compare)
	return s, cp, it.Err()
}

func encodeJSON(v any) []byte {
	b, err := json.Marshal(v)
	if err != nil {
		panic(fmt.Sprintf("encode %T: %v", v, err)) // only our own plain structs come here
	}
	return b
}

// decodeJSON decodes the output of encodeJSON. A field that this version does not know is an error, because a node that
// ignored it would diverge from the others.
func decodeJSON(b []byte, v any) error {
	err := kv.UnmarshalStrict(b, v)
	if err != nil && json.Valid(b) {
		return fmt.Errorf("%w: %w", kv.ErrUnknownVersion, err)
	}
	return err
}
