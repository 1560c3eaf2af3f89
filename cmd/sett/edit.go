package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cmd/sett/cli"
	"github.com/settkv/sett/kv"
)

// edit is one run of sett edit.
type edit struct {
	*connection
	yes  bool
	item *kv.Item // as it was read
	file string
	// disposable is true while the file has nothing that the cluster lacks.
	disposable bool
}

func (a *app) editCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "edit KEY",
		Short: "Change a value in $EDITOR, and keep its expiry and content type",
		Long: `Open the value in $EDITOR (default vi, or notepad), which must wait until you close the file.
The key keeps its expiry, lease and content type. A value without a final line end stays so.

If somebody has changed the key meanwhile, nothing is stored, and the exit code is 4.
After any failure, the error names a file with your version.`,
		Args: cobra.ExactArgs(1),
	}
	e := edit{connection: a.connectionFlags(cmd)}
	cmd.Flags().BoolVarP(&e.yes, "yes", "y", false,
		"don't ask before emptying the value, or replacing valid JSON by broken JSON; needed without a terminal")
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		err := e.do(func(ctx context.Context, cl *client.Client) (err error) {
			e.item, err = e.storedItem(ctx, cl, args[0], kv.ReadOptions{})
			return err
		})
		if err != nil {
			return err
		}
		dir, err := os.MkdirTemp("", "sett-edit-") // unlike a files.TempDir, it outlasts a kill
		if err != nil {
			return err
		}
		// An editor chooses its mode by the extension.
		e.file = filepath.Join(dir, "value"+regexp.MustCompile(`\.\w{1,16}$`).FindString(args[0]))
		e.disposable = true
		err = e.run()
		if !e.disposable {
			return fmt.Errorf("%w; your version is in %s", err, e.file)
		}
		return cmp.Or(err, os.RemoveAll(dir))
	}
	return cmd
}

// run lets the user edit the value until it may be stored, and stores it.
func (e *edit) run() error {
	if err := os.WriteFile(e.file, e.item.Value, 0o600); err != nil {
		return err
	}
	for {
		value, err := e.openEditor()
		e.disposable = value != nil && bytes.Equal(value, e.item.Value)
		switch doubt := doubtAbout(value, e.item.Value); {
		case err != nil:
			return err
		case e.disposable:
			return e.printWrite("unchanged", client.WriteResult{Revision: e.item.ModRevision})
		case doubt == "" || e.yes:
		case !e.app.canAsk():
			return fmt.Errorf("nothing was changed: the value %s; to store it all the same, give --yes", doubt)
		case e.app.accepts(fmt.Sprintf("%s %s. Edit it again?", e.file, doubt)):
			continue
		default:
			e.app.tell("it would be stored as it is")
			if err := e.app.confirm(); err != nil {
				return err
			}
		}
		return e.do(func(ctx context.Context, cl *client.Client) error { return e.store(ctx, cl, value) })
	}
}

// openEditor returns the value when the editor has ended, also if that has failed.
func (e *edit) openEditor() ([]byte, error) {
	a := e.app
	editor := cmp.Or(a.getenv("EDITOR"), cli.DefaultEditor)
	cmd := cli.ShellCommand(e.cmd.Context(), editor+" "+cli.EditedFile)
	cmd.Env = append(slices.Clone(a.environ), "EDITED_FILE="+e.file)
	cmd.Stdout, cmd.Stderr = verbatim(a.err), verbatim(a.err) // a pipe gets only the result
	if isTerminal(a.out) {
		cmd.Stdout = verbatim(a.out)
	}
	if in, ok := a.in.(*os.File); ok {
		cmd.Stdin = in
	}
	_, stop := signal.NotifyContext(e.cmd.Context(), os.Interrupt) // Ctrl+C is the editor's
	failure := cmd.Run()
	stop()
	value, err := os.ReadFile(e.file)
	// Most editors add a line end, which would spoil a counter or a password.
	line, added := bytes.CutSuffix(value, []byte("\n"))
	if added && !bytes.HasSuffix(e.item.Value, []byte("\n")) {
		value = line
		if !bytes.HasSuffix(e.item.Value, []byte("\r")) {
			value = bytes.TrimSuffix(line, []byte("\r"))
		}
	}
	if failure != nil {
		err = fmt.Errorf("nothing was changed: the editor %s has failed: %w", editor, failure)
	}
	return value, err
}

// doubtAbout says why a value looks like an accident in the place of old, or returns "".
func doubtAbout(value, old []byte) string {
	if len(value) == 0 {
		return "is empty"
	}
	broken, ok := errors.AsType[*json.SyntaxError](json.Unmarshal(value, new(json.RawMessage)))
	if !ok || !json.Valid(old) {
		return ""
	}
	line := 1 + bytes.Count(value[:max(broken.Offset-1, 0)], []byte("\n"))
	return fmt.Sprintf("is no longer valid JSON (line %d: %s)", line, broken)
}

// store replaces the value, unless the key has changed since it was read.
func (e *edit) store(ctx context.Context, cl *client.Client, value []byte) error {
	it := e.item
	put := kv.Op{Kind: kv.OpPut, Key: it.Key, Value: value, ContentType: it.ContentType, KeepLease: it.Lease != 0}
	if !it.ExpiresAt.IsZero() {
		now, err := cl.Now(ctx) // the clock of this machine may differ
		if err != nil {
			return err
		}
		put.TTL = kv.RoundTTL(min(max(it.ExpiresAt.Sub(now), kv.MinTTL), kv.MaxTTL))
	}
	same := kv.Cond{Key: it.Key, Target: kv.CondModRevision, Op: kv.CmpEqual, Number: uint64(it.ModRevision)}
	res, err := cl.Txn(ctx, kv.Txn{If: []kv.Cond{same}, Then: []kv.Op{put}})
	if err != nil {
		return err
	}
	if !res.Succeeded {
		conflict := fmt.Errorf("nothing was changed: the key has changed or ended since revision %d", it.ModRevision)
		return &codedError{exitPrecondition, conflict}
	}
	e.disposable = true
	return e.printWrite("replaced", client.WriteResult{Revision: res.Revision})
}
