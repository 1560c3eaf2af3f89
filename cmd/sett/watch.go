package main

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cmd/sett/cli"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

func (a *app) watchCommand() *cobra.Command {
	var prefixes []string
	var command string
	var since time.Time
	var o client.WatchOptions
	cmd := &cobra.Command{
		Use:   "watch [KEY] [--prefix P]",
		Short: "Print changes as they happen, each once and in order",
		Long: `Print the changes of one key, of the keys with a prefix, or of all keys. Each line has
the revision, the type (put, delete or expire), the key and the shortened value.
--output json prints the lines of GET /v1/watch. --output raw prints revision, type and key.

--initial begins with the current keys: a line "reset", a put for each key, and a line "synced".
They come again if changes were lost, as after a restore. Forget all keys at each reset.
With --from it continues an earlier watch, and sends the keys only if changes were lost.

--exec CMD runs CMD in a shell for each change instead, one at a time and in order,
with the value on its standard input and these variables:

  SETT_EVENT_TYPE       put, delete or expire; with --initial also reset or synced, without a key
  SETT_EVENT_KEY        the key; unset if it contains a NUL byte
  SETT_EVENT_KEY_BASE64 the key in base64
  SETT_EVENT_REVISION   the revision of the change
  SETT_EVENT_LAST       1 for the last change of its revision, and for synced; else 0

For one KEY, CMD gets no reset or synced: only a put, or a delete if the key is absent.

If CMD fails the watch ends, and prints the revision to resume from. sett serve ignores these
variables. The shell is /bin/sh, and on Windows cmd.exe. There, write !SETT_EVENT_KEY!,
because %SETT_EVENT_KEY% would run the commands that a key contains.

A signal ends the watch with exit code 0, or 1 if it interrupts CMD.
Without --initial, the watch fails if the history that it needs has been compacted.
While no node serves it, it warns and keeps trying. It fails if it has rejected the nodes'
CA certificate for --timeout, as after a change of the cluster secret.`,
		Example: `  sett watch --prefix app/ --exec '[ $SETT_EVENT_LAST = 0 ] || ./reload'`,
		Args:    cobra.MaximumNArgs(1),
	}
	cmd.Flags().StringArrayVar(&prefixes, "prefix", nil, "watch the keys with this prefix; repeat it for several")
	matchFlag(cmd, &o.Match)
	cmd.Flags().BoolVar(&o.Initial, "initial", false, "begin with the current keys, and repeat them if changes were lost")
	cmd.Flags().Var(parsed(&o.From, "", revision), "from", "first revision to print (default the next)")
	config.DeclareDefault(cmd.Flags(), "from", "next")
	a.timeFlag(cmd, &since, "since", "begin with the changes from this time on, "+timeExamples)
	cmd.Flags().BoolVar(&o.Attributed, "attributed", false, "begin each line with the time and the author of the change")
	cmd.Flags().BoolVar(&o.Previous, "previous", false, "with --output json: include the previous value of each change")
	cmd.Flags().Var((*nonEmpty)(&command), "exec", "run this shell command for each change")
	return a.streamCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, args []string) error {
		if err := checkPrefixes(cmd, prefixes); err != nil {
			return err
		}
		var r kv.Range
		if len(args) > 0 {
			if cmd.Flags().Changed("prefix") {
				return usagef("watch takes a KEY or --prefix, not both")
			}
			if args[0] == "" {
				return usagef("the KEY is empty; leave it out to watch all keys")
			}
			r = client.KeyRange(args[0])
		}
		if !since.IsZero() {
			if o.From != 0 {
				return usagef("--since can't be combined with --from")
			}
			if o.Initial {
				return usagef("--since can't be combined with --initial")
			}
			before, err := cl.RevisionAt(ctx, since.Add(-time.Millisecond), kv.ReadOptions{})
			if err != nil {
				return err
			}
			o.From = before + 1
		}
		var watcher *client.Watcher
		var err error
		if len(prefixes) > 0 {
			watcher, err = cl.WatchPrefixes(ctx, prefixes, o)
		} else {
			watcher, err = cl.Watch(ctx, r, o)
		}
		if err != nil {
			return err
		}
		defer watcher.Close()
		failures := outage{conn: conn}
		watcher.OnRetry(func(err error) error {
			if err := failures.report(err); err != nil {
				return fmt.Errorf("%s; then continue with --from %d", cli.Line(err), watcher.Revision()+1)
			}
			return nil
		})
		return conn.watch(ctx, watcher, o, command, r.Start)
	})
}

