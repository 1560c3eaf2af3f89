package node

import (
	"errors"
	"io"
	"math"
	"os"
	"testing"

	"github.com/settkv/sett/test/check"
)

func TestOnlyAnOlderCopyFailsTheStamps(t *testing.T) {
	for _, tt := range []struct {
		name, stored string
		named        []int64
		refused      bool
	}{
		{"an earlier version", "", nil, false},
		{"a crash before the new name", "7", []int64{5}, false},
		{"a newer copy over an older one", "7", []int64{5, 7}, false},
		{"a flipped bit", "6", []int64{7}, false},
		{"a clock that was set back", "9000000000000", []int64{9e12}, false},
		{"an older copy over a newer one", "5", []int64{5, 7}, true},
	} {
		f := &dataDir{root: t.TempDir()}
		check.Must(t, os.Mkdir(f.path(raftName), 0o700), os.WriteFile(f.path(raftName, stampName), []byte(tt.stored), 0o600))
		var last int64
		for _, last = range tt.named {
			check.Must(t, os.WriteFile(f.stampPath(last), nil, 0o600))
		}
		if err := f.stamp(); (err != nil) != tt.refused {
			t.Errorf("%s: %v", tt.name, err)
		}
		named, err := f.checkStamps()
		if isCorruption(err) != tt.refused || !tt.refused && (len(named) != 1 || named[0] <= last) {
			t.Errorf("%s: afterwards the stamps are %v: %v", tt.name, named, err)
		}
	}
}

// A recovery would delete the newer tables.
func TestOfflineCommandsRefuseAnOverwrittenDirectory(t *testing.T) {
	t.Parallel()
	cfg := aloneConfig(t)
	freeAddrs(&cfg)
	n := openAlone(t, cfg)
	check.Must(t, n.WaitReady(t.Context()))
	stopNode(t, n)
	f := &dataDir{root: cfg.DataDir}
	check.Must(t, os.WriteFile(f.stampPath(math.MaxInt64), nil, 0o600), f.markRunning())
	for _, what := range []Inspection{{}, {Recover: true}} {
		if err := Inspect(io.Discard, f.root, what); !errors.Is(err, errLost) || !f.has(runningName) {
			t.Errorf("%+v: recovered: %v, error: %v", what, !f.has(runningName), err)
		}
	}
	if _, _, err := LastEntry(f.root, nil); !errors.Is(err, errLost) {
		t.Errorf("the last entry: %v", err)
	}
}
