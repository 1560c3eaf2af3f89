package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/raftstore"
)

// aloneConfig returns the default configuration of a node n1 that forms a cluster by itself.
func aloneConfig(t *testing.T) config.Config {
	t.Helper()
	loaded, err := config.Load(config.Sources{})
	if err != nil {
		t.Fatal(err)
	}
	cfg := loaded.Config
	cfg.ID, cfg.DataDir, cfg.BootstrapExpect = "n1", t.TempDir(), 1
	return cfg
}

func TestIsCorruption(t *testing.T) {
	t.Parallel()
	corrupt := func(cause error) error {
		return fmt.Errorf("open: %w", &kv.Error{Code: kv.CodeCorruption, Msg: "corrupt", Err: cause})
	}
	for _, c := range []struct {
		err  error
		want bool
	}{
		{nil, false},
		{errors.New("anything"), false},
		{dbdir.ErrNoSpace, false},
		{syscall.EIO, false},
		{corrupt(&fs.PathError{Op: "read", Path: "x", Err: syscall.EIO}), false},
		{corrupt(syscall.ENOSPC), false},
		{corrupt(kv.ErrUnknownVersion), false},
		{corrupt(&fs.PathError{Op: "stat", Path: "x", Err: syscall.ENOENT}), true},
		{corrupt(errors.New("checksum mismatch")), true},
		{lost("the log is empty"), true},
		{fmt.Errorf("open: %w", raftstore.ErrHole), true},
		{fmt.Errorf("open: %w", raftstore.ErrCorrupt), true},
		{fmt.Errorf("open: %w", engine.ErrCorrupt), true},
		{fmt.Errorf("open: %w", fsm.ErrLostData), true},
	} {
		if got := isCorruption(c.err); got != c.want {
			t.Errorf("%v: corruption %v, want %v", c.err, got, c.want)
		}
	}
}

// knownPort lets a test send requests to a node while it starts: l is its http-addr.
type knownPort struct {
	*tcpNetwork
	http string
	l    net.Listener
}

func (k knownPort) Listen(bind string) (net.Listener, error) {
	if bind == k.http {
		return k.l, nil
	}
	return k.tcpNetwork.Listen(bind)
}

// Without responses to its probes, an orchestrator would kill a node that needs minutes to start, and do so at every start.
func TestProbesAreServedWhileDataIsVerified(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	cfg := aloneConfig(t)
	cfg.RaftAddr, cfg.RaftAdvertise = "127.0.0.1:0", ""
	f := openTestDir(t, cfg.DataDir)
	_, err = f.identify("n1")
	if err := errors.Join(err, files.Replace(f.path(verifyName), []byte("a block is bad\n")), f.close()); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		n, err := Open(ctx, cfg, Options{
			Logger: slog.New(slog.DiscardHandler), Network: knownPort{&tcpNetwork{}, cfg.HTTPAddr, l},
			Timing: cluster.Timing{JoinMin: time.Hour}, // the pause before it reads the disk again
		})
		if err == nil {
			err = errors.Join(errors.New("the node started"), n.Shutdown(context.Background()))
		}
		ended <- err
	}()
	for path, want := range map[string]string{"/livez": "ok", "/readyz?verbose": "the last run found corruption: a block is bad"} {
		client := http.Client{Timeout: 10 * time.Second}
		resp, err := client.Get("http://" + l.Addr().String() + path)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(resp.Body)
		_ = resp.Body.Close() // the body was read to its end
		if err != nil || !strings.Contains(string(body), want) {
			t.Errorf("%s: %d %s, %v; want %q", path, resp.StatusCode, body, err, want)
		}
	}
	cancel()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Errorf("the start ended with %v", err)
	}
}

// A new server must not start on the log that an old server has left.
func TestVotesOfAnotherServerAreNotUsed(t *testing.T) {
	t.Parallel()
	cfg := aloneConfig(t)
	cfg.HTTPAddr, cfg.RaftAddr, cfg.GossipAddr = "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0"
	cfg.HTTPAdvertise, cfg.RaftAdvertise, cfg.GossipAdvertise = "", "", ""
	open := func(ctx context.Context) error {
		n, err := Open(ctx, cfg, Options{Logger: slog.New(slog.DiscardHandler), Timing: cluster.Timing{JoinMin: time.Hour}})
		if err != nil {
			return err
		}
		return n.Shutdown(context.Background())
	}
	for range 2 {
		if err := open(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	f := openTestDir(t, cfg.DataDir)
	_, err := f.writeIdentity(newIdentity("n1", ""))
	if err := errors.Join(err, f.close()); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if err := open(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("the start ended with %v, but must wait until ctx ends", err)
	}
}

// A node fails as after an error of Apply that reports corruption. The next start must find the data intact and continue
// with it.
func TestFatalErrorLeavesTheDiskAlone(t *testing.T) {
	t.Parallel()
	cfg := aloneConfig(t)
	cfg.DataDir = filepath.Join(cfg.DataDir, "data")
	cfg.HTTPAddr, cfg.RaftAddr, cfg.GossipAddr = "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0"
	cfg.HTTPAdvertise, cfg.RaftAdvertise, cfg.GossipAdvertise = "", "", ""
	open := func() (*Node, *error) {
		t.Helper()
		var exited error
		n, err := Open(t.Context(), cfg, Options{Logger: slog.New(slog.DiscardHandler), HeartbeatTimeout: 100 * time.Millisecond,
			Exit: func(err error) { exited = err }})
		if err != nil {
			t.Fatal(err)
		}
		return n, &exited
	}
	sameFiles := func(more ...string) {
		t.Helper()
		entries, err := os.ReadDir(cfg.DataDir)
		if err != nil {
			t.Fatal(err)
		}
		var names []string
		for _, e := range entries {
			names = append(names, e.Name())
		}
		want := append(more, lockName, runningName, clusterName, homeName, identityName, raftName, stateName)
		if slices.Sort(want); !slices.Equal(names, want) {
			t.Errorf("the data directory holds %v, want %v", names, want)
		}
	}

	n, exited := open()
	id := n.ServerID()
	n.fatal(fmt.Errorf("apply entry 7: %w", fsm.ErrLostData))
	if *exited == nil || !errors.Is(n.Err(), fsm.ErrLostData) {
		t.Fatalf("the process was not told to end: %v, %v", *exited, n.Err())
	}
	if err := n.Shutdown(t.Context()); err != nil {
		t.Fatal(err)
	}
	sameFiles(verifyName)
	n, _ = open()
	if n.ServerID() != id {
		t.Errorf("the node is server %s, was %s", n.ServerID(), id)
	}
	n.fatal(errors.New("stop without an orderly end"))
	if err := n.Shutdown(t.Context()); err != nil {
		t.Fatal(err)
	}
	sameFiles()
}
