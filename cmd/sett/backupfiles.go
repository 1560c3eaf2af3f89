package main

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/kv"
)

// maxSecretBytes bounds a pass phrase or key file on standard input.
const maxSecretBytes = 16 << 20

// secretFlags are the flags that name the secret of an encrypted backup.
type secretFlags struct {
	passFile, keyFile string
	cmd               *cobra.Command
}

func (s *secretFlags) add(cmd *cobra.Command) {
	s.cmd = cmd
	cmd.Flags().Var((*nonEmpty)(&s.passFile), "pass-file", "file with the pass phrase of an encrypted backup")
	cmd.Flags().Var((*nonEmpty)(&s.keyFile), "key-file", "file with the keys of an encrypted backup, as age-keygen writes it")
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
		return nil, fmt.Errorf("%s %s: %w", flag, printable(path), err)
	}
	return secret, nil
}

// chain reads the secret, and returns the chain of the files at the addresses.
func (s *secretFlags) chain(addresses []string) (*backupChain, error) {
	if cmp.Or(s.passFile, s.keyFile) == input.Stdin && slices.Contains(addresses, input.Stdin) {
		return nil, usagef("standard input cannot hold both the backup and its secret; name a file for one of them")
	}
	secret, err := s.secret()
	if err != nil {
		return nil, err
	}
	return findBackups(s.cmd.Context(), s.cmd.InOrStdin(), addresses, secret)
}

// backupReport is the result of inspect and verify.
type backupReport struct {
	FormatVersion int         `json:"format_version"`
	ClusterID     string      `json:"cluster_id"`
	Node          string      `json:"node"`
	CreatedAt     time.Time   `json:"created_at"`
	BaseRevision  kv.Revision `json:"base_revision"`
	Revision      kv.Revision `json:"revision"`
	Keys          uint64      `json:"keys"`
	Bytes         uint64      `json:"bytes"`
	SHA256        string      `json:"sha256"`
	Complete      bool        `json:"complete"`
}

// readBackup reads b to its end, which verifies it. each may be nil.
func readBackup(b *backup.Reader, each func(*kv.BackupEntry)) (backupReport, error) {
	base := b.Header().Base
	for b.Next() {
		if each != nil {
			each(b.Entry())
		}
	}
	h, sum := b.Header(), b.Summary()
	out := backupReport{
		FormatVersion: backup.FormatVersion, ClusterID: h.ClusterID, Node: h.Node, CreatedAt: h.CreatedAt, BaseRevision: base,
		Revision: h.Revision, Keys: sum.Entries, Bytes: sum.Bytes, Complete: b.Err() == nil,
	}
	if out.Complete {
		out.SHA256 = hex.EncodeToString(sum.SHA256[:])
	}
	return out, badBackup(b.Err())
}

// check reads and verifies the chain. each may be nil.
func (c *backupChain) check(ctx context.Context, each func(*kv.BackupEntry)) (r backupReport, err error) {
	err = c.read(ctx, false, io.Discard, func(b *backup.Reader) (err error) {
		r, err = readBackup(b, each)
		return err
	})
	return r, err
}

// checkBackups reads and verifies the chain of the files at the addresses.
func checkBackups(addresses []string, secrets *secretFlags, each func(*kv.BackupEntry)) (backupReport, error) {
	c, err := secrets.chain(addresses)
	if err != nil {
		return backupReport{}, err
	}
	return c.check(secrets.cmd.Context(), each)
}

// badBackup returns an error in the content of a backup as a plain one. The exit code is then 1, not that of a wrong command
// line.
func badBackup(err error) error {
	if errors.Is(err, kv.ErrInvalidArgument) {
		return errors.New(errorLine(err))
	}
	return err
}
