package engine

import (
	"bufio"
	"bytes"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strconv"
	"testing"
	"time"

	badger "github.com/dgraph-io/badger/v2"

	"github.com/settkv/sett/test/crash"
	"github.com/settkv/sett/test/long"
)

// Crash tests kill real child processes. A child is the test binary itself; these environment variables give it a
// role and a directory.
const (
	childRole = "ENGINE_TEST_ROLE"
	childDir  = "ENGINE_TEST_DIR"
)

func TestMain(m *testing.M) {
	if role := os.Getenv(childRole); role != "" {
		if err := playChild(role, os.Getenv(childDir)); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	if !long.Enabled() {
		flag.Set("rapid.checks", "10") //nolint:errcheck // the command line, which is parsed later, overrides it
	}
	os.Exit(m.Run())
}

// smallTables makes memtables so small that tests can fill them, and commit in parts, at little cost. Validate allows
// no user such small ones.
func smallTables(o badger.Options) badger.Options {
	return o.WithMaxTableSize(2 << 20).WithValueThreshold(MaxValueBytes + checksumBytes + 1)
}

func small(c *Config) { c.tune = smallTables }

const crashKeys = 100 // entries of each commit of the crash writer

// crashEntries returns the entries of commit n in the roles "write" and "full".
func crashEntries(n int) []entry {
	entries := make([]entry, crashKeys)
	for i := range entries {
		entries[i] = put(fmt.Sprintf("d%08d-%02d", n, i), fmt.Sprintf("%0100d", n))
	}
	return entries
}

// bigEntries returns the entries of commit n in the role "parts". The commit takes several transactions, and sets or
// deletes all keys.
func bigEntries(n int) []entry {
	var entries []entry
	for i := range 300 {
		switch key := fmt.Sprintf("p%03d", i); (i + n) % 3 {
		case 0:
			entries = append(entries, del(key))
		case 1:
			entries = append(entries, put(key, fmt.Sprintf("%010000d", n)))
		default:
			entries = append(entries, put(key, fmt.Sprint(n)))
		}
	}
	return entries
}

// playChild runs the role of a child process. It does not return in roles that end with a kill.
func playChild(role, dir string) error {
	cfg := Config{Dir: dir, OnFatal: func(err error) { fmt.Fprintln(os.Stderr, err); os.Exit(3) }}
	switch role {
	case "write":
		// Without compactions the crash leaves full memtables. The replay of the next start then fills its own
		// memtable, which is the case that the recovery open is for.
		cfg.tune = func(o badger.Options) badger.Options {
			return smallTables(o).WithNumCompactors(0).WithNumLevelZeroTables(1).WithNumLevelZeroTablesStall(2)
		}
	case "open", "parts", "replayable":
		cfg.tune = smallTables
	case "full":
		cfg.OnFatal = func(error) { fmt.Println(fatalReported) }
	}
	if role == "open" {
		fmt.Println(0) // the test may kill the child during Open
	}
	e, err := Open(cfg)
	if err != nil {
		return err
	}
	switch role {
	case "write":
		return commitForEver(e, crashEntries)
	case "parts":
		return commitForEver(e, bigEntries)
	case "replayable":
		return commitReplayablyForEver(e)
	case "full":
		return writeUntilFull(e)
	}
	select {}
}

// commitForEver makes numbered commits. The state of each is its number, which is printed after the commit.
func commitForEver(e *Engine, entries func(n int) []entry) error {
	n := number(e.State())
	for {
		n++
		if err := tryCommit(e, n, entries(n)); err != nil {
			return err
		}
		fmt.Println(n)
	}
}

func tryCommit(e *Engine, n int, entries []entry) error {
	w, err := e.Begin()
	if err != nil {
		return err
	}
	write(w, entries...)
	return w.Commit([]byte(strconv.Itoa(n)))
}

// number returns the number in the state of a numbered commit, or 0 before the first.
func number(state []byte) int {
	n, _ := strconv.Atoi(string(state))
	return n
}

// child starts a child process and returns a channel of the numbers it prints.
func child(t *testing.T, role, dir string) (*exec.Cmd, <-chan int) {
	t.Helper()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), childRole+"="+role, childDir+"="+dir)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	t.Cleanup(func() {
		cmd.Process.Kill() //nolint:errcheck // usually dead
		cmd.Wait()         //nolint:errcheck // killed
		if stderr.Len() > 0 {
			t.Errorf("%s: %s", role, stderr.Bytes())
		}
	})
	acks := make(chan int, 1<<16)
	go func() {
		defer close(acks)
		for sc := bufio.NewScanner(out); sc.Scan(); {
			n, err := strconv.Atoi(sc.Text())
			if err != nil {
				return
			}
			acks <- n
		}
	}()
	return cmd, acks
}

