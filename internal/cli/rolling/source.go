package rolling

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/internal/cli/backups"
)

// Source identifies the data that a command line restores.
type Source struct {
	Name  string `json:"name"`  // the files and the flags
	Stamp string `json:"stamp"` // changes with the content of local files
}

// NewSource identifies the backups at the addresses, of which flags select a part. No pipe equals another.
func NewSource(addresses, flags []string) (s Source) {
	var names []string
	for _, address := range addresses {
		info := input.Stat(address)
		switch {
		case address == input.Stdin || info != nil && !info.IsDir() && !info.Mode().IsRegular():
			s.Stamp += rand.Text()
		case info != nil:
			abs, _ := filepath.Abs(address) // it is empty after an error
			address = cmp.Or(abs, address)
			if !info.IsDir() {
				s.Stamp += fmt.Sprintf("%d@%d ", info.Size(), info.ModTime().UnixNano())
			}
		}
		names = append(names, address)
	}
	s.Name = strings.ToValidUTF8(strings.Join(append(names, flags...), " "), "?") // it must survive JSON
	return s
}

// rolledName matches the files of sett snapshot rolling, and captures the revision.
var rolledName = regexp.MustCompile(`.-(\d+)` + regexp.QuoteMeta(backups.Suffix) + `$`)

// Newest returns the newest backup in a directory of sett snapshot rolling. It returns any other address unchanged.
func Newest(ctx context.Context, address string) (string, error) {
	dir, err := input.Path(address)
	if err != nil {
		return "", err
	}
	if info := input.Stat(dir); info == nil || !info.IsDir() {
		return address, nil
	}
	entries, err := os.ReadDir(dir)
	foreign := func(e os.DirEntry) bool {
		return strings.HasSuffix(e.Name(), backups.Suffix) && !rolledName.MatchString(e.Name())
	}
	if err != nil || slices.ContainsFunc(entries, foreign) {
		return address, err
	}
	list, err := backups.List(ctx, dir, nil)
	list = slices.DeleteFunc(list, func(b *backups.Listed) bool { return !rolledName.MatchString(b.Name) })
	if err != nil || len(list) == 0 {
		return address, err
	}
	newest := slices.MaxFunc(list, func(a, b *backups.Listed) int { return cmp.Compare(a.Revision, b.Revision) })
	named := func(b *backups.Listed) string { return rolledName.FindStringSubmatch(b.Name)[1] }
	for _, b := range list {
		if b.ClusterID != newest.ClusterID || b.Revision == 0 && named(b) != named(newest) {
			return "", fmt.Errorf("%s has backups of several clusters, or encrypted or corrupt ones; "+
				"name one of the files that sett snapshot list %[1]s shows", input.Printable(address))
		}
	}
	return filepath.Join(dir, newest.Name), nil
}
