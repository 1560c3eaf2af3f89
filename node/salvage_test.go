package node

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/crash"
	"github.com/settkv/sett/test/long"
)

// laggingNode is a stopped node whose data lacks the end of its log. The entries after base write the key k:
//
//	1 "early"   2 the first chunk of "chunked"   3 "applied"   (these are in the data)
//	4 "fourth"  5 the last chunk of "chunked"    6 "sixth"     7 "last"
//
// Each value is padded with dots, so that only the value log has it.
type laggingNode struct {
	cfg  config.Config
	keys [][]byte
	base uint64
}

func newLaggingNode(t *testing.T, keyFile string) laggingNode {
	t.Helper()
	cfg := aloneConfig(t)
	freeAddrs(&cfg)
	cfg.Badger.EncryptionKeyFile = keyFile
	n := openAlone(t, cfg)
	sendRequest(t, n, http.MethodPut, "first")
	_, err := n.consensus.Snapshot(t.Context())
	failOn(t, err)
	stopNode(t, n)
	n, err = openSurvivor(t.Context(), cfg.DataDir, n.keys)
	failOn(t, err)
	put := func(value string) []byte {
		op := kv.Op{Kind: kv.OpPut, Key: "k", Value: []byte(value + strings.Repeat(".", 3000))}
		cmd, err := command.EncodeTxn(kv.Txn{Then: []kv.Op{op}}, 0, request.Author{})
		failOn(t, err)
		return cmd
	}
	whole := func(value string) []byte { return n.fsm.Batch([][]byte{put(value)}) }
	term, base, err := n.survivor().Last()
	failOn(t, err)
	for i, data := range [][]byte{
		whole("early"), n.fsm.Chunk(1, 0, false, put("chunked")[:1500]), whole("applied"),
		whole("fourth"), n.fsm.Chunk(1, 1, true, put("chunked")[1500:]), whole("sixth"), whole("last"),
	} {
		entry := &raft.Log{Index: base + 1 + uint64(i), Term: term, Data: data}
		failOn(t, n.logs.Logs().StoreLog(entry))
		if i < 3 {
			fsm.RaftFSM{FSM: n.fsm}.Apply(entry)
		}
	}
	failOn(t, n.closeSurvivor())
	return laggingNode{cfg, n.keys, base}
}

// damaged returns a copy in which a bit of text is flipped in the file pattern. Without text the file is removed.
func (l laggingNode) damaged(t *testing.T, pattern, text string) laggingNode {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "data")
	failOn(t, crash.Copy(l.cfg.DataDir, dir))
	l.cfg.DataDir = dir
	if text == "" {
		failOn(t, os.RemoveAll(onlyFile(t, dir, pattern)))
		return l
	}
	rewrite(t, onlyFile(t, dir, pattern), func(b []byte) []byte {
		b[bytes.Index(b, []byte(text))] ^= 1
		return b
	})
	return l
}

func (l laggingNode) recovery(warnings *string) Recovery {
	return Recovery{Dir: l.cfg.DataDir, EncryptionKeys: l.keys, Warn: func(message string) { *warnings += message }}
}

// serves checks that the node starts with this value, and has left the revisions of lost writes behind.
func (l laggingNode) serves(t *testing.T, value string) {
	t.Helper()
	n := openAlone(t, l.cfg)
	defer stopNode(t, n)
	got := strings.TrimRight(sendRequest(t, n, http.MethodGet, ""), ".")
	if oldest := n.fsm.Info().Oldest; got != "200 "+value || oldest < 1e9 {
		t.Errorf("%s with history from revision %d, want %s", got, oldest, value)
	}
}

func TestRecoveryKeepsTheEntriesThatContinueTheData(t *testing.T) {
	t.Parallel()
	whole := newLaggingNode(t, "")
	const entries = "raft/log/*.vlog"
	cases := []struct {
		name, file, text, want string
		kept                   uint64
	}{
		{"an applied chunk", entries, "chunked..", "fourth", 4},
		{"no log", "raft", "", "applied", 3},
		{"an applied entry", entries, "early..", "last", 7},
		{"a later entry", entries, "sixth..", "chunked", 5},
		{"no value log", entries, "", "applied", 3},
		{"the manifest", "raft/log/MANIFEST", "Bdgr", "last", 7},
		{"the votes", "raft/votes", "CurrentTerm", "last", 7},
		{"the label", "state/*/label", "127.0.0.1", "last", 7},
	}
	for _, c := range cases[:long.Size(2, len(cases))] {
		t.Run(c.name, func(t *testing.T) {
			l := whole.damaged(t, c.file, c.text)
			dir, kept := l.cfg.DataDir, l.base+c.kept
			loses := c.kept < 7 && c.file != "raft" // a missing log does not tell its end
			var out strings.Builder
			err := Inspect(&out, dir, Inspection{Keys: true})
			if (err != nil) != loses || !strings.Contains(out.String(), `key "k"`) {
				t.Errorf("inspect: %v\n%s", err, &out)
			}
			if _, index, err := LastEntry(dir, nil); err != nil || index != kept {
				t.Errorf("the last entry is %d, want %d: %v", index, kept, err)
			}
			var previewed, warned string
			failOn(t, errors.Join(l.recovery(&previewed).Preview(), l.recovery(&warned).Run(t.Context())))
			for _, text := range []string{out.String(), previewed, warned} {
				if !strings.Contains(text, fmt.Sprintf("keeps all writes up to entry %d:", kept)) ||
					strings.Contains(text, fmt.Sprintf("gives up the entries %d to %d", kept+1, l.base+7)) != loses {
					t.Errorf("the warning: %s", text)
				}
			}
			if c.text != "" && len(holding(t, onlyFile(t, dir, lostPrefix+"*"), "last..")) == 0 {
				t.Error("the log was not kept")
			}
			l.serves(t, c.want)
		})
	}
}

