package takeover

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/etcdfile"
	"github.com/settkv/sett/snapshot/restore/etcd"
)

const (
	// maxNamedKeys bounds the keys that a report names.
	maxNamedKeys = 100
	// entryBytes estimates what a key costs on disk besides its name and value.
	entryBytes = 100
	// workingBytes is the free space that a node needs for its Raft log and its reserves.
	workingBytes = 512 << 20
)

// Findings say what a takeover would do.
type Findings struct {
	// Stops has the causes for which it would not complete, and Changes has what would differ afterwards.
	Stops   []string `json:"stops"`
	Changes []string `json:"changes"`

	Revision kv.Revision `json:"revision"`
	Keys     uint64      `json:"keys"`
	Leases   int         `json:"leases"`
	Users    int         `json:"users"`
	// NeededBytes estimates the free space that each member needs besides etcd's files. FreeBytes is 0 if unknown.
	NeededBytes uint64 `json:"needed_bytes"`
	FreeBytes   uint64 `json:"free_bytes"`
}

// Stop adds an error, or each of those that errors.Join has joined. It reports whether there was any.
func (r *Findings) Stop(err error) bool {
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		for _, err := range joined.Unwrap() {
			r.Stop(err)
		}
	} else if err != nil && !slices.Contains(r.Stops, err.Error()) {
		r.Stops = append(r.Stops, err.Error())
	}
	return err != nil
}

func (r *Findings) change(format string, args ...any) {
	r.Changes = append(r.Changes, fmt.Sprintf(format, args...))
}

// Check reads a snapshot of etcd as a takeover would for a cluster with these settings. Unless cfg.Dir is "", it also
// reads the log of that member, which may be running. It writes only to the directory for temporary files.
func (r *Findings) Check(ctx context.Context, snapshot string, cfg Config, settings kv.ClusterSettings) {
	db, err := etcd.Describe(ctx, snapshot)
	t := &Takeover{cfg: cfg, state: db.State}
	if cfg.Dir != "" && !r.Stop(checkOwner(cfg)) {
		r.Stop(r.checkMembers(t, db))
	}
	if r.Stop(err) {
		return
	}
	r.Revision = db.Revision
	r.Leases, r.Users = len(db.Leases), len(db.Auth.Users)
	if corrupt := t.corrupt(); len(corrupt) > 0 {
		r.Stop(errAlarm(corrupt))
	}
	if len(db.Alarmed(pb.AlarmType_NOSPACE)) > 0 {
		r.change(noSpaceEnds)
	}
	r.checkUsers(db.Auth)
	r.Stop(r.checkKeys(ctx, snapshot, db.State, settings))
	r.change("the history is compacted at the revision of the move: a client that watches an older one must list again")
	r.change("keys of etcd's v2 API, if any, are dropped, and sett handback does not bring them back")
}

// checkMembers checks the member's files. The snapshot db stands for its database, which etcd has locked.
func (r *Findings) checkMembers(t *Takeover, db etcd.Description) error {
	path, walDir := databaseIn(t.cfg.Dir), cmp.Or(t.cfg.WALDir, filepath.Join(t.cfg.Dir, "member", "wal"))
	if _, err := os.Stat(path); err != nil {
		return fmt.Errorf("found no data of etcd to take over (%w): "+
			"give etcd's --data-dir, and run this on the member's machine as etcd's user", err)
	}
	logs, err := walFiles(walDir)
	if len(logs) == 0 {
		return cmp.Or(err, fmt.Errorf("%s has no log: give etcd's --wal-dir", walDir))
	}
	snapshot, w, err := readRaft(t.cfg.Dir, logs, math.MaxInt64) // it keeps no requests
	if err != nil {
		return err
	}
	t.data.Member = w.member
	if err := t.findMembers(snapshot, w, db); err != nil {
		return err
	}
	for _, m := range t.Members {
		r.Stop(m.Check())
	}
	if len(db.Members) > 0 && newRoster(0, db.Members).members[w.member].ID == 0 {
		r.change("the snapshot lacks the member %x: if it is old or of another cluster, check a new one", w.member)
	}
	if t.cfg.Alone {
		r.change("--force-new-cluster drops all other members, and the writes that only they have")
	}
	return nil
}

// checkUsers converts each user and role alone, because a conversion stops at its first error.
func (r *Findings) checkUsers(all etcdfile.Auth) {
	states := []etcdfile.Auth{all}
	for i := range all.Roles {
		states = append(states, etcdfile.Auth{Roles: all.Roles[i : i+1]})
	}
	for i := range all.Users {
		states = append(states, etcdfile.Auth{Users: all.Users[i : i+1]})
	}
	for _, s := range states {
		_, err := etcdfile.AuthToSett(s)
		r.Stop(err)
	}
	if all.Enabled {
		r.change("simple tokens end, as at a restart of etcd: clients log in again with the same passwords")
		r.change("etcd 3.7's rules hold, unlike in 3.4: Compact needs root; Status, MemberList, Alarm and lease calls " +
			"need a login; renewing a lease needs write permission for its keys")
		r.change("AuthStatus needs no login, and Hash needs only read permission")
	}
}

func (r *Findings) checkKeys(ctx context.Context, path string, state etcd.State, s kv.ClusterSettings) error {
	src, err := etcd.OpenAt(ctx, path, "", state)
	if err != nil {
		return err
	}
	defer src.Close()
	var rejected, frozen int
	src.SkipInvalid = func(err error) {
		rejected++
		if rejected <= maxNamedKeys {
			r.Stop(err)
		}
	}
	type size struct{ keys, bytes int64 }
	leases := map[kv.LeaseID]size{}
	r.NeededBytes = workingBytes
	for ctx.Err() == nil && src.Next() && src.Entry().Item.Key != "" {
		item := &src.Entry().Item
		r.Keys++
		// The store holds the data twice while it merges its tables. The keys are also in the temporary index.
		r.NeededBytes += uint64(2*(len(item.Key)+len(item.Value)+entryBytes) + len(item.Key))
		leases[item.Lease] = size{leases[item.Lease].keys + 1, leases[item.Lease].bytes + int64(len(item.Key))}
		if uint64(len(item.Key)) > s.MaxKeyBytes || uint64(len(item.Value)) > s.MaxValueBytes {
			frozen++
		}
	}
	if rejected > maxNamedKeys {
		r.Stop(fmt.Errorf("%d more keys are too large or corrupt", rejected-maxNamedKeys))
	}
	if frozen > 0 {
		r.change("keys above max-key-bytes or max-value-bytes are copied, but can't be written again; there are %d", frozen)
	}
	keys, bytes := command.LimitsOf(&s).OfLease()
	for _, id := range slices.Sorted(maps.Keys(leases)) {
		if l := leases[id]; id != 0 && (l.keys > keys || l.bytes > bytes) {
			r.Stop(fmt.Errorf("the lease %s has %d keys of %d bytes, and may have %d of %d: "+
				"spread them over several leases, or raise SETT_MAX_REVISION_KEYS", id, l.keys, l.bytes, keys, bytes))
		}
	}
	if r.Leases > mvcc.MaxLeases {
		r.Stop(fmt.Errorf("etcd has %d leases, and Sett holds %d: revoke some", r.Leases, mvcc.MaxLeases))
	}
	return cmp.Or(ctx.Err(), src.Err())
}
