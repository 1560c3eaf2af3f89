package source

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/kv/input"
)

// rolledName matches the files of sett snapshot rolling, and captures the revision.
var rolledName = regexp.MustCompile(`.-(\d+)` + regexp.QuoteMeta(Suffix) + `$`)

// NewestRolled returns the newest backup in a directory of sett snapshot rolling, or nil for any other directory.
// secret may be nil.
func NewestRolled(ctx context.Context, dir string, secret *backup.Secret) (*Listed, error) {
	entries, err := os.ReadDir(dir)
	rolled := func(e os.DirEntry) bool { return rolledName.MatchString(e.Name()) }
	foreign := func(e os.DirEntry) bool { return strings.HasSuffix(e.Name(), Suffix) && !rolled(e) }
	if err != nil || !slices.ContainsFunc(entries, rolled) || slices.ContainsFunc(entries, foreign) {
		return nil, err
	}
	list, err := List(ctx, dir, secret)
	list = slices.DeleteFunc(list, func(b *Listed) bool { return !rolledName.MatchString(b.Name) })
	if err != nil || len(list) == 0 {
		return nil, err
	}
	newest := slices.MaxFunc(list, func(a, b *Listed) int { return cmp.Compare(a.Revision, b.Revision) })
	named := func(b *Listed) string { return rolledName.FindStringSubmatch(b.Name)[1] }
	for _, b := range list {
		var cause string
		switch {
		case b.Revision == 0 && named(b) == named(newest): // another node's copy of the same data
		case b.Kind == KindEncrypted:
			cause = "is encrypted (--pass-file or --key-file)"
		case b.Kind == KindUnreadable:
			cause = "is unreadable: " + b.Error
		case b.Kind == KindIncremental:
			cause = "is an incremental one"
		case b.ClusterID != newest.ClusterID:
			cause = "is of another cluster than " + input.Printable(newest.Name)
		}
		if cause != "" {
			return nil, fmt.Errorf("the newest backup in %s is not certain, because %s %s; name one of the files that "+
				"sett snapshot list %[1]s shows", input.Printable(dir), input.Printable(b.Name), cause)
		}
	}
	return newest, nil
}
