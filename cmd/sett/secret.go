package main

import (
	"crypto/rand"
	"encoding/base64"
	"errors"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/base/files"
)

func (a *app) secretCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "secret", Short: "Create the secret that protects traffic between nodes"}
	var path string
	create := &cobra.Command{
		Use:   "new",
		Short: "Create a cluster secret",
		Long: `Create a cluster secret: 32 random bytes in base64. All nodes of a cluster get the
same one, as cluster-secret or in the file of cluster-secret-file.`,
		Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			secret := make([]byte, 32)
			rand.Read(secret) // never fails
			line := base64.StdEncoding.EncodeToString(secret) + "\n"
			if path == "" || path == "-" {
				return a.write([]byte(line))
			}
			if _, err := os.Lstat(path); !errors.Is(err, os.ErrNotExist) {
				_, err = (&config.Config{ClusterSecretFile: path}).Secrets()
				return err // the file is kept, but it must have a secret
			}
			if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
				return err
			}
			return files.Replace(path, []byte(line))
		},
	}
	create.Flags().Var((*nonEmpty)(&path), "file", "write the secret to this file, or to standard output for -; an existing file is never replaced")
	cmd.AddCommand(create, a.secretAuthorityCommand())
	return cmd
}
