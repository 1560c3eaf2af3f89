package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
)

// syncer is one run of sett sync.
type syncer struct {
	*connection
	client *client.Client

	prefix, from, to, command string
	mode                      fs.FileMode
	dryRun, watch, allowEmpty bool
}

func (a *app) syncCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "sync --prefix P/ (--from DIR | --to DIR)",
		Short: "Make a prefix equal to a directory, or keep a directory equal to a prefix",
		Long: `The file DIR/a/b is the key P/a/b, with the same bytes.

--from makes the prefix equal to DIR, in one revision that sett undo takes back. It writes
only what differs, and deletes the keys that have no file. It skips .git, and follows only
links to files in DIR. Keys keep their content type, and lose their expiry. A key with a
lease is refused. DIR must fit one transaction: 33000 files and max-request-bytes, for
which binary files count a third more. The token needs read, write and delete.

--to makes DIR equal to the prefix, in one step. DIR must be new, or empty and yours. It becomes a
symbolic link into .DIR.sett beside it, which has the present and the previous files.
Edits of those files are overwritten at the next step. DIR does not change while it has
a file that Sett has not written, or while a key would leave it or collides with another.
The prefix may have 100000 keys and 256 MiB. The token needs read. Windows lacks --to.

--exec CMD runs CMD in a shell after each step, with the revision in SETT_EVENT_REVISION.
DIR does not change while CMD runs. If CMD has not succeeded, the next start runs it again.

--watch goes on until a signal arrives, and needs the permission watch. Revisions that arrive
during a step make the next one together. It reports an outage, a refused revision or a
failed CMD, and continues. Without --watch these fail the command.

An empty DIR is refused, and so is a prefix that is empty at the start or after a restore.`,
		Example: `  sett sync --from conf --prefix shop/conf/ --dry-run
  sett sync --prefix shop/conf/ --to /etc/shop/conf --watch --exec 'systemctl restart shop'`,
		Args: cobra.NoArgs,
	}
	s, flags := &syncer{}, cmd.Flags()
	flags.Var((*nonEmpty)(&s.prefix), "prefix", "the prefix of the keys, with a slash at its end")
	flags.Var((*nonEmpty)(&s.from), "from", "make the prefix equal to this directory")
	flags.Var((*nonEmpty)(&s.to), "to", "make this directory equal to the prefix")
	flags.BoolVar(&s.allowEmpty, "allow-empty", false, "accept an empty source, and delete all keys or files")
	flags.BoolVar(&s.dryRun, "dry-run", false, "with --from: print a diff, and change nothing")
	flags.BoolVar(&s.watch, "watch", false, "with --to: follow the changes")
	flags.Var((*nonEmpty)(&s.command), "exec", "with --to: run this shell command after each step")
	flags.Var(parsed(&s.mode, "0600", fileMode), "mode", "with --to: permissions of the files; directories add x to r")
	prepare(cmd, func([]string) error { return s.checkFlags(flags.Changed) })
	return a.streamCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, _ []string) error {
		s.connection, s.client = conn, cl
		if s.from != "" {
			return s.push(ctx)
		}
		return s.pull(ctx)
	})
}

func (s *syncer) checkFlags(given func(flag string) bool) error {
	switch {
	case s.prefix == "" || (s.from == "") == (s.to == ""):
		return usagef("sync takes --prefix, and either --from DIR or --to DIR")
	case s.prefix == "/" || strings.HasSuffix(s.prefix, "//"):
		return usagef("the prefix %q lacks a name before its last slash (is a shell variable unset?)", s.prefix)
	case !strings.HasSuffix(s.prefix, "/"):
		return usagef("the prefix must end with a slash, as in %q; without it, it also matches %q",
			s.prefix+"/", s.prefix+"-old/")
	case s.from != "" && slices.ContainsFunc([]string{"watch", "exec", "mode"}, given):
		return usagef("--watch, --exec and --mode need --to")
	case s.to != "" && s.dryRun:
		return usagef("--dry-run needs --from")
	case s.to != "" && runtime.GOOS == "windows":
		return errors.New("--to does not run on Windows, which can't replace a directory in one step; use WSL")
	}
	return local(s.to)
}

func fileMode(text string) (fs.FileMode, error) {
	n, err := strconv.ParseUint(text, 8, 9)
	if err != nil || n&0o400 == 0 {
		return 0, errors.New("want octal permissions that let the owner read, such as 0644")
	}
	return fs.FileMode(n), nil
}

// checkFileName returns an error unless name, the part of a key after the prefix, is the plain path of a file within a
// directory.
func checkFileName(name string) error {
	if _, err := filepath.Localize(name); err != nil || name == "." {
		return fmt.Errorf(`%q is no path within a directory: it must be UTF-8, without NUL, and without a part that `+
			`is empty, "." or ".."`, name)
	}
	return nil
}
