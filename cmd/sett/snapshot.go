package main

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/backup/target"
	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/sleep"
	"github.com/settkv/sett/kv"
)

func (a *app) snapshotCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "snapshot", Short: "Back up and restore the data of a running cluster"}
	cmd.AddCommand(a.snapshotSaveCommand(), a.snapshotInspectCommand(), a.snapshotVerifyCommand(), a.snapshotRestoreCommand(), a.snapshotRollingCommand())
	return cmd
}

// secretFlags are the flags that name the secret of an encrypted backup.
type secretFlags struct{ passFile, keyFile string }

func (s *secretFlags) add(cmd *cobra.Command) {
	cmd.Flags().Var((*nonEmpty)(&s.passFile), "pass-file", "file with the pass phrase of an encrypted backup")
	cmd.Flags().Var((*nonEmpty)(&s.keyFile), "key-file", "file with the keys of an encrypted backup, as age-keygen writes it")
}

// secret returns nil if no flag is given.
func (s *secretFlags) secret() (*backup.Secret, error) {
	switch {
	case s.passFile != "" && s.keyFile != "":
		return nil, usagef("give --pass-file or --key-file, not both")
	case s.keyFile != "":
		b, err := os.ReadFile(s.keyFile)
		if err != nil {
			return nil, err
		}
		return backup.ParseKeys(b)
	case s.passFile != "":
		b, err := os.ReadFile(s.passFile)
		if err != nil {
			return nil, err
		}
		if b = bytes.TrimRight(b, "\r\n"); len(b) == 0 {
			return nil, fmt.Errorf("%s has no pass phrase in it", s.passFile)
		}
		return backup.PassPhrase(string(b))
	}
	return nil, nil
}

// minRate is the lowest --rate, in bytes per second. A node closes a connection on which it can write nothing for 10 s, and
// the kernel's buffers take more data from it only once up to some megabytes of them are free.
const minRate = 256 << 10

func (a *app) snapshotSaveCommand() *cobra.Command {
	var since, rate uint64
	var from string
	var force bool
	var secrets secretFlags
	cmd := &cobra.Command{
		Use:   "save FILE [--since REV] [--from NODE]",
		Short: "Save a full or incremental backup",
		Long: `Write a backup of all keys at one revision to FILE, while writes continue. With
--since it has only the changes after that revision, deletions included, and continues
the backup of that revision.

FILE appears once it is complete, checked and on disk. It may be an address
s3://BUCKET/KEY, or - for standard output. With --pass-file or --key-file it is encrypted.
If a node fails meanwhile, the backup starts again at the next endpoint, unless it goes to
standard output or a pipe.`,
		Args: cobra.ExactArgs(1),
	}
	conn := a.connectionFlags(cmd)
	cmd.Flags().Uint64Var(&since, "since", 0, "only changes after this revision")
	cmd.Flags().Var((*nonEmpty)(&from), "from", "id of the node that reads the data from its disk (default any)")
	cmd.Flags().Uint64Var(&rate, "rate", 0, "limit in bytes per second (default none)")
	cmd.Flags().BoolVar(&force, "force", false, "replace FILE if it exists")
	secrets.add(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if rate > 0 && rate < minRate {
			return usagef("--rate is in bytes per second, %d or more: nodes close slower connections", minRate)
		}
		secret, err := secrets.secret()
		if err != nil {
			return err
		}
		return conn.stream(cmd, func(ctx context.Context, cl *client.Client) error {
			q := kv.BackupQuery{Since: kv.Revision(since)}
			if from != "" {
				node, err := conn.dialNode(ctx, cl, from)
				if err != nil {
					return err
				}
				defer node.Close()
				cl, q.Consistency = node, kv.Stale
			}
			var r backupReport
			broken := false
			write := func(w io.Writer) error {
				broken = false
				body, err := cl.Backup(ctx, q)
				if err != nil {
					return err
				}
				defer body.Close()
				defer context.AfterFunc(ctx, func() { _ = body.Close() })()
				in := &limited{ctx: ctx, r: body, rate: rate, begun: time.Now()}
				r, err = a.saveBackup(in, w, secret, nil)
				broken = in.broken.Load()
				return err
			}
			if isOutput(args[0]) {
				return write(a.out)
			}
			err := saveFile(ctx, args[0], force, write)
			for left := len(cl.Endpoints()) - 1; err != nil && broken && left > 0 && ctx.Err() == nil && !isDevice(args[0]); left-- {
				err = saveFile(ctx, args[0], force, write) // the client tries the endpoint that failed last
			}
			if err != nil {
				return err
			}
			return conn.printBackup(r, fmt.Sprintf("saved revision %d: %d entries", r.Revision, r.Keys))
		})
	}
	return cmd
}

// isDevice reports whether name is a pipe or a device, whose reader cannot discard the start of a failed backup.
func isDevice(name string) bool {
	info, err := os.Stat(name)
	return err == nil && !info.Mode().IsRegular()
}

