package schedule

import (
	"slices"
	"strings"
	"time"
)

const (
	// The names of the files of one cluster sort by time.
	timeFormat = "20060102T150405Z"
	suffix     = ".backup"
)

// series is the name prefix of all backups of one cluster.
type series string

// file is a backup at the target.
type file struct {
	name string
	at   time.Time
}

func (s series) file(at time.Time) file {
	at = at.Truncate(time.Second)
	return file{name: string(s) + at.Format(timeFormat) + suffix, at: at}
}

// files returns the backups among the names, oldest first. It ignores names of another form, which are not ours to delete.
func (s series) files(names []string) []file {
	var out []file
	for _, name := range names {
		at, err := time.Parse(timeFormat, strings.TrimSuffix(strings.TrimPrefix(name, string(s)), suffix))
		if f := s.file(at); err == nil && f.name == name {
			out = append(out, f)
		}
	}
	slices.SortFunc(out, func(a, b file) int { return a.at.Compare(b.at) })
	return out
}

// expired returns the files to delete. others are all files except the one just verified, oldest first.
func expired(others []file, now time.Time, cfg Config) []file {
	n := max(0, len(others)+1-cfg.Keep)
	for n > 0 && now.Sub(others[n-1].at) <= cfg.KeepFor {
		n--
	}
	return others[:n]
}
