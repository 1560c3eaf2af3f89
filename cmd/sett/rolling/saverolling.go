package rolling

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cmd/sett/status"
	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/snapshot/restore/source"
	"github.com/settkv/sett/snapshot/target"
)

// SaveEach backs up every node of a cluster in turn, at one revision.
type SaveEach struct {
	Cluster  *status.Surveyor
	Dir      string         // must exist
	Secret   *backup.Secret // encrypts the backups; may be nil
	Keep     int            // backups of each node; 0 means all
	Progress Progress
	// Check may reject the members before anything is saved. It may be nil.
	Check func(context.Context, []status.Node) error
}

// Rolled is the backup of one node.
type Rolled struct {
	Node     string      `json:"node"`
	File     string      `json:"file"`
	Revision kv.Revision `json:"revision"`
	Keys     uint64      `json:"keys"`
	Content  string      `json:"content"` // a hash that is equal on all nodes

	cluster string
}

// Run saves and verifies the backups, the leader's last. It returns an error if the content of two nodes differs.
func (r *SaveEach) Run(ctx context.Context) (done []Rolled, err error) {
	nodes, err := r.members(ctx)
	if err == nil && r.Check != nil {
		err = r.Check(ctx, nodes)
	}
	if err != nil {
		return nil, err
	}
	var rev kv.Revision
	var endpoints []string
	for _, n := range nodes {
		rev, endpoints = max(rev, n.Revision), append(endpoints, n.Endpoint)
	}
	members, err := r.Cluster.Dial(endpoints...) // --endpoints may name nodes of another cluster too
	if err != nil {
		return nil, err
	}
	defer members.Close()
	// The pin keeps the revision until the last node has been read. Without one, the history's retention must suffice.
	pin, err := members.Pin(ctx, rev, kv.MaxPinTTL, client.OnceOptions{})
	if err == nil {
		defer func() {
			err = errors.Join(err, members.Unpin(context.WithoutCancel(ctx), pin.ID, client.OnceOptions{}))
		}()
	} else if !errors.Is(err, kv.ErrForbidden) && !errors.Is(err, kv.ErrStandby) {
		return nil, err
	}
	for _, n := range nodes {
		one, err := r.save(ctx, n, rev)
		if errors.Is(err, kv.ErrCompacted) && pin.ID == "" {
			return nil, fmt.Errorf("back up node %s: %w; give the token the permission members too, so that this command can pin the revision", n.ID, err)
		} else if err != nil {
			return nil, fmt.Errorf("back up node %s: %w", n.ID, err)
		}
		done = append(done, one)
		if one.Content != done[0].Content {
			return nil, fmt.Errorf("nodes %s and %s have different content at revision %d; see sett status, and keep both files", done[0].Node, one.Node, one.Revision)
		}
	}
	if r.Keep > 0 {
		for _, o := range done {
			if err := r.prune(ctx, o); err != nil {
				return nil, err
			}
		}
	}
	return done, nil
}

// members returns each member once, the leader last. It returns an error unless all respond to this client.
func (r *SaveEach) members(ctx context.Context) ([]status.Node, error) {
	nodes, err := r.Cluster.Members(ctx)
	if err != nil {
		return nil, err
	}
	for _, n := range nodes {
		if err := n.Reachable(); err != nil {
			return nil, fmt.Errorf("%w; sett snapshot save needs only a quorum", err)
		}
	}
	rank := map[string]int{kv.RoleLeader: 1}
	slices.SortStableFunc(nodes, func(a, b status.Node) int { return rank[a.Role] - rank[b.Role] })
	return nodes, nil
}

