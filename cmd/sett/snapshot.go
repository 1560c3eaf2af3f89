package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/internal/cli/backups"
	"github.com/settkv/sett/kv"
)

func (a *app) snapshotCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "snapshot", Short: "Back up and restore the data of a running cluster"}
	cmd.AddCommand(a.snapshotSaveCommand(), a.snapshotListCommand(), a.snapshotInspectCommand(), a.snapshotVerifyCommand(), a.snapshotRestoreCommand(), a.snapshotRollingCommand())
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
	cmd := a.snapshotRestoreCommand()
	cmd.Short += " (same as snapshot restore)"
	return cmd
}

func (a *app) snapshotVerifyCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "verify FILE [INCREMENT...]",
		Short: "Check a backup completely, without restoring it",
		Long: `Read a backup to its end and compare it with its checksums. Several files are checked as
a chain: each has to continue the one before it. A FILE may be an address s3://BUCKET/KEY,
or - for standard input.`,
		Args: cobra.MinimumNArgs(1),
	}
	out := a.outputFlag(cmd)
	secrets := addSecretFlags(cmd)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		r, err := checkBackups(args, secrets, nil)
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
	if cmp.Or(s.passFile, s.keyFile) == input.Stdin && slices.Contains(addresses, input.Stdin) {
		return nil, usagef("standard input cannot hold both the backup and its secret; name a file for one of them")
	}
	secret, err := s.secret()
	if err != nil {
		return nil, err
	}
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