// kill kills the child once it has printed n and delay has passed since, and returns the last number it printed.
func kill(t *testing.T, cmd *exec.Cmd, acks <-chan int, n int, delay time.Duration) (last int) {
	t.Helper()
	for last = range acks {
		if last >= n {
			break
		}
	}
	<-time.After(delay)
	return killNow(t, cmd, acks, last)
}

// killQuiet kills the child once it has printed nothing for the given time, and returns the last number it printed.
func killQuiet(t *testing.T, cmd *exec.Cmd, acks <-chan int, quiet time.Duration) (last int) {
	t.Helper()
	last = <-acks
	for timer := time.NewTimer(quiet); ; timer.Reset(quiet) {
		select {
		case last = <-acks:
		case <-timer.C:
			return killNow(t, cmd, acks, last)
		}
	}
}

func killNow(t *testing.T, cmd *exec.Cmd, acks <-chan int, last int) int {
	t.Helper()
	must(t, cmd.Process.Kill())
	for n := range acks {
		last = n
	}
	return last
}

func copyDir(t *testing.T, from string) string {
	t.Helper()
	to := freshDir(t)
	must(t, crash.Copy(from, to))
	return to
}

// missing returns the commits of crashEntries that are incomplete.
func missing(t *testing.T, dir string, last int) []string {
	t.Helper()
	e := open(t, dir, small)
	defer e.Close()
	var bad []string
	if n := number(e.State()); n < last {
		bad = append(bad, fmt.Sprintf("the newest is %d", n))
	}
	r := read(t, e)
	defer r.Close()
	for n := range number(e.State()) {
		prefix := fmt.Sprintf("d%08d-", n+1)
		if keys := scan(t, r, ScanOptions{Start: []byte(prefix), End: []byte(prefix + "a"), KeysOnly: true}); len(keys) != crashKeys {
			bad = append(bad, fmt.Sprintf("commit %d has %d of %d keys", n+1, len(keys), crashKeys))
		}
	}
	return bad
}

// TestEngineTwoCrashesInARow kills a process under load, and then the next one right after its start. No acknowledged
// commit may be lost. Without the recovery open, a commit in the middle of history loses keys.
func TestEngineTwoCrashesInARow(t *testing.T) {
	long.Test(t)
	for trial := range 2 {
		dir := freshDir(t)
		// The writer stops when level 0 is full.
		cmd, acks := child(t, "write", dir)
		last := killQuiet(t, cmd, acks, 700*time.Millisecond)
		if last < 300 {
			t.Fatalf("only %d commits written: no full memtable left to replay", last)
		}
		if bad := missing(t, copyDir(t, dir), last); len(bad) > 0 {
			t.Fatalf("trial %d: after one crash at %d: %q", trial, last, bad)
		}
		cmd, acks = child(t, "open", dir)
		kill(t, cmd, acks, 0, 400*time.Millisecond)
		if bad := missing(t, dir, last); len(bad) > 0 {
			t.Fatalf("trial %d: after two crashes, the first at %d: %q", trial, last, bad)
		}
	}
}

// checkBig checks that e contains exactly the state after commit n of bigEntries.
func checkBig(t *testing.T, e *Engine, n int) {
	t.Helper()
	r := read(t, e)
	defer r.Close()
	if got := number(r.State()); got != n {
		t.Fatalf("at commit %d, want %d", got, n)
	}
	m := model{}
	if n > 0 {
		m.apply(bigEntries(n)...)
	}
	if got, want := scan(t, r, ScanOptions{}), m.scan(ScanOptions{}); !reflect.DeepEqual(got, want) {
		t.Fatalf("commit %d differs: %d keys, want %d", n, len(got), len(want))
	}
}

