package takeover

import (
	"fmt"
	"strings"
	"testing"

	"github.com/settkv/sett/test/check"
)

func TestLogEndAndEntriesAfterTheDatabase(t *testing.T) {
	upTo6 := func() *logWriter { return newLog(1).put(2, 5).put(2, 6) }
	torn := upTo6().record(recordEntry, message([]byte(strings.Repeat("v", 2000)), 0, 2, 7))
	clear(torn.files[0][len(torn.files[0])-1200:])
	for name, c := range map[string]struct {
		log  *logWriter
		want string // the end, and the tail
	}{
		"a write":                   {upTo6(), "{2 6}: {2 6}"},
		"a request of the v2 API":   {upTo6().record(recordEntry, message(message(nil, 1, 2), 0, 2, 6)), "{2 6}: {2 6}"},
		"replaced writes":           {upTo6().put(2, 7).put(2, 8).entry(3, 7, nil), "{3 7}: {2 6} {3 7}"},
		"a snapshot of the leader":  {upTo6().record(recordSnapshot, message(nil, 900, 4)).put(4, 901), "{4 901}: stuck"},
		"a conflicting snapshot":    {upTo6().put(2, 7).record(recordSnapshot, message(nil, 5, 4)), "{4 5}:"},
		"a snapshot of its own":     {upTo6().record(recordSnapshot, message(nil, 5, 2)), "{2 6}: {2 6}"},
		"several files":             {upTo6().cut(7).entry(3, 7, nil), "{3 7}: {2 6} {3 7}"},
		"a missing file":            {newLog(1).put(2, 7), "{2 7}: stuck"},
		"a record that was cut off": {torn, "{2 6}: {2 6}"},
	} {
		w, err := readWAL(filesFrom(c.log.write(t, t.TempDir()), 5), 5)
		check.Must(t, err)
		got := fmt.Sprint(position{w.lastTerm, w.last}, ":")
		requests, err := w.requests()
		for i := range requests {
			got += fmt.Sprint(" ", w.tail[i].position)
		}
		if err != nil {
			got += " stuck"
		}
		if got != c.want || w.cluster != clusterID || w.member != 1 {
			t.Errorf("%s: got %q of member %x in %x, want %q", name, got, w.member, w.cluster, c.want)
		}
	}
}

func TestCorruptLogIsAnError(t *testing.T) {
	for name, damage := range map[string]func(files [][]byte){
		"a bit in the last file":          func(files [][]byte) { files[1][300] ^= 1 },
		"a length":                        func(files [][]byte) { files[1][5] ^= 1 },
		"zeros in a file before the last": func(files [][]byte) { clear(files[0][300:]) },
	} {
		log := newLog(1).put(2, 5).put(2, 6).cut(7).put(2, 7).put(2, 8)
		damage(log.files)
		if w, err := readWAL(log.write(t, t.TempDir()), 5); err == nil || !strings.Contains(err.Error(), ".wal: the record at byte") {
			t.Errorf("%s: got %+v, %v", name, w, err)
		}
	}
}