// saveFile writes a file at a path or an s3:// address. It replaces an existing file only with force.
func saveFile(ctx context.Context, address string, force bool, write func(io.Writer) error) error {
	exists := fmt.Errorf("%s exists; choose another name, or replace it with --force", address)
	if !target.Remote(address) {
		if _, err := os.Lstat(address); !force && !errors.Is(err, fs.ErrNotExist) {
			return exists
		}
		return writeWhole(address, write)
	}
	t, name, err := target.Locate(address, os.Getenv)
	if err != nil {
		return err
	}
	names, err := t.List(ctx, name)
	if err != nil {
		return err
	}
	if !force && slices.Contains(names, name) {
		return exists
	}
	return t.Put(ctx, name, write)
}

// dialNode returns a client for one member of the cluster.
func (c *connection) dialNode(ctx context.Context, cl *client.Client, id string) (*client.Client, error) {
	nodes, err := c.nodeStatus(ctx, cl)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(nodes, func(n nodeHealth) bool { return n.ID == id })
	if i < 0 {
		return nil, kv.Errorf(kv.CodeNotFound, "the cluster has no member %q; see sett members", id)
	}
	return c.dial(nodes[i].Endpoint)
}

// saveBackup copies a compressed backup to w, encrypts it if secret is not nil, and verifies it on the way. It calls each
// with every entry, unless each is nil.
func (a *app) saveBackup(body io.Reader, w io.Writer, secret *backup.Secret, each func(*kv.BackupEntry)) (r backupReport, err error) {
	bar, done := a.progress("backup", -1)
	defer done()
	out := w
	var sealed io.WriteCloser
	if secret != nil {
		if sealed, err = secret.Encrypt(w); err != nil {
			return r, err
		}
		out = sealed
	}
	copied := io.TeeReader(body, io.MultiWriter(out, bar))
	plain, err := backup.Unwrap(copied, nil)
	if err != nil {
		return r, err
	}
	defer plain.Close()
	if r, err = readBackup(plain, each); err != nil {
		return r, err
	}
	if _, err := io.Copy(io.Discard, copied); err != nil { // bytes that the decompressor did not need
		return r, err
	}
	if sealed != nil {
		return r, sealed.Close()
	}
	return r, nil
}

// limited reads at most rate bytes a second on average; 0 means no limit.
type limited struct {
	ctx   context.Context //nolint:containedctx // io.Reader has no parameter for it
	r     io.Reader
	rate  uint64
	begun time.Time
	n     uint64
	// broken is set if r failed because of its node or its connection.
	broken atomic.Bool
}

func (l *limited) Read(p []byte) (int, error) {
	if l.rate > 0 {
		due := l.begun.Add(time.Duration(float64(l.n) / float64(l.rate) * float64(time.Second)))
		if !sleep.For(l.ctx, time.Until(due)) {
			return 0, l.ctx.Err()
		}
		p = p[:min(uint64(len(p)), max(l.rate/10, 1))]
	}
	n, err := l.r.Read(p)
	l.n += uint64(n)
	if errors.Is(err, kv.ErrNotReady) {
		l.broken.Store(true)
	}
	return n, err
}

// openBackups opens backup files as one stream, in their order. The paths may be s3:// addresses. restore and verify read a
// chain with it.
func openBackups(paths []string, secret *backup.Secret) (io.ReadCloser, error) {
	var c joined
	for _, path := range paths {
		t, name, err := target.Locate(path, os.Getenv)
		if err != nil {
			return nil, errors.Join(err, c.Close())
		}
		f, err := t.Open(context.Background(), name) // a signal ends the process
		if err != nil {
			return nil, errors.Join(err, c.Close())
		}
		c.closers = append(c.closers, f)
		plain, err := backup.Unwrap(f, secret)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("%s: %w", path, err), c.Close())
		}
		c.closers = append(c.closers, plain)
		c.readers = append(c.readers, plain)
	}
	c.Reader = io.MultiReader(c.readers...)
	return &c, nil
}

type joined struct {
	io.Reader
	readers []io.Reader
	closers []io.Closer
}

func (c *joined) Close() error {
	var err error
	for _, o := range slices.Backward(c.closers) {
		err = errors.Join(err, o.Close())
	}
	return err
}

// backupReport is the result of inspect and verify.
type backupReport struct {
	FormatVersion int         `json:"format_version"`
	ClusterID     string      `json:"cluster_id"`
	Node          string      `json:"node"`
	CreatedAt     time.Time   `json:"created_at"`
	BaseRevision  kv.Revision `json:"base_revision"`
	Revision      kv.Revision `json:"revision"`
	Keys          uint64      `json:"keys"`
	Bytes         uint64      `json:"bytes"`
	SHA256        string      `json:"sha256"`
	Complete      bool        `json:"complete"`
}

