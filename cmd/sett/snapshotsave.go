package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/spf13/cobra"
	"golang.org/x/time/rate"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/backup/target"
	"github.com/settkv/sett/client"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/internal/cli/backups"
	"github.com/settkv/sett/kv"
)

// minRate is the lowest --rate, in bytes per second. A node closes a connection on which it can write nothing for 10 s, and
// the kernel's buffers take more data from it only once up to some megabytes of them are free.
const minRate = 256 << 10

func (a *app) snapshotSaveCommand() *cobra.Command {
	var since, speed, from string
	var force bool
	cmd := &cobra.Command{
		Use:   "save FILE [--since REV|FILE] [--from NODE]",
		Short: "Save a full or incremental backup",
		Long: `Write a backup of all keys at one revision to FILE, while writes continue. With
--since it has only the changes after that revision, deletions included, and continues
the backup of that revision. --since also takes that backup's file, and verifies it first.

FILE appears once it is complete, checked and on disk. It may be an address
s3://BUCKET/KEY, or - for standard output. With --pass-file or --key-file it is encrypted.
If a node fails meanwhile, the backup starts again at the next endpoint, unless it goes to
standard output or a pipe.`,
		Args: cobra.ExactArgs(1),
	}
	conn := a.connectionFlags(cmd)
	cmd.Flags().Var((*nonEmpty)(&since), "since", "only changes after this revision, or after the backup in this file")
	cmd.Flags().Var((*nonEmpty)(&from), "from", "id of the node that reads the data from its disk (default any)")
	config.DeclareDefault(cmd.Flags(), "from", "any")
	cmd.Flags().Var((*nonEmpty)(&speed), "rate", "limit in bytes per second, such as 10MiB (default none)")
	config.DeclareDefault(cmd.Flags(), "rate", "none")
	cmd.Flags().BoolVar(&force, "force", false, "replace FILE if it exists")
	secrets := addSecretFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		perSecond, err := parseRate(speed)
		if err != nil {
			return err
		}
		if isOutput(args[0]) && isTerminal(a.out) {
			return usagef("standard output is a terminal, which would corrupt the backup; name a file or redirect the output, and run docker, kubectl or ssh without a terminal (no -t; docker compose exec -T)")
		}
		base, secret, err := findBase(since, args[0], secrets)
		if err != nil {
			return err
		}
		return conn.stream(func(ctx context.Context, cl *client.Client) error {
			q := kv.BackupQuery{Since: base.Revision}
			if from != "" {
				node, err := conn.surveyor(cl).DialMember(ctx, from)
				if err != nil {
					return err
				}
				defer node.Close()
				cl, q.Consistency = node, kv.Stale
			}
			var r backups.Report
			broken := false
			write := func(w io.Writer) error {
				broken = false
				body, err := cl.Backup(ctx, q)
				switch {
				case q.Since != 0 && errors.Is(err, kv.ErrCompacted):
					return fmt.Errorf("%w; save a full backup, without --since", err)
				case base.ClusterID != "" && errors.Is(err, kv.ErrInvalidArgument):
					return fmt.Errorf("%w; %s is a backup of cluster %q: check --endpoints, or save a full backup", err, backups.Printable(since), base.ClusterID)
				case err != nil:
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
				if err == nil && base.ClusterID != "" && base.ClusterID != r.ClusterID {
					return fmt.Errorf("%s is a backup of cluster %q, but this is cluster %q; save a full backup, or check --endpoints", backups.Printable(since), base.ClusterID, r.ClusterID)
				}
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

// parseRate parses --rate. 0 means no limit.
func parseRate(text string) (int64, error) {
	if text == "" || input.Off(text) {
		return 0, nil
	}
	n, err := input.Size(strings.TrimSuffix(strings.TrimSpace(text), "/s"))
	if err != nil {
		return 0, usagef("bad value %q for --rate: %w", text, err)
	}
	if n > 0 && n < minRate {
		return 0, usagef("--rate is in bytes per second, %d or more: nodes close slower connections", minRate)
	}
	return n, nil
}

// findBase interprets --since, and reads the secret. If since is a revision or empty, the report has no cluster. Otherwise
// findBase verifies that file, because an increment is worthless without its base.
func findBase(since, destination string, secrets *secretFlags) (backups.Report, *backup.Secret, error) {
	if rev, err := input.Revision(cmp.Or(since, "0")); err == nil {
		secret, err := secrets.secret()
		return backups.Report{Revision: kv.Revision(rev)}, secret, err
	}
	if since != input.Stdin && sameFile(since, destination) {
		return backups.Report{}, nil, usagef("the increment would replace %s, which it continues; save it under another name", backups.Printable(since))
	}
	if since != input.Stdin && !target.Remote(since) && stat(since) == nil {
		return backups.Report{}, nil, usagef("bad value %q for --since: want a revision, or the file of the previous backup; no readable file has that name", since)
	}
	chain, err := secrets.chain([]string{since})
	if err != nil {
		return backups.Report{}, nil, err
	}
	base, err := chain.Verify(secrets.cmd.Context(), nil)
	if err != nil {
		return base, nil, fmt.Errorf("--since %w; give another backup or its revision, or save a full backup", err)
	}
	return base, chain.Secret(), nil
}

// stat returns the file at a path that a user has typed, or nil.
func stat(address string) fs.FileInfo {
	path, err := input.Path(address)
	if err != nil {
		return nil
	}
	info, _ := os.Stat(path) // the use of the file reports the error
	return info
}

func exists(name string) bool {
	_, err := os.Lstat(name)
	return err == nil
}

func sameFile(a, b string) bool { return a == b || os.SameFile(stat(a), stat(b)) }

// isDevice reports whether name is a pipe or a device, whose reader cannot discard the start of a failed backup.
func isDevice(name string) bool {
	info := stat(name)
	return info != nil && info.Mode()&(fs.ModeNamedPipe|fs.ModeDevice) != 0
}

// saveFile writes a file at a path or an s3:// address. It replaces an existing file only with force.
func saveFile(ctx context.Context, address string, force bool, write func(io.Writer) error) error {
	taken := fmt.Errorf("%s exists; choose another name, or replace it with --force", address)
	if !target.Remote(address) {
		path, err := input.Path(address)
		if err != nil {
			return err
		}
		switch info := stat(address); {
		case strings.Contains(address, "://") && !exists(filepath.Dir(path)):
			_, err := target.Open(address, os.Getenv) // it names the addresses that work
			return err
		case !exists(filepath.Dir(path)):
			return fmt.Errorf("the directory %s does not exist; create or mount it", backups.Printable(filepath.Dir(path)))
		case info != nil && info.IsDir():
			return fmt.Errorf("%s is a directory; name a file in it", address)
		case !force && exists(path) && (info == nil || !isDevice(path) || info.Mode().Type() == fs.ModeDevice): // a disk has content to lose
			return taken
		}
		return writeWhole(path, write)
	}
	t, name, err := target.Locate(address, os.Getenv)
	if err != nil {
		return err
	}
	if !force {
		names, err := t.List(ctx, name)
		if err != nil {
			return err
		}
		if slices.Contains(names, name) {
			return taken
		}
	}
	return t.Put(ctx, name, write)
}

// saveBackup calls backups.Copy, and shows its progress.
func (a *app) saveBackup(
	body io.Reader, w io.Writer, secret *backup.Secret, each func(*kv.BackupEntry),
) (backups.Report, error) {
	bar, done := a.progress("backup", -1)
	defer done()
	return backups.Copy(w, io.TeeReader(body, bar), secret, each)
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