// watch prints the changes, or runs command for them. key is empty unless w follows one key.
func (c *connection) watch(ctx context.Context, w *client.Watcher, o client.WatchOptions, command, key string) error {
	var err error
	var state []*kv.Event
	for err == nil {
		var batch kv.WatchBatch
		batch, err = w.Next(ctx)
		switch {
		case err != nil:
		case command == "":
			err = c.printBatch(batch, o)
		case batch.Restored:
			err = fmt.Errorf("a restore replaced all data at revision %d: read it again, then continue with --from %d", batch.Revision, batch.Revision+1)
		case batch.Initial && key != "": // a command such as cat >FILE would take a mark for an empty value
			if batch.Reset {
				state = []*kv.Event{{Type: kv.EventDelete, Revision: batch.Revision, Item: kv.Item{Key: key}}}
			}
			if len(batch.Events) > 0 {
				state = batch.Events
			}
			if batch.Synced {
				err = c.app.execInitial(ctx, command, kv.WatchBatch{Events: state})
			}
		case batch.Initial:
			err = c.app.execInitial(ctx, command, batch)
		default:
			err = c.app.execAll(ctx, command, batch.Events)
		}
	}
	if errors.Is(err, context.Canceled) {
		return nil // a signal ended the watch
	}
	return err
}

func (c *connection) printBatch(b kv.WatchBatch, o client.WatchOptions) error {
	if c.output == outputJSON {
		return c.app.write(wire.AppendBatch(nil, b, o.Previous))
	}
	var text []byte
	for _, e := range b.Events {
		if o.Attributed {
			text = fmt.Appendf(text, "%s\t%s\t", shownTime(e.Attribution), shownAuthor(e.Attribution))
		}
		switch {
		case c.output == outputRaw:
			text = fmt.Appendf(text, "%d\t%s\t%s\n", e.Revision, e.Type, c.app.listed(e.Item.Key))
		case e.Type == kv.EventPut:
			text = fmt.Appendf(text, "%d\t%s\t%q\t%s\n", e.Revision, e.Type, e.Item.Key, shortened(&e.Item))
		default:
			text = fmt.Appendf(text, "%d\t%s\t%q\n", e.Revision, e.Type, e.Item.Key)
		}
	}
	if mark := markOf(b); mark != "" {
		text = fmt.Appendf(text, "%d\t%s\n", b.Revision, mark)
	}
	return c.app.write(text)
}

// markOf returns the type of the line that follows the events of b, or "".
func markOf(b kv.WatchBatch) string {
	switch {
	case b.Restored:
		return "restored"
	case b.Reset:
		return "reset"
	case b.Synced:
		return "synced"
	}
	return ""
}

// shortened returns a quoted value, truncated to fit on a line.
func shortened(it *kv.Item) string {
	const most = 200
	if len(it.Value) <= most {
		return fmt.Sprintf("%q", it.Value)
	}
	return fmt.Sprintf("%q… (%d bytes)", it.Value[:most], it.Size())
}

// execAll runs command for each event of a revision.
func (a *app) execAll(ctx context.Context, command string, events []*kv.Event) error {
	for i, e := range events {
		err := a.execOne(ctx, command, execution{e, e.Type.String(), i == len(events)-1})
		if err != nil && ctx.Err() != nil {
			return fmt.Errorf("a signal has cut the command short; continue with --from %d", e.Revision)
		}
		if err != nil {
			return fmt.Errorf("the command failed on the %s of %q at revision %d: %w; continue with --from %d, which replays that revision", e.Type, e.Item.Key, e.Revision, err, e.Revision)
		}
	}
	return nil
}

// execInitial runs command for each of the current keys in b, and for its mark.
func (a *app) execInitial(ctx context.Context, command string, b kv.WatchBatch) (err error) {
	for i := 0; i < len(b.Events) && err == nil; i++ {
		// The state of one key has no mark, so its only event is the last.
		err = a.execOne(ctx, command, execution{b.Events[i], b.Events[i].Type.String(), !b.Initial})
	}
	if mark := markOf(b); mark != "" && err == nil {
		err = a.execOne(ctx, command, execution{&kv.Event{Revision: b.Revision}, mark, b.Synced})
	}
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		err = errors.New("a signal has cut it short")
	}
	return fmt.Errorf("the command failed on the current keys: %w; start again with --initial, and without --from", err)
}

// execStop is how long a command may run after its interrupt before it is killed.
const execStop = 5 * time.Second

// execution is what one run of the command learns.
type execution struct {
	*kv.Event
	kind string // the event's type, or a mark
	last bool   // the command has then seen all of the revision
}

func (a *app) execOne(ctx context.Context, command string, e execution) error {
	cmd := cli.ShellCommand(ctx, command)
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.WaitDelay = execStop
	cmd.Stdin = bytes.NewReader(e.Item.Value)
	cmd.Stdout, cmd.Stderr = verbatim(a.out), verbatim(a.err)
	// Remove the variables of an outer `sett watch --exec`.
	outer := func(v string) bool { return strings.HasPrefix(v, "SETT_EVENT_") }
	cmd.Env = append(slices.DeleteFunc(slices.Clone(a.environ), outer),
		"SETT_EVENT_TYPE="+e.kind,
		"SETT_EVENT_LAST="+map[bool]string{false: "0", true: "1"}[e.last],
		fmt.Sprintf("SETT_EVENT_REVISION=%d", e.Revision),
		"SETT_EVENT_KEY_BASE64="+base64.StdEncoding.EncodeToString([]byte(e.Item.Key)),
	)
	if !strings.Contains(e.Item.Key, "\x00") {
		cmd.Env = append(cmd.Env, "SETT_EVENT_KEY="+e.Item.Key)
	}
	return cmd.Run()
}