// copies returns a change of the configuration that copies the directory after each transaction. A copy is what a crash
// at that moment leaves.
func copies(t *testing.T, dir string, out *[]string) func(*Config) {
	return func(c *Config) {
		c.tune = func(o badger.Options) badger.Options {
			return smallTables(o).WithNumCompactors(0) // compactions would remove tables during the copy
		}
		c.commitFault = func(uint64) error {
			*out = append(*out, copyDir(t, dir))
			return nil
		}
	}
}

// TestCrashAtEachStepOfABigCommit simulates a crash after each transaction of a commit in parts, and after each
// transaction of the rollback that follows. The next start must restore the previous commit and accept new ones.
func TestCrashAtEachStepOfABigCommit(t *testing.T) {
	for _, before := range long.Size([]int{0}, []int{0, 3}) {
		dir := freshDir(t)
		e := open(t, dir, small)
		for n := range before {
			must(t, tryCommit(e, n+1, bigEntries(n+1)))
		}
		must(t, e.Close())
		var crashed []string
		e = open(t, dir, copies(t, dir, &crashed))
		must(t, tryCommit(e, before+1, bigEntries(before+1)))
		if len(crashed) < 3 {
			t.Fatalf("the commit took only %d transactions", len(crashed))
		}
		rollbacks := 0
		for i, dir := range crashed {
			at := before
			if i == len(crashed)-1 {
				at++
			}
			var again []string
			e := open(t, dir, copies(t, dir, &again))
			checkBig(t, e, at)
			rollbacks += len(again)
			for _, dir := range append(again, dir) {
				e := e
				if dir != e.cfg.Dir {
					e = open(t, dir, small)
					checkBig(t, e, at)
				}
				// Remains of the parts would become visible with the next commit.
				must(t, tryCommit(e, at, nil))
				checkBig(t, e, at)
				must(t, tryCommit(e, at+1, bigEntries(at+1)))
				checkBig(t, e, at+1)
				must(t, e.Close())
				e = open(t, dir, small)
				checkBig(t, e, at+1)
				must(t, e.Close())
			}
		}
		if before > 0 && rollbacks < 2*(len(crashed)-1) {
			t.Errorf("%d transactions rolled %d crashes back: too few to crash among them", rollbacks, len(crashed)-1)
		}
	}
}

// TestCrashesAmongBigCommits repeatedly kills a writer of big commits, and the start that follows, at random moments.
// Between some of the kills it cuts off the end of the log, as a power cut can.
func TestCrashesAmongBigCommits(t *testing.T) {
	long.Test(t)
	seed := long.Seed(t)
	t.Logf("seed %d", seed)
	rnd := rand.New(rand.NewPCG(seed, 1))
	moment := func(most time.Duration) time.Duration { return time.Duration(rnd.Int64N(int64(most))) }
	dir := freshDir(t)
	last := 0
	for range 8 {
		cmd, acks := child(t, "parts", dir)
		last = kill(t, cmd, acks, last+1+rnd.IntN(3), moment(20*time.Millisecond))
		torn := copyDir(t, dir)
		tearLog(t, torn, rnd.IntN(1<<20))
		reopened := open(t, torn, small)
		checkBig(t, reopened, number(reopened.State()))
		must(t, reopened.Close())
		cmd, acks = child(t, "open", dir)
		kill(t, cmd, acks, 0, moment(100*time.Millisecond))
		e := open(t, dir, small)
		if n := number(e.State()); n < last {
			t.Fatalf("commit %d was acknowledged, the newest is %d", last, n)
		}
		last = number(e.State())
		checkBig(t, e, last)
		// Remains of parts would become visible with the next commit.
		must(t, tryCommit(e, last, nil))
		checkBig(t, e, last)
		must(t, e.Close())
	}
}

// tearLog truncates the newest log file by n bytes, as a power cut can.
func tearLog(t *testing.T, dir string, n int) {
	t.Helper()
	logs, err := filepath.Glob(filepath.Join(dir, "*.vlog"))
	must(t, err)
	name := logs[len(logs)-1]
	info, err := os.Stat(name)
	must(t, err)
	must(t, os.Truncate(name, max(info.Size()-int64(n), 0)))
}
