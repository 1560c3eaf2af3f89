package main

import (
	"bufio"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/nocloud"
	"github.com/settkv/sett/test/procs"
)

// beSett in the environment makes this test binary run as sett, and so do its child processes. The
// tests need no second build.
const beSett = "TEST_BE_SETT"

func TestMain(m *testing.M) {
	if os.Getenv(beSett) != "" {
		main()
	}
	long.Parallel(8)
	nocloud.Isolate()
	os.Exit(m.Run())
}

// program returns a command that runs sett.
func program(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := procs.Command(self, args...)
	cmd.Env = append(cmd.Env, beSett+"=1", "XDG_CONFIG_HOME="+t.TempDir()) // hides the user's contexts
	return cmd
}

// devRun is a running `sett dev`, or another command that takes a while.
type devRun struct {
	t     *testing.T
	cmd   *exec.Cmd
	lines chan string // its output; closed at the end
	all   []string
}

func startDev(t *testing.T, tmp string, args ...string) *devRun {
	t.Helper()
	cmd := program(t, append([]string{"dev"}, args...)...)
	cmd.Env = append(cmd.Env, "TMPDIR="+tmp, "SETT_NO_SUCH_SETTING=not for the nodes")
	return follow(t, cmd)
}

// follow starts a command and collects its output.
func follow(t *testing.T, cmd *exec.Cmd) *devRun {
	t.Helper()
	d := &devRun{t: t, cmd: cmd, lines: make(chan string, 1000)}
	pipe, err := d.cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	d.cmd.Stderr = d.cmd.Stdout
	if err := d.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = d.cmd.Process.Kill() })
	go func() {
		defer close(d.lines)
		for s := bufio.NewScanner(pipe); s.Scan(); {
			d.lines <- s.Text()
		}
	}()
	return d
}

// until reads the output up to a line that matches, and returns the groups of the match.
func (d *devRun) until(pattern string) []string {
	d.t.Helper()
	re := regexp.MustCompile(pattern)
	limit := time.NewTimer(25 * time.Second)
	defer limit.Stop()
	for {
		select {
		case line, ok := <-d.lines:
			if !ok {
				d.t.Fatalf("sett dev ended without %q:\n%s", pattern, strings.Join(d.all, "\n"))
			}
			d.all = append(d.all, line)
			if m := re.FindStringSubmatch(line); m != nil {
				return m
			}
		case <-limit.C:
			d.t.Fatalf("no %q in time:\n%s", pattern, strings.Join(d.all, "\n"))
		}
	}
}

func TestDevStopsCommandsAtTheCurrentContext(t *testing.T) {
	long.Test(t)
	t.Parallel()
	set := program(t, "context", "set", "production", "--endpoints", newFake(t).URL, "--use")
	if out, err := set.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	dev := program(t, "dev", "--nodes", "1", "--http-base", "0", "--data-dir", t.TempDir())
	dev.Env = set.Env
	d := follow(t, dev)
	d.endpoints(1)
	put := program(t, "put", "k", "v")
	put.Env = set.Env
	if out, err := put.CombinedOutput(); err == nil || !strings.Contains(string(out), "sett dev runs") {
		t.Errorf("%v: %s", err, out)
	}
	if err := d.end(); err != nil {
		t.Error(err)
	}
}

// processes reads the process id of each node from the output.
func (d *devRun) processes(nodes int) []int {
	d.t.Helper()
	var pids []int
	for range nodes {
		m := d.until(`node\d  starting as process (\d+), log in `)
		pid, err := strconv.Atoi(m[1])
		if err != nil {
			d.t.Fatal(err)
		}
		pids = append(pids, pid)
	}
	return pids
}

// endpoints waits until the cluster accepts writes, and returns its endpoints.
func (d *devRun) endpoints(nodes int) []string {
	d.t.Helper()
	d.until(`^Leader is node\d. The cluster takes reads and writes`)
	var urls []string
	for range nodes {
		urls = append(urls, d.until(`^  node\d  (http://\S+)`)[1])
	}
	d.until(`^Clients of etcd connect to 127.0.0.1:\d+`)
	d.until("Ctrl-C stops all of it")
	return urls
}

