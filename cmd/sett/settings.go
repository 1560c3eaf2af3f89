package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cmd/sett/cli"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/wire"
)

// The names of the cluster settings.
const (
	historyRetention      = "history-retention"
	historyRetentionBytes = "history-retention-bytes"
	maxKeyBytes           = "max-key-bytes"
	maxValueBytes         = "max-value-bytes"
	maxRequestBytes       = "max-request-bytes"
	maxRevisionKeys       = "max-revision-keys"
	undoWindow            = "undo-window"
	undoWindowBytes       = "undo-window-bytes"
	preferredLeaders      = "preferred-leaders"
)

var settingNames = []string{
	historyRetention, historyRetentionBytes, maxKeyBytes, maxValueBytes, maxRequestBytes, maxRevisionKeys, undoWindow, undoWindowBytes,
	preferredLeaders,
}

func (a *app) settingsCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "settings", Short: "Show and change the settings of the whole cluster"}
	completeSettings := firstArgument(cobra.FixedCompletions(settingNames, cobra.ShellCompDirectiveNoFileComp))
	get := &cobra.Command{
		Use:     "get [NAME]",
		Aliases: []string{"list", "ls", "show"},
		Short:   "Show all cluster settings, or the value of one",
		Long: `Show the settings that all nodes share, or only the value of NAME. Sizes are in bytes.
sett serve --print-config shows the settings of a single node.

  sett settings get
  sett settings get history-retention`,
		Args: cobra.MaximumNArgs(1), ValidArgsFunction: completeSettings,
	}
	set := &cobra.Command{
		Use:   "set NAME VALUE | set NAME=VALUE...",
		Short: "Change cluster settings",
		Long: `Change settings on all nodes at once, and show all settings. The others keep their values.
The names are history-retention, history-retention-bytes, max-key-bytes, max-value-bytes,
max-request-bytes, max-revision-keys, undo-window, undo-window-bytes and preferred-leaders.
To lower history-retention below undo-window, set both.
preferred-leaders takes the ids of the voters that should lead, or none.

  sett settings set history-retention 7d
  sett settings set preferred-leaders node1,node2
  sett settings set max-value-bytes=4MiB history-retention-bytes=none`,
		Args: cobra.MinimumNArgs(1), ValidArgsFunction: completeSettings,
	}
	set.Flags().Bool("force", false, "shorten the undo window although that erases the data which a restore has replaced")
	cmd.AddCommand(a.clientCommand(get, getSettings), a.clientCommand(set, setSettings))
	return cmd
}

func getSettings(ctx context.Context, conn *connection, cl *client.Client, args []string) (err error) {
	name := ""
	if len(args) > 0 {
		if name, err = settingName(args[0]); err != nil {
			return err
		}
	}
	info, err := cl.Cluster(ctx)
	if err != nil {
		return err
	}
	if name == "" {
		return conn.printSettings(info.Settings)
	}
	value := settingValues(info.Settings)[name]
	if n, err := strconv.ParseUint(value, 10, 64); err == nil && name != preferredLeaders {
		return conn.printResult(n, value, value)
	}
	return conn.printResult(value, value, value)
}

func setSettings(ctx context.Context, conn *connection, cl *client.Client, args []string) error {
	change, err := parseSettings(args)
	if err != nil {
		return err
	}
	if err := conn.checkShorterUndo(ctx, cl, change); err != nil {
		return err
	}
	now, err := cl.ChangeSettings(ctx, change)
	if err != nil {
		return err
	}
	return conn.printSettings(now)
}

// settingName returns the name of the setting that text means. It accepts the spelling of the HTTP API too.
func settingName(text string) (string, error) {
	name := strings.ReplaceAll(input.Word(text), "_", "-")
	if slices.Contains(settingNames, name) {
		return name, nil
	}
	return "", usagef("%q is not a cluster setting%s; they are %s; change other settings in each node's configuration",
		text, cli.DidYouMean(input.Closest(name, settingNames)), strings.Join(settingNames, ", "))
}

