package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"sync/atomic"

	"github.com/spf13/cobra"
	"golang.org/x/time/rate"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/backup/target"
	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
)

// minRate is the lowest --rate, in bytes per second. A node closes a connection on which it can write nothing for 10 s, and
// the kernel's buffers take more data from it only once up to some megabytes of them are free.
const minRate = 256 << 10

func (a *app) snapshotSaveCommand() *cobra.Command {
	var since, perSecond uint64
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
	cmd.Flags().Uint64Var(&perSecond, "rate", 0, "limit in bytes per second (default none)")
	cmd.Flags().BoolVar(&force, "force", false, "replace FILE if it exists")
	secrets.add(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if perSecond > 0 && perSecond < minRate {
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
				in := &limited{ctx: ctx, r: body}
				if perSecond > 0 {
					in.limiter = rate.NewLimiter(rate.Limit(perSecond), int(min(perSecond/10, 1<<30)))
				}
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
			return conn.printResult(r, r.Revision, fmt.Sprintf("saved revision %d: %d entries", r.Revision, r.Keys))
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
	endpoint, err := c.memberEndpoint(ctx, cl, id)
	if err != nil {
		return nil, err
	}
	return c.dial(endpoint)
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

// limited reads a backup from a node at a limited rate.
type limited struct {
	ctx     context.Context //nolint:containedctx // io.Reader has no parameter for it
	r       io.Reader
	limiter *rate.Limiter // of bytes; nil means no limit
	broken  atomic.Bool   // r failed because of its node or its connection
}

func (l *limited) Read(p []byte) (int, error) {
	if l.limiter != nil {
		p = p[:min(len(p), l.limiter.Burst())]
	}
	n, err := l.r.Read(p)
	if errors.Is(err, kv.ErrNotReady) {
		l.broken.Store(true)
	}
	if l.limiter != nil && err == nil {
		err = l.limiter.WaitN(l.ctx, n)
	}
	return n, err
}
