package archive

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/target"
)

const (
	fullTime    = "20060102T150405Z"
	journalTime = "20060102T150405.000Z"
	// The journals of an hour share a directory, so that a new leader finds the last one in two short listings.
	hourTime = "20060102T15"
)

var (
	fullName    = regexp.MustCompile(`^sett-(.+)-(\d{8}T\d{6}Z` + skewName + `)\.backup(\.age)?$`)
	journalName = regexp.MustCompile(`/([\d.T]+Z` + skewName + `)-(\d+)-(\d+)(-setup)?\.backup(\.age)?$`)
)

// File is a full backup or a journal, as far as its name describes it.
type File struct {
	Cluster string
	// Time is the second in which a full backup was begun. For a journal it is the Time of its manifest.
	Time time.Time
	// Skew is the time of day, which the name shows, minus the cluster time Time. It has whole seconds.
	Skew time.Duration
	// A journal has the changes after Base, up to Revision. Both are 0 for a full backup.
	Base, Revision kv.Revision
	// Setup is set if a journal's manifest has a setup.
	Setup     bool
	Encrypted bool
}

// Name returns the file's name at the target.
func (f File) Name() string {
	t := f.Time.UTC()
	name := "sett-" + f.Cluster + "-" + f.stamp(fullTime)
	if f.Base != 0 {
		name = fmt.Sprintf("%s%s/%s-%d-%d", journalsOf(f.Cluster), t.Format(hourTime), f.stamp(journalTime), f.Base,
			f.Revision)
	}
	if f.Setup {
		name += "-setup"
	}
	if f.Encrypted { // under the other name, a node of an older version would delete it as corrupt
		return name + ".backup.age"
	}
	return name + ".backup"
}

// journalDir is the directory of the journals of all clusters.
const journalDir = "changes/"

func journalsOf(cluster string) string { return journalDir + cluster + "/" }

// parse returns the file of a name. A part that is invalid becomes zero, so the file then has another name.
func parse(name, cluster string) (f File) {
	if m := fullName.FindStringSubmatch(name); m != nil {
		f = File{Cluster: m[1], Encrypted: m[3] != ""}
		f.Time, f.Skew = parseStamp(fullTime, m[2])
	} else if m := journalName.FindStringSubmatch(name); m != nil {
		base, _ := strconv.ParseUint(m[2], 10, 64)
		rev, _ := strconv.ParseUint(m[3], 10, 64)
		f = File{Cluster: cluster, Base: kv.Revision(base), Revision: kv.Revision(rev), Setup: m[4] != "", Encrypted: m[5] != ""}
		f.Time, f.Skew = parseStamp(journalTime, m[1])
	}
	return f
}

// Series is the files of one cluster at a target. All its lists are sorted, oldest first.
type Series struct {
	Target  target.Target
	Cluster string
}

// File returns the file with a name that this series has listed.
func (s Series) File(name string) File { return parse(name, s.Cluster) }

// list returns the files whose names begin with prefix. It ignores names of another form, which are not ours to delete.
func (s Series) list(ctx context.Context, prefix string) (files []File, err error) {
	names, err := s.Target.List(ctx, prefix)
	if err != nil {
		return nil, fmt.Errorf("list backups: %w", err)
	}
	for _, name := range names {
		if f := parse(name, s.Cluster); f.Name() == name && (s.Cluster == "" || f.Cluster == s.Cluster) {
			files = append(files, f)
		}
	}
	slices.SortFunc(files, func(a, b File) int {
		return cmp.Or(a.Time.Compare(b.Time), cmp.Compare(a.Revision, b.Revision), cmp.Compare(a.Base, b.Base))
	})
	return files, nil
}

// Fulls returns the full backups. If Cluster is "", it returns those of all clusters.
func (s Series) Fulls(ctx context.Context) ([]File, error) { return s.list(ctx, "sett-"+s.Cluster) }

// HasJournals reports whether the target has a directory of journals, of any cluster.
func (s Series) HasJournals(ctx context.Context) bool {
	names, _ := s.Target.List(ctx, journalDir) // a file may have that name
	return slices.ContainsFunc(names, func(name string) bool {
		hours, _ := Series{Target: s.Target, Cluster: path.Base(name)}.Hours(ctx)
		return len(hours) > 0
	})
}

// Hours returns the beginnings of the hours that may have journals.
func (s Series) Hours(ctx context.Context) (hours []time.Time, err error) {
	names, err := s.Target.List(ctx, journalsOf(s.Cluster))
	if err != nil {
		return nil, fmt.Errorf("list backups: %w", err)
	}
	for _, name := range names {
		if t, err := time.Parse(hourTime, strings.TrimSuffix(strings.TrimPrefix(name, journalsOf(s.Cluster)), "/")); err == nil {
			hours = append(hours, t)
		}
	}
	slices.SortFunc(hours, time.Time.Compare)
	return slices.Compact(hours), nil
}

// Journals returns the journals of an hour.
func (s Series) Journals(ctx context.Context, hour time.Time) ([]File, error) {
	return s.list(ctx, journalsOf(s.Cluster)+hour.Format(hourTime)+"/")
}

// Last returns the newest journal, or the zero File.
func (s Series) Last(ctx context.Context) (File, error) {
	hours, err := s.Hours(ctx)
	for _, hour := range slices.Backward(hours) {
		files, err := s.Journals(ctx, hour)
		if err != nil {
			return File{}, err
		}
		if len(files) > 0 {
			return files[len(files)-1], nil
		}
	}
	return File{}, err
}
