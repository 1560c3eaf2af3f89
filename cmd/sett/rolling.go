package main

import (
	"cmp"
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

	"github.com/spf13/cobra"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/client"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/internal/cli/backups"
	"github.com/settkv/sett/internal/cli/survey"
	"github.com/settkv/sett/kv"
)

func (a *app) snapshotRollingCommand() *cobra.Command {
	var keep int
	cmd := &cobra.Command{
		Use:   "rolling DIR [--keep N]",
		Short: "Back up every node in turn, and check that all have the same content",
		Long: `Write a backup from the disk of every node to the directory DIR, one after another: the
followers first, the leader last. All are of the same revision. Each is verified, and the
command fails if the content of two nodes differs.

The files are called NODE-REVISION.backup. With --keep the oldest ones beyond N for each
node are deleted.

This command connects to every node. If it can't reach their advertised addresses, as on the
host of containers, name all nodes in --endpoints. The token needs the permission snapshots.
With the permission members too, the command pins the revision; otherwise it must finish
within the history's retention.`,
		Args: cobra.ExactArgs(1),
	}
	conn := a.connectionFlags(cmd)
	cmd.Flags().IntVar(&keep, "keep", 0, "keep only the newest N backups of each node (default all)")
	config.DeclareDefault(cmd.Flags(), "keep", "all")
	secrets := addSecretFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		secret, err := secrets.secret()
		if err != nil {
			return err
		}
		if keep < 0 {
			return usagef("--keep is the number of backups to keep, 1 or more")
		}
		if err := local(args[0]); err != nil {
			return err
		}
		dir, err := input.Path(args[0])
		if err != nil {
			return err
		}
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return err
		}
		r := rolling{conn: conn, dir: dir, secret: secret, keep: keep}
		return conn.stream(r.run)
	}
	return cmd
}

type rolling struct {
	conn   *connection
	dir    string
	secret *backup.Secret
	keep   int
}

// rolled is the backup of one node.
type rolled struct {
	Node     string      `json:"node"`
	File     string      `json:"file"`
	Revision kv.Revision `json:"revision"`
	Keys     uint64      `json:"keys"`
	Content  string      `json:"content"` // a hash that is equal on all nodes
}

func (r *rolling) run(ctx context.Context, cl *client.Client) (err error) {
	nodes, err := r.members(ctx, cl)
	if err != nil {
		return err
	}
	var rev kv.Revision
	var endpoints []string
	for _, n := range nodes {
		rev, endpoints = max(rev, n.Revision), append(endpoints, n.Endpoint)
	}
	members, err := r.conn.dial(endpoints...) // --endpoints may name nodes of another cluster too
	if err != nil {
		return err
	}
	defer members.Close()
	// The pin keeps the revision until the last node has been read. Without one, the history's retention must suffice.
	pin, err := members.Pin(ctx, rev, kv.MaxPinTTL, client.OnceOptions{})
	if err == nil {
		defer func() {
			err = errors.Join(err, members.Unpin(context.WithoutCancel(ctx), pin.ID, client.OnceOptions{}))
		}()
	} else if !errors.Is(err, kv.ErrForbidden) {
		return err
	}
	var done []rolled
	for _, n := range nodes {
		one, err := r.save(ctx, n, rev)
		if errors.Is(err, kv.ErrCompacted) && pin.ID == "" {
			return fmt.Errorf("back up node %s: %w; give the token the permission members too, so that this command can pin the revision", n.ID, err)
		} else if err != nil {
			return fmt.Errorf("back up node %s: %w", n.ID, err)
		}
		done = append(done, one)
		if one.Content != done[0].Content {
			return fmt.Errorf("nodes %s and %s have different content at revision %d; see sett status, and keep both files", done[0].Node, one.Node, one.Revision)
		}
	}
	if r.keep > 0 {
		for _, o := range done {
			if err := r.prune(o); err != nil {
				return err
			}
		}
	}
	return r.print(done)
}

// members returns each member once, the leader last. It returns an error unless all respond to this client.
func (r *rolling) members(ctx context.Context, cl *client.Client) ([]survey.Node, error) {
	nodes, err := r.conn.surveyor(cl).Members(ctx)
	if err != nil {
		return nil, err
	}
	for _, n := range nodes {
		if err := n.Reachable(); err != nil {
			return nil, fmt.Errorf("%w; sett snapshot save needs only a quorum", err)
		}
	}
	slices.SortStableFunc(nodes, func(a, b survey.Node) int { return cmp.Compare(leads(a), leads(b)) })
	return nodes, nil
}

func leads(n survey.Node) int {
	if n.Role == kv.RoleLeader {
		return 1
	}
	return 0
}

// save writes and verifies the backup of one node.
func (r *rolling) save(ctx context.Context, n survey.Node, rev kv.Revision) (one rolled, err error) {
	node, err := r.conn.dial(n.Endpoint)
	if err != nil {
		return one, err
	}
	defer node.Close()
	one = rolled{Node: n.ID, File: filepath.Join(r.dir, fmt.Sprintf("%s-%d%s", n.ID, rev, backups.Suffix)), Revision: rev}
	sum := sha256.New()
	err = writeWhole(one.File, func(w io.Writer) error {
		body, err := node.Backup(ctx, kv.BackupQuery{ReadOptions: kv.ReadOptions{Consistency: kv.Stale, Revision: rev, MinRevision: rev}})
		if err != nil {
			return err
		}
		defer body.Close()
		defer context.AfterFunc(ctx, func() { _ = body.Close() })()
		report, err := r.conn.app.saveBackup(body, w, r.secret, func(e *kv.BackupEntry) { hashEntry(sum, e) })
		one.Keys = report.Keys
		return err
	})
	one.Content = fmt.Sprintf("%x", sum.Sum(nil))
	return one, err
}

// hashEntry adds an entry with all its attributes to h.
func hashEntry(h hash.Hash, e *kv.BackupEntry) {
	it := &e.Item
	fmt.Fprintf(h, "%q %d %d %d %q %d %d ", it.Key, it.CreateRevision, it.ModRevision, it.Version, it.ContentType, it.ExpiresAt.UnixNano(), len(it.Value))
	h.Write(it.Value)
}

// prune deletes the oldest backups of a node.
func (r *rolling) prune(newest rolled) error {
	entries, err := os.ReadDir(r.dir)
	if err != nil {
		return err
	}
	// The age decides, because the revisions of a new cluster begin at 1 again.
	var files []fs.FileInfo
	for _, e := range entries {
		name, ok := strings.CutPrefix(e.Name(), newest.Node+"-")
		name, whole := strings.CutSuffix(name, backups.Suffix)
		if _, err := strconv.ParseUint(name, 10, 64); !ok || !whole || err != nil || e.Name() == filepath.Base(newest.File) {
			continue
		}
		info, err := e.Info()
		if err != nil {
			return err
		}
		files = append(files, info)
	}
	slices.SortFunc(files, func(a, b fs.FileInfo) int { return a.ModTime().Compare(b.ModTime()) })
	for _, f := range files[:max(0, len(files)+1-r.keep)] {
		if err := os.Remove(filepath.Join(r.dir, f.Name())); err != nil {
			return err
		}
	}
	return nil
}

func (r *rolling) print(done []rolled) error {
	table := [][]string{{"NODE", "REVISION", "KEYS", "FILE"}}
	for _, o := range done {
		table = append(table, []string{o.Node, fmt.Sprint(o.Revision), fmt.Sprint(o.Keys), o.File})
	}
	return r.conn.printTable(done, table)
}
