package fsm

import (
	"slices"
	"strings"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/integrity"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/clock"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/kv"
)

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
	metaReplaced  = "replaced"  // needs the fourth feature level
	metaErased    = "erased"    // needs the fourth feature level
)

// metadata is the replicated state other than keys. It is stored in the data store and cached in memory.
type metadata struct {
	clusterID   string
	clusterName string
	etcdID      uint64
	etcdEnd     command.EtcdEntry
	crowded     []string // see metaCrowded; replaced, never changed
	corrections clock.Corrections
	settings    kv.ClusterSettings
	backups     BackupRecord
	records     map[string]roster.MemberRecord // by server id; the map is replaced, never changed
	pins        []pin                          // in the order in which they were made
	restore     *restoring                     // in progress, or nil; replaced, never changed
	restored    []restored                     // the last complete ones, in their order
	replaced    []replaced                     // the oldest first; the slice is never changed
	access      *accessTable
	quotas      map[string]kv.Quota   // by directory; replaced, never changed
	floor       kv.Revision           // revision of the last command.KindCompactOnce
	hasFloor    bool                  // there was one; its revision can be 0
	erased      kv.Revision           // revision of the last command.KindErase that no pin has held back
	terms       []integrity.TermStart // the last ones, in their order; replaced, never changed

	rolling  kv.RollingRecord // replaced, never changed
	lastUndo kv.Revision

	deepQueues map[string]uint64 // see metaDeepQueues; replaced, never changed
	unlisted   bool              // see metaUnlisted

	role     *roleState
	own      map[string]bool // see metaOwn; replaced, never changed
	replayed uint64          // see metaReplayed
}

// appendLast returns list with v added, cut to its last n elements. It makes a copy, because readers hold the old list.
func appendLast[T any](list []T, v T, n int) []T {
	return slices.Concat(list[max(0, len(list)+1-n):], []T{v})
}

type clusterJSON struct {
	ID     string `json:"id"`
	Name   string `json:"name"`
	EtcdID uint64 `json:"etcd_id,omitempty"` // needs the third feature level

	EtcdEnd command.EtcdEntry `json:"etcd_end,omitzero"` // needs the fourth feature level
}

// loadMetadata reads the metadata, and the digest's newest checkpoint if there is one.
func loadMetadata(r *engine.Reader) (*metadata, *integrity.Checkpoint, error) {
	s, cp := &metadata{records: map[string]roster.MemberRecord{}, access: newAccess(), quotas: map[string]kv.Quota{}}, &integrity.Checkpoint{Rev: mvcc.FirstRevision}
	s.role, s.own = &roleState{}, map[string]bool{}
	s.deepQueues = map[string]uint64{}
	it := r.Scan(engine.ScanOptions{Start: mvcc.MetadataKey(""), End: []byte{mvcc.SpaceMetadata + 1}})
	defer it.Close()
	for it.Next() {
		name := string(it.Key()[1:])
		v, err := joinPieces(r, name, it.Value())
		if err != nil {
			return nil, nil, err
		}
		d := &codec.Decoder{Buf: v}
		switch {
		case strings.HasPrefix(name, metaMore):
		case name == metaCluster:
			c := codec.FromJSON[clusterJSON](d)
			s.clusterID, s.clusterName, s.etcdID = c.ID, c.Name, c.EtcdID
			s.etcdEnd = c.EtcdEnd
		case name == metaCrowded:
			s.crowded = command.DecodeNames(d)
		case strings.HasPrefix(name, metaDeepQueues):
			s.deepQueues[strings.TrimPrefix(name, metaDeepQueues)] = codec.FromJSON[uint64](d)
		case name == metaUnlisted:
			s.unlisted = true
		case name == metaCorrections:
			s.corrections = codec.FromJSON[clock.Corrections](d)
		case name == metaSettings:
			s.settings = codec.FromJSON[kv.ClusterSettings](d)
		case name == metaBackups:
			s.backups = codec.FromJSON[BackupRecord](d)
		case strings.HasPrefix(name, metaMembers):
			m := codec.FromJSON[roster.MemberRecord](d)
			s.records[m.ServerID] = m
		case strings.HasPrefix(name, metaPins):
			s.pins = append(s.pins, codec.FromJSON[pin](d))
		case name == metaRestore:
			s.restore, d.Err = decodeRestoring(v)
		case name == metaRestored:
			s.restored = codec.FromJSON[[]restored](d)
		case name == metaRolling:
			s.rolling = codec.FromJSON[kv.RollingRecord](d)
		case name == metaLastUndo:
			s.lastUndo = codec.FromJSON[kv.Revision](d)
		case name == metaReplaced:
			s.replaced = codec.FromJSON[[]replaced](d)
		case strings.HasPrefix(name, metaQuotas):
			s.quotas[strings.TrimPrefix(name, metaQuotas)] = codec.FromJSON[kv.Quota](d)
		case name == metaAccess:
			s.access.accessJSON = codec.FromJSON[accessJSON](d)
		case strings.HasPrefix(name, metaPolicies):
			p := codec.FromJSON[kv.Policy](d)
			s.access.policies[p.Name], s.access.sums[p.Name] = p, policySum(v)
		case strings.HasPrefix(name, metaTokens):
			t := codec.FromJSON[kv.Token](d)
			s.access.tokens[t.Name], s.access.names[t.Hash] = t, t.Name
		case name == metaCompacted:
			s.hasFloor, s.floor = true, codec.FromJSON[kv.Revision](d)
		case name == metaErased:
			s.erased = codec.FromJSON[kv.Revision](d)
		case name == metaTerms:
			s.terms = codec.FromJSON[[]integrity.TermStart](d)
		case name == metaStandby:
			s.role = new(codec.FromJSON[roleState](d))
		case strings.HasPrefix(name, metaOwn):
			s.own[strings.TrimPrefix(name, metaOwn)] = true
		case name == metaReplayed:
			s.replayed = codec.FromJSON[uint64](d)
		case name == metaDigest:
			cp, d.Err = integrity.DecodeCheckpoint(v)
		default:
			d.Err = kv.ErrUnknownVersion
		}
		if d.Err != nil {
			return nil, nil, codec.Corrupt(d.Err, "the state %q cannot be read", name)
		}
	}
	slices.SortFunc(s.pins, pin.compare)
	return s, cp, it.Err()
}
