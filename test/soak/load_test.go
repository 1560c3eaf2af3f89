//go:build linux

package soak

import (
	"testing"

	"github.com/settkv/sett/test/blackbox"
)

func TestWatcherFindsGapsAndRepeats(t *testing.T) {
	const (
		first    = `{"type":"put","key":"a","value":"1","revision":2,"mod_revision":2,"version":1}`
		second   = `{"type":"put","key":"a","value":"2","revision":3,"mod_revision":3,"version":2}`
		progress = `{"type":"progress","revision":3}`
	)
	final := listing{3, map[string]blackbox.Seen{"a": {Exists: true, Value: []byte("2"), Revision: 3, Version: 2}}}
	for name, c := range map[string]struct {
		lines []string
		right bool
	}{
		"complete":              {[]string{first, second, progress}, true},
		"behind":                {[]string{first}, true},
		"first event missing":   {[]string{second}, false},
		"last event missing":    {[]string{first, progress}, false},
		"repeated event":        {[]string{first, first, second}, false},
		"delete of no such key": {[]string{`{"type":"delete","key":"b","revision":2}`}, false},
	} {
		w := watcher{listing: listing{1, map[string]blackbox.Seen{}}}
		complaints := ""
		for _, text := range c.lines {
			complaints += w.apply([]byte(text))
		}
		if err := w.agrees(final, ""); (complaints == "" && err == nil) != c.right {
			t.Errorf("%s: got the complaints %q and the error %v", name, complaints, err)
		}
	}
}