// readBackup reads and verifies a chain. each may be nil.
func readBackup(r io.Reader, each func(*kv.BackupEntry)) (backupReport, error) {
	b, err := backup.NewPartReader(r)
	if err != nil {
		return backupReport{}, badBackup(err)
	}
	base := b.Header().Base
	for b.Next() {
		if each != nil {
			each(b.Entry())
		}
	}
	h, sum := b.Header(), b.Summary()
	out := backupReport{
		FormatVersion: backup.FormatVersion, ClusterID: h.ClusterID, Node: h.Node, CreatedAt: h.CreatedAt, BaseRevision: base,
		Revision: h.Revision, Keys: sum.Entries, Bytes: sum.Bytes, Complete: b.Err() == nil,
	}
	if out.Complete {
		out.SHA256 = hex.EncodeToString(sum.SHA256[:])
	}
	return out, badBackup(b.Err())
}

func (c *connection) printBackup(r backupReport, line string) error {
	return c.printResult(r, r.Revision, line)
}

// offlineFlags adds --output to a command that asks no node.
func (a *app) offlineFlags(cmd *cobra.Command) *connection {
	c := &connection{app: a}
	cmd.Flags().StringVar(&c.output, "output", a.getenv("SETT_OUTPUT"), "output format: table, json or raw (environment: SETT_OUTPUT)")
	return c
}

func (a *app) snapshotVerifyCommand() *cobra.Command {
	var secrets secretFlags
	cmd := &cobra.Command{
		Use:   "verify FILE [INCREMENT...]",
		Short: "Check a backup completely, without restoring it",
		Long: `Read a backup to its end and compare it with its checksums. Several files are checked as
a chain: each has to continue the one before it.`,
		Args: cobra.MinimumNArgs(1),
	}
	conn := a.offlineFlags(cmd)
	secrets.add(cmd)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		r, err := a.checkBackups(args, &secrets, nil)
		if err != nil {
			return err
		}
		return conn.printBackup(r, fmt.Sprintf("complete: %d entries up to revision %d, SHA-256 %s", r.Keys, r.Revision, r.SHA256))
	}
	return cmd
}

// checkBackups reads and verifies a chain of files.
func (a *app) checkBackups(paths []string, secrets *secretFlags, each func(*kv.BackupEntry)) (backupReport, error) {
	secret, err := secrets.secret()
	if err != nil {
		return backupReport{}, err
	}
	files, err := openBackups(paths, secret)
	if err != nil {
		return backupReport{}, err
	}
	defer files.Close()
	return readBackup(files, each)
}

// badBackup returns an error in the content of a backup as a plain one. The exit code is then 1, not that of a wrong command
// line.
func badBackup(err error) error {
	if errors.Is(err, kv.ErrInvalidArgument) {
		return errors.New(errorLine(err))
	}
	return err
}

// maxPrefixes bounds the prefixes that inspect lists. The keys of all others are counted together.
const maxPrefixes = 1000

type prefixSize struct{ keys, bytes, deleted uint64 }

func (a *app) snapshotInspectCommand() *cobra.Command {
	var secrets secretFlags
	cmd := &cobra.Command{
		Use:   "inspect FILE",
		Short: "Print a backup's header, counts and sizes by prefix",
		Args:  cobra.ExactArgs(1),
	}
	conn := a.offlineFlags(cmd)
	secrets.add(cmd)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		sizes := map[string]*prefixSize{}
		r, err := a.checkBackups(args, &secrets, func(e *kv.BackupEntry) {
			s := group(sizes, e.Item.Key)
			if e.Deleted {
				s.deleted++
				return
			}
			s.keys++
			s.bytes += uint64(len(e.Item.Key) + len(e.Item.Value))
		})
		if r.FormatVersion == 0 {
			return err // there is no header
		}
		// An incomplete backup is shown as far as it can be read, and is an error.
		return errors.Join(conn.printInspection(r, sizes), err)
	}
	return cmd
}

// printable quotes a text of a file if a terminal could take parts of it for commands.
func printable(s string) string {
	if strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return strconv.Quote(s)
	}
	return s
}

func (c *connection) printInspection(r backupReport, sizes map[string]*prefixSize) error {
	if c.output == outputJSON {
		return printJSON(c.app.out, r)
	}
	if c.output == outputRaw {
		return printTable(c.app.out, c.output, [][]string{{}, {r.SHA256}})
	}
	rows := [][]string{
		{"format", fmt.Sprint(r.FormatVersion)}, {"cluster", printable(r.ClusterID)}, {"node", printable(r.Node)}, {"created", r.CreatedAt.Format(time.RFC3339)},
		{"revisions", fmt.Sprintf("%d to %d", r.BaseRevision+1, r.Revision)}, {"entries", fmt.Sprint(r.Keys)}, {"bytes", fmt.Sprint(r.Bytes)},
		{"sha256", r.SHA256}, {"complete", fmt.Sprint(r.Complete)},
	}
	for _, row := range rows {
		if _, err := fmt.Fprintf(c.app.out, "%-10s %s\n", row[0], row[1]); err != nil {
			return err
		}
	}
	table := [][]string{{"PREFIX", "KEYS", "BYTES", "DELETED"}}
	for _, name := range slices.Sorted(maps.Keys(sizes)) {
		s := sizes[name]
		table = append(table, []string{groupName(name), fmt.Sprint(s.keys), fmt.Sprint(s.bytes), fmt.Sprint(s.deleted)})
	}
	return printTable(c.app.out, c.output, table)
}
