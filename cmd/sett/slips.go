package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/internal/cli/backups"
	"github.com/settkv/sett/internal/storage/badgerfile"
)

// commandWords are subcommands that people try, and that sett snapshot may lack.
var commandWords = strings.Fields("help status show info check create now full delete rm prune")

// fileArgument checks the arguments of a command that writes a FILE. It rejects a FILE that reads as a subcommand,
// unless the file exists: a job may have written it. count checks the number of arguments.
func fileArgument(count cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 || len(args) == 1 && backups.Stat(args[0]) != nil {
			return count(cmd, args)
		}
		word := strings.ToLower(args[0])
		advice := ""
		meant, rest, err := cmd.Root().Find([]string{"snapshot", word})
		if err == nil && len(rest) == 0 {
			advice = "; there is " + meant.CommandPath()
		} else if !slices.Contains(commandWords, word) {
			return count(cmd, args)
		} else if (word == "now" || word == "full") && cmd.Flags().Lookup("now") != nil {
			advice = "; --now saves a full backup at the backup-target"
		}
		return usagef("%s writes a FILE, and has no command %s%s. For a file of that name, write ./%[2]s",
			cmd.CommandPath(), args[0], advice)
	}
}

// checkExportFile returns an error if an export to path would destroy anything but an export of the same format.
func checkExportFile(path, format string) error {
	info := backups.Stat(path)
	switch {
	case info == nil:
		return nil
	case info.IsDir():
		return fmt.Errorf("%s is a directory; name a file in it, or select keys with --prefix", backups.Printable(path))
	case info.Mode().Type() == fs.ModeDevice: // a disk has content to lose
	case !info.Mode().IsRegular() || info.Size() == 0:
		return nil
	}
	found, err := exportFormatOf(path)
	if err != nil {
		return fmt.Errorf("check that the existing file is an export: %w; --force replaces any file", err)
	}
	if found != format {
		return fmt.Errorf("%s exists, and is no earlier export of this format; choose another name, "+
			"or replace it with --force. To select keys, use --prefix", backups.Printable(path))
	}
	return nil
}

// exportFormatOf returns the --format with which sett export has written a file, or "".
func exportFormatOf(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	var head [72]byte
	_, err = f.ReadAt(head[:], 0)
	// In a database of bbolt these follow the head of the first page. etcd's own files have had transactions.
	magic, transaction := string(head[16:20]), [8]byte(head[64:])
	switch {
	case err != nil && !errors.Is(err, io.EOF):
		return "", err
	case bytes.HasPrefix(head[:], []byte(`{"begin":true,`)):
		return "sett", nil
	case magic == "\xed\xda\x0c\xed" && transaction == [8]byte{}:
		return "etcd", nil
	case badgerfile.IsExport(f):
		return "badger", nil
	}
	return "", nil
}
