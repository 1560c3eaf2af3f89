package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/internal/cli/backups"
	"github.com/settkv/sett/internal/storage/archive"
	"github.com/settkv/sett/kv"
)

func (a *app) snapshotCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "snapshot", Short: "Back up and restore the data of a running cluster"}
	cmd.AddCommand(a.snapshotSaveCommand(), a.snapshotListCommand(), a.snapshotInspectCommand(), a.snapshotVerifyCommand(),
		notRolling(a.snapshotRestoreCommand(), "rolling"), notRolling(a.snapshotRollingCommand(), "restore"),
		a.snapshotRollingRestoreCommand())
	return cmd
}

// backupCommand is sett backup, a shorter name of sett snapshot save.
func (a *app) backupCommand() *cobra.Command {
	cmd := a.snapshotSaveCommand()
	cmd.Use, cmd.Short = "backup"+strings.TrimPrefix(cmd.Use, cmd.Name()), cmd.Short+" (same as snapshot save)"
	return cmd
}

// restoreCommand is sett restore, a shorter name of sett snapshot restore.
func (a *app) restoreCommand() *cobra.Command {
	cmd := notRolling(a.snapshotRestoreCommand(), "rolling")
	cmd.Short += " (same as snapshot restore)"
	return cmd
}

func (a *app) snapshotVerifyCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "verify {FILE [INCREMENT...] | TARGET [--at TIME]}",
		Short: "Check a backup completely, without restoring it",
		Long: `Read a backup to its end and compare it with its checksums. Several files are checked as
a chain: each has to continue the one before it. A FILE may be an address s3://BUCKET/KEY,
or - for standard input.

` + targetHelp,
		Args: cobra.MinimumNArgs(1),
	}
	out := a.outputFlag(cmd)
	source := a.addSourceFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		chain, err := source.chain(args)
		if err != nil {
			return err
		}
		r, err := chain.Verify(cmd.Context(), nil)
		if err != nil {
			return err
		}
		return out.printResult(r, r.Revision, fmt.Sprintf("complete: %d entries up to revision %d, SHA-256 %s", r.Keys, r.Revision, r.SHA256))
	}
	return cmd
}

// maxSecretBytes bounds a pass phrase or key file on standard input.
const maxSecretBytes = 16 << 20

// secretFlags are the flags that name the secret of an encrypted backup.
type secretFlags struct {
	passFile, keyFile string
	cmd               *cobra.Command
}

func addSecretFlags(cmd *cobra.Command) *secretFlags {
	s := &secretFlags{cmd: cmd}
	cmd.Flags().Var((*nonEmpty)(&s.passFile), "pass-file", "file with the pass phrase of an encrypted backup")
	cmd.Flags().Var((*nonEmpty)(&s.keyFile), "key-file", "file with the keys of an encrypted backup, as age-keygen writes it")
	return s
}

// secret returns nil if no flag is given.
func (s *secretFlags) secret() (*backup.Secret, error) {
	flag, parse := "--pass-file", backup.ParsePassPhrase
	switch {
	case s.passFile != "" && s.keyFile != "":
		return nil, usagef("give --pass-file or --key-file, not both")
	case s.keyFile != "":
		flag, parse = "--key-file", backup.ParseKeys
	case s.passFile == "":
		return nil, nil
	}
	var file []byte
	var err error
	path := cmp.Or(s.passFile, s.keyFile)
	if path == input.Stdin {
		file, err = io.ReadAll(io.LimitReader(s.cmd.InOrStdin(), maxSecretBytes))
	} else {
		file, err = input.ReadFile(path)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", flag, err)
	}
	secret, err := parse(file)
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", flag, backups.Printable(path), err)
	}
	return secret, nil
}

// chain reads the secret, and returns the chain of the files at the addresses.
func (s *secretFlags) chain(addresses []string) (*backups.Chain, error) {
	secret, err := s.secretFor(addresses)
	if err != nil {
		return nil, err
	}
	return s.files(addresses, secret)
}

func (s *secretFlags) secretFor(addresses []string) (*backup.Secret, error) {
	if cmp.Or(s.passFile, s.keyFile) == input.Stdin && slices.Contains(addresses, input.Stdin) {
		return nil, usagef("standard input cannot hold both the backup and its secret; name a file for one of them")
	}
	return s.secret()
}

func (s *secretFlags) files(addresses []string, secret *backup.Secret) (*backups.Chain, error) {
	taken := false
	stdin := func() (io.Reader, error) {
		if taken {
			return nil, usagef("give - only once; standard input may hold several files, one after another")
		}
		taken = true
		in := s.cmd.InOrStdin()
		if isTerminal(in) {
			return nil, usagef("standard input is a terminal; pipe the backup into this command, or name its file")
		}
		return in, nil
	}
	return backups.Find(s.cmd.Context(), addresses, stdin, secret)
}