// end stops sett dev as Ctrl-C does and waits for it.
func (d *devRun) end() error {
	d.t.Helper()
	if err := d.cmd.Process.Signal(syscall.SIGINT); err != nil {
		d.t.Fatal(err)
	}
	for line := range d.lines {
		d.all = append(d.all, line)
	}
	return d.cmd.Wait()
}

func signalProcess(pid int, s syscall.Signal) error {
	p, err := os.FindProcess(pid)
	if err != nil {
		return err
	}
	defer p.Release()
	return p.Signal(s)
}

func alive(pid int) bool { return !errors.Is(signalProcess(pid, 0), os.ErrProcessDone) }

// httpDo sends one request. The idempotency key lets a node send a write again if its leader dies before the response.
func httpDo(t *testing.T, method, url, body string) (int, string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	if method != http.MethodGet {
		req.Header.Set("Idempotency-Key", rand.Text())
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	data, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(data)
}

// sett dev starts three nodes that accept reads and writes. Ctrl-C leaves no process and no
// temporary file. With --data-dir the next start brings the cluster back.
func TestDev(t *testing.T) {
	t.Parallel()
	t.Run("temporary", func(t *testing.T) {
		t.Parallel()
		tmp := t.TempDir()
		d := startDev(t, tmp, "--http-base", "0")
		pids := d.processes(3)
		urls := d.endpoints(3)
		for i, url := range urls {
			if status, body := httpDo(t, http.MethodPut, fmt.Sprintf("%s/v1/kv/key%d", url, i), "value"); status != http.StatusCreated {
				t.Errorf("PUT on %s: %d %s", url, status, body)
			}
		}
		for _, url := range urls {
			for i := range urls {
				if status, body := httpDo(t, http.MethodGet, fmt.Sprintf("%s/v1/kv/key%d", url, i), ""); status != http.StatusOK || body != "value" {
					t.Errorf("GET key%d on %s: %d %s", i, url, status, body)
				}
			}
		}
		out, err := program(t, "status", "--output", "raw", "--endpoints", urls[0]).Output()
		if lines := strings.Split(strings.TrimSpace(string(out)), "\n"); err != nil || len(lines) != 3 {
			t.Errorf("status: %v\n%s", err, out)
		}

		// sett dev reports a node that dies, and the other two continue.
		if err := signalProcess(pids[2], syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
		d.until(`^node3 stopped \(signal: killed, log in .*2 of 3 nodes left`)
		if status, body := httpDo(t, http.MethodPut, urls[0]+"/v1/kv/key0?timeout=20s", "again"); status != http.StatusNoContent {
			t.Errorf("PUT with two nodes: %d %s", status, body)
		}

		if err := d.end(); err != nil {
			t.Errorf("end: %v\n%s", err, strings.Join(d.all, "\n"))
		}
		for _, pid := range pids {
			if alive(pid) {
				t.Errorf("process %d is left", pid)
			}
		}
		if left, err := os.ReadDir(tmp); err != nil || len(left) > 0 {
			t.Errorf("files are left: %v %v", left, err)
		}
	})

	t.Run("data directory", func(t *testing.T) {
		t.Parallel()
		dir := filepath.Join(t.TempDir(), "data")
		for round := range 2 {
			d := startDev(t, t.TempDir(), "--nodes", "1", "--http-base", "0", "--data-dir", dir)
			d.processes(1)
			url := d.endpoints(1)[0] + "/v1/kv/kept"
			if round == 0 {
				httpDo(t, http.MethodPut, url, "kept")
			} else if status, body := httpDo(t, http.MethodGet, url, ""); status != http.StatusOK || body != "kept" {
				t.Errorf("after a restart: %d %s", status, body)
			}
			if err := d.end(); err != nil {
				t.Errorf("end: %v\n%s", err, strings.Join(d.all, "\n"))
			}
		}
		out, err := program(t, "dev", "--nodes", "2", "--data-dir", dir).CombinedOutput()
		if err == nil || !strings.Contains(string(out), "holds a cluster of 1 node:") {
			t.Errorf("another number of nodes: %v %s", err, out)
		}
	})

	t.Run("killed", func(t *testing.T) {
		t.Parallel()
		if runtime.GOOS != "linux" {
			t.Log("only Linux lets children die with their parent")
			return
		}
		d := startDev(t, t.TempDir(), "--nodes", "2", "--http-base", "0")
		pids := d.processes(2)
		if err := d.cmd.Process.Kill(); err != nil {
			t.Fatal(err)
		}
		_ = d.cmd.Wait()
		tick, limit := time.NewTicker(20*time.Millisecond), time.NewTimer(10*time.Second)
		defer tick.Stop()
		defer limit.Stop()
		for alive(pids[0]) || alive(pids[1]) {
			select {
			case <-tick.C:
			case <-limit.C:
				t.Fatal("the nodes outlive sett dev")
			}
		}
	})

	t.Run("output that nobody reads", func(t *testing.T) {
		t.Parallel()
		tmp := t.TempDir()
		cmd := program(t, "dev", "--nodes", "1", "--http-base", "0")
		cmd.Env = append(cmd.Env, "TMPDIR="+tmp)
		pipe, err := cmd.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = cmd.Process.Kill() })
		for s := bufio.NewScanner(pipe); s.Scan() && !strings.Contains(s.Text(), "starting as process"); {
		}
		_ = pipe.Close()
		if err := cmd.Process.Signal(syscall.SIGINT); err != nil {
			t.Fatal(err)
		}
		if err := cmd.Wait(); err != nil {
			t.Errorf("end: %v", err)
		}
		if left, err := os.ReadDir(tmp); err != nil || len(left) > 0 {
			t.Errorf("files are left: %v %v", left, err)
		}
	})

	t.Run("busy port", func(t *testing.T) {
		t.Parallel()
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		port := strconv.Itoa(l.Addr().(*net.TCPAddr).Port)
		out, err := program(t, "dev", "--nodes", "1", "--http-base", port).CombinedOutput()
		var exit *exec.ExitError
		if !errors.As(err, &exit) || exit.ExitCode() != exitOther || !strings.HasSuffix(string(out), "port "+port+" is needed for the HTTP API of node1 and is in use: choose other ports with --http-base\n") {
			t.Errorf("%v: %s", err, out)
		}
	})
}