// parseSettings parses arguments of the forms NAME VALUE and NAME=VALUE.
func parseSettings(args []string) (change kv.SettingsChange, err error) {
	seen := map[string]bool{}
	for i := 0; i < len(args); i++ {
		text, value, joined := strings.Cut(args[i], "=")
		name, err := settingName(text)
		switch {
		case err != nil:
			return change, err
		case seen[name]:
			return change, usagef("%s is given twice", name)
		case !joined && i+1 == len(args):
			return change, usagef("%s needs a value: sett settings set %[1]s VALUE", name)
		case !joined:
			i++
			value = args[i]
		}
		if name == preferredLeaders && value == "" {
			return change, usagef("the value of %s is empty; to prefer no node, give none", name)
		}
		seen[name] = true
		if err := setSetting(&change, name, value); err != nil {
			return change, usagef("bad value %q for %s: %w", value, name, err)
		}
		if err := change.Check(); err != nil { // the earlier settings have passed it
			e, field := kv.AsError(err), strings.ReplaceAll(name, "-", "_")
			e.MarkParam(field, field).Reword(name)
			return change, usagef("%s", e.Msg)
		}
	}
	return change, nil
}

func setSetting(c *kv.SettingsChange, name, value string) error {
	switch {
	case name == undoWindow && input.Off(value):
		value = "0s"
	case name == historyRetentionBytes && input.Off(value):
		value = "0"
	case name == preferredLeaders && input.Word(value) == "none": // the other words of input.Off may be ids
		value = ""
	}
	setters := map[string]func(string) error{
		historyRetention:      setter(&c.HistoryRetention, input.Duration),
		historyRetentionBytes: setter(&c.HistoryRetentionBytes, config.ParseSize),
		maxKeyBytes:           setter(&c.MaxKeyBytes, config.ParseSize),
		maxValueBytes:         setter(&c.MaxValueBytes, config.ParseSize),
		maxRequestBytes:       setter(&c.MaxRequestBytes, config.ParseSize),
		maxRevisionKeys:       setter(&c.MaxRevisionKeys, input.Uint),
		undoWindow:            setter(&c.UndoWindow, input.Duration),
		undoWindowBytes:       setter(&c.UndoWindowBytes, config.ParseSize),
		preferredLeaders:      setter(&c.PreferredLeaders, func(ids string) (string, error) { return ids, nil }),
	}
	return setters[name](value)
}

// settingValues returns the text of each setting by its name. setSetting accepts these texts.
func settingValues(s kv.ClusterSettings) map[string]string {
	return map[string]string{
		historyRetention: kv.FormatDuration(s.HistoryRetention), historyRetentionBytes: fmt.Sprint(s.HistoryRetentionBytes),
		maxKeyBytes: fmt.Sprint(s.MaxKeyBytes), maxValueBytes: fmt.Sprint(s.MaxValueBytes), maxRequestBytes: fmt.Sprint(s.MaxRequestBytes),
		maxRevisionKeys: fmt.Sprint(s.RevisionKeys()), undoWindow: kv.FormatDuration(s.UndoWindow),
		undoWindowBytes:  fmt.Sprint(cmp.Or(s.UndoWindowBytes, kv.DefaultUndoWindowBytes)),
		preferredLeaders: s.PreferredLeaders,
	}
}

func (c *connection) printSettings(s kv.ClusterSettings) error {
	rows, values := [][]string{{"SETTING", "VALUE"}}, settingValues(s)
	for _, name := range settingNames {
		if values[name] != "" {
			rows = append(rows, []string{name, values[name]})
		}
	}
	return c.printTable(wire.NewSettings(s), rows)
}

// checkShorterUndo returns an error if a change of the settings ends the undo of a restore sooner, without --force.
func (c *connection) checkShorterUndo(ctx context.Context, cl *client.Client, change kv.SettingsChange) error {
	force, _ := c.cmd.Flags().GetBool("force") // the flag exists
	if force || change.UndoWindow == nil && change.HistoryRetention == nil {
		return nil
	}
	status, err := cl.Status(ctx)
	if err != nil || status.Disk.ReplacedBytes == 0 {
		return err
	}
	info, err := cl.Cluster(ctx)
	kept := change.Apply(info.Settings).RestoreUndoWindow()
	if err == nil && kept < info.Settings.RestoreUndoWindow() {
		return kv.NotApplied(kv.CodeConflict, "this would erase the data that a restore has replaced, %s after that "+
			"restore, which then can't be undone; --force does so", kv.FormatDuration(kept))
	}
	return err
}
