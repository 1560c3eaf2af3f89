package rolling

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/snapshot/restore"
)

// Source identifies the data that a command line restores.
type Source struct {
	Name  string `json:"name"`  // the files and the flags
	Stamp string `json:"stamp"` // is equal only for unchanged local files
}

// NewSource identifies the backups at the addresses, of which flags select a part.
func NewSource(addresses, flags []string) (s Source) {
	var names []string
	for _, address := range addresses {
		s.Stamp += stamp(address)
		if address != input.Stdin && input.Stat(address) != nil {
			abs, _ := filepath.Abs(address) // it is empty after an error
			address = cmp.Or(abs, address)
		}
		names = append(names, address)
	}
	if slices.ContainsFunc(flags, func(f string) bool { return strings.HasPrefix(f, "--at=") }) {
		s.Stamp += rand.Text() // the time may count back from now
	}
	s.Name = strings.ToValidUTF8(strings.Join(append(names, flags...), " "), "?") // it must survive JSON
	return s
}

// stamp describes the sizes and the times of a file, or of all files in a directory. For anything else it is random.
func stamp(address string) string {
	of := func(info fs.FileInfo) string { return fmt.Sprintf("%d@%d ", info.Size(), info.ModTime().UnixNano()) }
	info := input.Stat(address)
	switch {
	case address == input.Stdin || info == nil:
		return rand.Text()
	case info.Mode().IsRegular():
		return of(info)
	}
	dir, sum := os.DirFS(address), sha256.New()
	err := fs.WalkDir(dir, ".", func(name string, _ fs.DirEntry, err error) error {
		if err == nil {
			info, err = fs.Stat(dir, name) // it follows a link
		}
		if err == nil {
			fmt.Fprintln(sum, name, of(info))
		}
		return err
	})
	if err != nil {
		return rand.Text()
	}
	return fmt.Sprintf("%x ", sum.Sum(nil))
}

// SHA256 returns the hash by which a cluster names the restore of a job. It is "" unless the job replaces all data by
// a backup of Sett.
func SHA256(ctx context.Context, j *restore.Job) (sum string, err error) {
	if !j.Options.Switches() {
		return "", nil
	}
	err = j.Source.Read(ctx, func(b kv.Backup) error {
		for b.Next() {
			if err := ctx.Err(); err != nil {
				return err
			}
		}
		if files, ok := b.(kv.BackupFiles); ok {
			sum = fmt.Sprintf("%x", files.SHA256())
		}
		return b.Err()
	})
	return sum, err
}