// save writes and verifies the backup of one node.
func (r *SaveEach) save(ctx context.Context, n status.Node, rev kv.Revision) (one Rolled, err error) {
	node, err := r.Cluster.Dial(n.Endpoint)
	if err != nil {
		return one, err
	}
	defer node.Close()
	one = Rolled{Node: n.ID, File: filepath.Join(r.Dir, fmt.Sprintf("%s-%d%s", n.ID, rev, source.Suffix)), Revision: rev}
	sum := sha256.New()
	s := Save{Client: node, Secret: r.Secret, Progress: r.Progress, each: func(e *kv.BackupEntry) { hashEntry(sum, e) }}
	s.Query.ReadOptions = kv.ReadOptions{Consistency: kv.Stale, Revision: rev, MinRevision: rev}
	err = WriteWhole(one.File, func(w io.Writer) error {
		report, err := s.To(ctx, w)
		one.Keys = report.Keys
		one.cluster = report.ClusterID
		if err == nil && files.Exists(one.File) && r.ownerOf(ctx, one.File, one.cluster, rev) == foreign {
			return fmt.Errorf("%s exists, and is no backup of this cluster; move it away, or use another directory",
				input.Printable(one.File))
		}
		return err
	})
	if err == nil && r.Secret != nil {
		err = os.WriteFile(receiptOf(one.File), []byte(one.cluster), 0o600)
	}
	one.Content = fmt.Sprintf("%x", sum.Sum(nil))
	return one, err
}

// hashEntry adds an entry with all its attributes to h.
func hashEntry(h hash.Hash, e *kv.BackupEntry) {
	it := &e.Item
	fmt.Fprintf(h, "%q %d %d %d %q %d %d ", it.Key, it.CreateRevision, it.ModRevision, it.Version, it.ContentType, it.ExpiresAt.UnixNano(), len(it.Value))
	h.Write(it.Value)
}

// owner says whose backup a file is.
type owner int

const (
	foreign owner = iota
	own
	unknown // it is encrypted, and has no receipt
)

// receiptOf names the file with the cluster's id of an encrypted backup. A job with a public key can't read the backup.
func receiptOf(path string) string {
	return filepath.Join(filepath.Dir(path), "."+filepath.Base(path)+".cluster")
}

// ownerOf reports whether the file at path is a full backup of a cluster's revision.
func (r *SaveEach) ownerOf(ctx context.Context, path, cluster string, rev kv.Revision) owner {
	dir, name, err := target.Locate(path, os.Getenv)
	if err != nil || input.IsDevice(path) {
		return foreign
	}
	h, err := source.ReadHeader(ctx, dir, name, r.Secret)
	if errors.Is(err, backup.ErrEncrypted) && r.Secret != nil {
		id, _ := os.ReadFile(receiptOf(path)) // it is empty after an error
		if len(id) == 0 {
			return unknown
		}
		h, err = kv.BackupHeader{ClusterID: string(id), Revision: rev}, nil
	}
	if err == nil && h.ClusterID == cluster && h.Base == 0 && h.Revision == rev {
		return own
	}
	return foreign
}

// prune deletes the oldest backups of a node. It keeps those of other clusters: after a loss, they have the only copy.
func (r *SaveEach) prune(ctx context.Context, newest Rolled) error {
	entries, err := os.ReadDir(r.Dir)
	if err != nil {
		return err
	}
	// The age decides, because the revisions of a new cluster begin at 1 again.
	var files []fs.FileInfo
	for _, e := range entries {
		name, ok := strings.CutPrefix(e.Name(), newest.Node+"-")
		name, whole := strings.CutSuffix(name, source.Suffix)
		rev, err := strconv.ParseUint(name, 10, 64)
		if !ok || !whole || err != nil || e.Name() == filepath.Base(newest.File) {
			continue
		}
		if r.ownerOf(ctx, filepath.Join(r.Dir, e.Name()), newest.cluster, kv.Revision(rev)) != own {
			continue
		}
		info, err := e.Info()
		if err != nil {
			return err
		}
		files = append(files, info)
	}
	slices.SortFunc(files, func(a, b fs.FileInfo) int { return a.ModTime().Compare(b.ModTime()) })
	for _, f := range files[:max(0, len(files)+1-r.Keep)] {
		path := filepath.Join(r.Dir, f.Name())
		if err := os.Remove(path); err != nil {
			return err
		}
		_ = os.Remove(receiptOf(path)) // a plain backup has none
	}
	return nil
}
