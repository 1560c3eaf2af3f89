package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/internal/transfer/badger/badgerfile"
	"github.com/settkv/sett/internal/transfer/format"
)

// commandWords are subcommands that people try, and that sett snapshot may lack.
var commandWords = strings.Fields("help status show info check create now full delete rm prune")

// fileArgument checks the arguments of a command that writes a FILE. If a new FILE reads as a subcommand, it asks on a
// terminal. A script gets its file. count checks the number of arguments.
func (a *app) fileArgument(count cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 || len(args) == 1 && input.Stat(args[0]) != nil {
			return count(cmd, args)
		}
		word := strings.ToLower(args[0])
		advice := ""
		meant, rest, err := cmd.Root().Find([]string{"snapshot", word})
		isCommand := err == nil && len(rest) == 0
		if isCommand {
			advice = "; there is " + meant.CommandPath()
		} else if !slices.Contains(commandWords, word) {
			return count(cmd, args)
		} else if (word == "now" || word == "full") && cmd.Flags().Lookup("now") != nil {
			advice = "; --now saves a full backup at the backup-target"
		}
		slip := usagef("%s writes a FILE, and has no command %s%s. For a file of that name, write ./%[2]s",
			cmd.CommandPath(), args[0], advice)
		if len(args) > 1 || a.declines(fmt.Sprintf("This writes a file with the name %s%s.", args[0], advice)) {
			return slip
		}
		if isCommand && !a.canAsk() {
			a.warnOf(slip.Error())
		}
		return nil
	}
}

// declines shows the effect of a likely slip on a terminal, and reports whether the user rejects it.
func (a *app) declines(effect string) bool {
	if !a.canAsk() {
		return false
	}
	fmt.Fprintln(a.err, effect)
	return a.confirm() != nil
}

// editedExport stands for the format of an export that was filtered, sorted or indented. A file that a user has written
// for sett import looks the same.
const editedExport = "edited"

// exportedObject matches the beginning of any line of an export, also with sorted fields or behind comments.
var exportedObject = regexp.MustCompile(
	`^\x{feff}?(\s*(#|//).*\n)*[\s\[]*\{\s*"(begin|end|key|key_base64|content_type|create_revision)"\s*:`)

// checkExportFile returns an error if an export to path would destroy anything but an export of the same format.
func (a *app) checkExportFile(path, format string) error {
	info := input.Stat(path)
	switch {
	case info == nil:
		return nil
	case info.IsDir():
		return fmt.Errorf("%s is a directory; name a file in it, or select keys with --prefix", input.Printable(path))
	case info.Mode().Type() == fs.ModeDevice: // a disk has content to lose
	case !info.Mode().IsRegular() || info.Size() == 0:
		return nil
	}
	found, err := exportFormatOf(path)
	if err != nil {
		return fmt.Errorf("check that the existing file is an export: %w; --force replaces any file", err)
	}
	if found == editedExport && format == "sett" && !a.declines("This replaces the keys in "+input.Printable(path)) {
		return nil
	}
	if found != format {
		return fmt.Errorf("%s exists, and is no earlier export of this format; choose another name, "+
			"or replace it with --force. To select keys, use --prefix", input.Printable(path))
	}
	return nil
}

// exportFormatOf returns the --format with which sett export has written a file, editedExport, or "".
func exportFormatOf(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	var head [1024]byte
	_, err = f.ReadAt(head[:], 0)
	// The first page of a database of bbolt has this number. etcd's own files have had transactions.
	transaction := [8]byte(head[64:])
	switch {
	case err != nil && !errors.Is(err, io.EOF):
		return "", err
	case bytes.HasPrefix(head[:], []byte(`{"begin":true,`)):
		return "sett", nil
	case format.OfBytes(head[:]) == format.Etcd && transaction == [8]byte{}:
		return "etcd", nil
	case badgerfile.IsExport(f):
		return "badger", nil
	case exportedObject.Match(head[:]):
		return editedExport, nil
	}
	return "", nil
}