// checkBackups reads and verifies the chain of the files at the addresses.
func checkBackups(addresses []string, secrets *secretFlags, each func(*kv.BackupEntry)) (backups.Report, error) {
	c, err := secrets.chain(addresses)
	if err != nil {
		return backups.Report{}, err
	}
	return c.Verify(secrets.cmd.Context(), each)
}

// maxPrefixes bounds the prefixes that inspect lists. The keys of all others are counted together.
const maxPrefixes = 1000

type prefixSize struct{ keys, bytes, deleted uint64 }

func (a *app) snapshotInspectCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "inspect FILE", Short: "Print a backup's header, counts and sizes by prefix", Args: cobra.ExactArgs(1)}
	out := a.outputFlag(cmd)
	secrets := addSecretFlags(cmd)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		sizes := map[string]*prefixSize{}
		var leased uint64
		r, err := checkBackups(args, secrets, func(e *kv.BackupEntry) {
			if e.Item.Key == "" { // a lease without keys
				return
			}
			if e.Item.Lease != 0 {
				leased++
			}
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
		return errors.Join(out.printInspection(r, leased, sizes), err)
	}
	return cmd
}

func (c *printer) printInspection(r backups.Report, leased uint64, sizes map[string]*prefixSize) error {
	if c.output == outputJSON {
		return c.printJSON(struct {
			backups.Report
			Leased uint64 `json:"leased_keys,omitzero"`
		}{r, leased})
	}
	if c.output == outputRaw {
		return c.app.printf("%s\n", r.SHA256)
	}
	rows := [][]string{
		{"format", fmt.Sprint(r.FormatVersion)}, {"cluster", backups.Printable(r.ClusterID)},
		{"node", backups.Printable(r.Node)}, {"created", r.CreatedAt.Format(time.RFC3339)},
		{"revisions", fmt.Sprintf("%d to %d", r.BaseRevision+1, r.Revision)}, {"entries", fmt.Sprint(r.Keys)}, {"bytes", fmt.Sprint(r.Bytes)},
		{"sha256", r.SHA256}, {"complete", fmt.Sprint(r.Complete)},
	}
	if leased > 0 {
		rows = append(rows, []string{"leased", fmt.Sprint(leased)})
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
	return c.printTable(nil, table)
}

func (a *app) snapshotListCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list [DIR]",
		Aliases: []string{"ls"},
		Short:   "List the backups in a directory or bucket, and their chains",
		Long: `List the backups in DIR, oldest first. DIR may be an address s3://BUCKET/PREFIX. The
default is SETT_BACKUP_TARGET, or else the current directory.

CONTINUES names the file that a restore needs before an incremental backup. The command
reads only the first header of each file; sett snapshot verify checks the content. For a
backup-target it also says which moments can be restored.`,
		Args: cobra.MaximumNArgs(1),
	}
	out := a.outputFlag(cmd)
	secrets := addSecretFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		address := cmp.Or(strings.Join(args, ""), strings.TrimSpace(a.getenv("SETT_BACKUP_TARGET")), ".")
		address, err := input.Path(address)
		if err != nil {
			return err
		}
		if info := backups.Stat(address); address == input.Stdin && info == nil || info != nil && !info.IsDir() {
			return usagef("%s is not a directory; sett snapshot inspect describes one backup", backups.Printable(address))
		}
		secret, err := secrets.secret()
		if err != nil {
			return err
		}
		list, err := backups.List(cmd.Context(), address, secret)
		if err != nil {
			return err
		}
		spans, err := backups.Spans(cmd.Context(), address, secret)
		if err != nil {
			a.warnOf("not all chains could be followed: " + err.Error())
		}
		return out.printBackups(list, spans)
	}
	return cmd
}

func (c *printer) printBackups(list []*backups.Listed, spans []archive.Span) error {
	table := [][]string{{"NAME", "KIND", "CREATED", "REVISION", "BYTES", "CLUSTER", "CONTINUES"}}
	for _, b := range list {
		var created, revision string
		if b.Revision != 0 {
			created, revision = b.CreatedAt.Format(time.RFC3339), fmt.Sprint(b.Revision)
		}
		continues := backups.Printable(b.Continues)
		switch {
		case b.Kind == backups.KindEncrypted:
			continues = "(needs its --pass-file or --key-file)"
		case b.Kind == backups.KindUnreadable:
			continues = "(" + backups.Printable(b.Error) + ")"
		case !b.Restorable:
			continues = fmt.Sprintf("(missing: a chain up to revision %d)", b.BaseRevision)
		}
		table = append(table, []string{backups.Printable(b.Name), b.Kind, created, revision, fmt.Sprint(b.FileBytes), backups.Printable(b.ClusterID), continues})
	}
	if c.output != outputJSON {
		defer c.app.printSpans(spans)
	}
	return c.printTable(struct {
		Backups []*backups.Listed `json:"backups"`
		Spans   []archive.Span    `json:"spans,omitzero"`
	}{list, spans}, table)
}
