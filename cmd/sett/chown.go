package main

import (
	"errors"
	"io/fs"
	"os"

	"github.com/spf13/cobra"
)

// imageUser is the user and the group of the Dockerfile.
const imageUser = 65532

// chownCommand serves deploy/backup.yml. Docker creates a directory of the host for root, and the image has no chown.
// The directory is no argument, so that a slip of root changes no other files.
func chownCommand(dir string) *cobra.Command {
	return &cobra.Command{
		Use:    "chown-backups",
		Short:  "Give " + dir + " to the user of Sett's image",
		Hidden: true,
		Args:   cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			root, err := os.OpenRoot(dir)
			if err != nil {
				return err
			}
			defer root.Close()
			return fs.WalkDir(root.FS(), ".", func(name string, _ fs.DirEntry, err error) error {
				if err == nil {
					err = root.Lchown(name, imageUser, imageUser)
				}
				if errors.Is(err, fs.ErrNotExist) { // a running node has deleted it
					return nil
				}
				return err
			})
		},
	}
}
