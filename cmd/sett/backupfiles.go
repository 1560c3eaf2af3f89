package main

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/backup/target"
	"github.com/settkv/sett/kv"
)

// secretFlags are the flags that name the secret of an encrypted backup.
type secretFlags struct{ passFile, keyFile string }

func (s *secretFlags) add(cmd *cobra.Command) {
	cmd.Flags().Var((*nonEmpty)(&s.passFile), "pass-file", "file with the pass phrase of an encrypted backup")
	cmd.Flags().Var((*nonEmpty)(&s.keyFile), "key-file", "file with the keys of an encrypted backup, as age-keygen writes it")
}

// secret returns nil if no flag is given.
func (s *secretFlags) secret() (*backup.Secret, error) {
	switch {
	case s.passFile != "" && s.keyFile != "":
		return nil, usagef("give --pass-file or --key-file, not both")
	case s.keyFile != "":
		b, err := os.ReadFile(s.keyFile)
		if err != nil {
			return nil, err
		}
		return backup.ParseKeys(b)
	case s.passFile != "":
		b, err := os.ReadFile(s.passFile)
		if err != nil {
			return nil, err
		}
		if b = bytes.TrimRight(b, "\r\n"); len(b) == 0 {
			return nil, fmt.Errorf("%s has no pass phrase in it", s.passFile)
		}
		return backup.PassPhrase(string(b))
	}
	return nil, nil
}

// openBackups opens backup files as one stream, in their order. The paths may be s3:// addresses. restore and verify read a
// chain with it.
func openBackups(paths []string, secret *backup.Secret) (io.ReadCloser, error) {
	var c joined
	for _, path := range paths {
		t, name, err := target.Locate(path, os.Getenv)
		if err != nil {
			return nil, errors.Join(err, c.Close())
		}
		f, err := t.Open(context.Background(), name) // a signal ends the process
		if err != nil {
			return nil, errors.Join(err, c.Close())
		}
		c.closers = append(c.closers, f)
		plain, err := backup.Unwrap(f, secret)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("%s: %w", path, err), c.Close())
		}
		c.closers = append(c.closers, plain)
		c.readers = append(c.readers, plain)
	}
	c.Reader = io.MultiReader(c.readers...)
	return &c, nil
}

type joined struct {
	io.Reader
	readers []io.Reader
	closers []io.Closer
}

func (c *joined) Close() error {
	var err error
	for _, o := range slices.Backward(c.closers) {
		err = errors.Join(err, o.Close())
	}
	return err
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

// readBackup reads and verifies a chain. each may be nil.
func readBackup(r io.Reader, each func(*kv.BackupEntry)) (backupReport, error) {
	b, err := backup.NewPartReader(r)
	if err != nil {
		return backupReport{}, badBackup(err)
	}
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

// checkBackups reads and verifies a chain of files.
func checkBackups(paths []string, secrets *secretFlags, each func(*kv.BackupEntry)) (backupReport, error) {
	secret, err := secrets.secret()
	if err != nil {
		return backupReport{}, err
	}
	files, err := openBackups(paths, secret)
	if err != nil {
		return backupReport{}, err
	}
	defer files.Close()
	return readBackup(files, each)
}

// badBackup returns an error in the content of a backup as a plain one. The exit code is then 1, not that of a wrong command
// line.
func badBackup(err error) error {
	if errors.Is(err, kv.ErrInvalidArgument) {
		return errors.New(errorLine(err))
	}
	return err
}