// serve prints one line with the reason why it can't start.
func TestServeReportsWhyItCannotStart(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	args := []string{"serve", "--data-dir", dir, "--http-addr", "127.0.0.1:0", "--raft-addr", "127.0.0.1:0", "--gossip-addr", "127.0.0.1:0", "--bootstrap-expect", "1", "--log-format", "json"}
	first := program(t, append(args, "--id", "a")...)
	pipe, err := first.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := first.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = first.Process.Kill() }()
	if !bufio.NewScanner(pipe).Scan() { // the node has locked its directory before the first line of log
		t.Fatal("the first node logs nothing")
	}
	go func() { _, _ = io.Copy(io.Discard, pipe) }()

	refused := func(what, id, want string) {
		t.Helper()
		out, err := program(t, append(args, "--id", id)...).CombinedOutput()
		lines := strings.Split(strings.TrimSpace(string(out)), "\n")
		var exit *exec.ExitError
		if last := lines[len(lines)-1]; !errors.As(err, &exit) || exit.ExitCode() != exitOther || !strings.HasPrefix(last, "sett: ") || !strings.Contains(last, want) {
			t.Errorf("%s: %v: %s", what, err, out)
		}
	}
	refused("a locked directory", "a", dir)
	if err := first.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := first.Wait(); err != nil {
		t.Errorf("SIGTERM: %v", err)
	}
	refused("another id", "b", `"a"`)
}
