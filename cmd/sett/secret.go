package main

import (
	"crypto/rand"
	"encoding/base64"
	"errors"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/cmd/sett/rolling"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/kv/input"
)

func (a *app) secretCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "secret", Short: "Create the cluster secret, or a key for backups"}
	var path string
	create := &cobra.Command{
		Use:   "new",
		Short: "Create a cluster secret",
		Long: `Create a cluster secret: 32 random bytes in base64. All nodes of a cluster get the
same one, as cluster-secret or in the file of cluster-secret-file.

An existing --file is kept. To change the secret of a running cluster, write the
new one to another file, and follow docs/run/production.md.`,
		Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			secret := make([]byte, 32)
			rand.Read(secret) // never fails
			line := base64.StdEncoding.EncodeToString(secret) + "\n"
			if path == "" || path == "-" {
				return a.write([]byte(line))
			}
			if _, err := os.Lstat(path); !errors.Is(err, os.ErrNotExist) {
				if _, err := (&config.Config{ClusterSecretFile: path}).Secrets(); err != nil {
					return err
				}
				a.tell("kept the secret in %s, which does not expire; for a new one, name another file", path)
				return nil
			}
			if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
				return err
			}
			if err := files.Replace(path, []byte(line)); err != nil {
				return err
			}
			a.tell("wrote a new secret to %s", path)
			return nil
		},
	}
	create.Flags().Var((*nonEmpty)(&path), "file", "write the secret to this file, or to standard output for -; an existing file is never replaced")
	cmd.AddCommand(create, a.secretAuthorityCommand(), a.backupKeyCommand())
	return cmd
}

func (a *app) backupKeyCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "backup-key FILE",
		Short: "Create a pair of keys that encrypts backups",
		Long: `Write a private key to FILE and its public key to FILE.pub, and print the public
key. Nodes get only the public key. Keep the private key elsewhere: no backup
can be restored without it. Existing files are kept. The format is that of age.

  sett secret backup-key backup.key
  sett serve --backup-target /backups --backup-key-file backup.key.pub …
  sett restore /backups --key-file backup.key`,
		Args: cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			path, err := input.Path(args[0])
			if err == nil && (path == "" || isOutput(path) || local(path) != nil) {
				err = errors.New("want the name of a local file, such as backup.key")
			}
			if err != nil {
				return usagef("bad value %q for FILE: %w", args[0], err)
			}
			public, made, err := rolling.MakeKey(path)
			if err != nil {
				return err
			}
			if made {
				a.tell("wrote a new private key to %s; keep it off the nodes: every restore needs it", path)
			} else {
				a.tell("kept the private key in %s, which does not expire; for a new one, name another file", path)
			}
			a.tell("the public key for backup-key-file is in %s", path+rolling.PublicSuffix)
			return a.write([]byte(public))
		},
	}
}