func TestInterruptedReplacementOfTheLogIsCompleted(t *testing.T) {
	long.Test(t)
	t.Parallel()
	whole := newLaggingNode(t, "")
	for done := 1; ; done++ {
		l := whole.damaged(t, "raft/log/*.vlog", "sixth..")
		first := l.recovery(new(string))
		n, fault, err := first.open(t.Context())
		failOn(t, err)
		steps, err := n.recoverySteps(t.Context(), first, fault)
		failOn(t, err)
		for _, step := range steps[:done] {
			failOn(t, step())
		}
		l.cfg.DataDir = filepath.Join(t.TempDir(), "killed")
		failOn(t, errors.Join(crash.Copy(first.Dir, l.cfg.DataDir), n.closeSurvivor()))
		if n, err := openSurvivor(t.Context(), l.cfg.DataDir, nil); err == nil { // the checks of a start
			failOn(t, n.closeSurvivor())
			l.serves(t, "chunked")
			return
		}
		var warned string
		failOn(t, l.recovery(&warned).Run(t.Context()))
		if !strings.Contains(warned, fmt.Sprintf("gives up the entries %d to %d", l.base+6, l.base+7)) {
			t.Errorf("the warning after %d steps: %s", done, warned)
		}
		l.serves(t, "chunked")
	}
}

func TestRecoveryReplacesNoLogThatMayBeReadable(t *testing.T) {
	long.Test(t)
	t.Parallel()
	l := newLaggingNode(t, keyFile(t, 1)).damaged(t, "raft/log/MANIFEST", "")
	dir := l.cfg.DataDir
	refused := func(r Recovery, want string) {
		t.Helper()
		err := r.Run(t.Context())
		aside, _ := filepath.Glob(filepath.Join(dir, lostPrefix+"*"))
		if !strings.Contains(fmt.Sprint(err), want) || isCorruption(err) || len(aside) > 0 {
			t.Fatalf("%v, want %q; set aside: %v", err, want, aside)
		}
	}
	for _, keys := range [][][]byte{nil, {bytes.Repeat([]byte{2}, 32)}} {
		refused(Recovery{Dir: dir, EncryptionKeys: keys, ReplaceLog: true}, "encryption_key_file")
		if err := Inspect(io.Discard, dir, Inspection{EncryptionKeys: keys}); err == nil || isCorruption(err) {
			t.Errorf("inspect: %v", err)
		}
	}
	log, volume := filepath.Join(dir, raftName), filepath.Join(t.TempDir(), "volume")
	failOn(t, errors.Join(os.Rename(log, volume+".unmounted"), os.Symlink(volume, log)))
	r := l.recovery(new(string))
	refused(r, "mount its volume")
	failOn(t, errors.Join(os.Rename(volume+".unmounted", volume), r.Run(t.Context())))
	l.serves(t, "last")
}

func TestSecondRecoveryRepeatsNoRevision(t *testing.T) {
	long.Test(t)
	t.Parallel()
	l := newLaggingNode(t, "")
	failOn(t, (Recovery{Dir: l.cfg.DataDir}).Run(t.Context()))
	n := openAlone(t, l.cfg)
	sendRequest(t, n, http.MethodPut, "lost")
	seen := n.fsm.Info().Revision
	l = l.damaged(t, raftName, "")
	stopNode(t, n)
	failOn(t, l.recovery(new(string)).Run(t.Context()))
	n = openAlone(t, l.cfg)
	defer stopNode(t, n)
	if got := n.fsm.Info().Oldest; got <= seen {
		t.Errorf("the cluster continues at revision %d, and a client has seen %d", got, seen)
	}
}
