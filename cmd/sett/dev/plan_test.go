package dev

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"github.com/settkv/sett/kv"
)

// sett dev rejects a directory with other files, and a directory in which another sett dev runs.
func TestLockDir(t *testing.T) {
	dir := t.TempDir()
	lock, err := lockDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := lockDir(dir); err == nil || errors.Is(err, kv.ErrInvalidArgument) {
		t.Errorf("a directory in use: %v", err)
	}
	if err := lock.Close(); err != nil {
		t.Fatal(err)
	}
	if lock, err = lockDir(dir); err != nil {
		t.Fatalf("a directory of an earlier run: %v", err)
	}
	if err := lock.Close(); err != nil {
		t.Fatal(err)
	}
	copied := t.TempDir()
	if err := os.WriteFile(filepath.Join(copied, planName), []byte("{}"), 0o600); err != nil {
		t.Fatal(err)
	}
	if lock, err = lockDir(copied); err != nil {
		t.Errorf("a plan without a lock file: %v", err)
	} else if err := lock.Close(); err != nil {
		t.Fatal(err)
	}
	foreign := t.TempDir()
	if err := os.WriteFile(filepath.Join(foreign, "file"), []byte("hi"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := lockDir(foreign); !errors.Is(err, kv.ErrInvalidArgument) {
		t.Errorf("a directory of something else: %v", err)
	}
	if entries, err := os.ReadDir(foreign); err != nil || len(entries) != 1 {
		t.Errorf("it was changed: %v, %v", entries, err)
	}
}

// The kernel could give an ephemeral port to another socket before the node listens on it.
func TestPlanAvoidsEphemeralPorts(t *testing.T) {
	plan, err := makePlan(t.TempDir(), Options{Nodes: 3})
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range plan.Nodes {
		for _, addr := range []string{n.HTTP, n.Raft, n.Gossip} {
			if port := netip.MustParseAddrPort(addr).Port(); port == 0 || port >= 32768 {
				t.Errorf("%s has the address %s", n.ID, addr)
			}
		}
	}
}

func TestNodeRunsWithoutAnEtcdPortThatIsInUse(t *testing.T) {
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	plan, err := makePlan(t.TempDir(), Options{Nodes: 1, EtcdBase: int(netip.MustParseAddrPort(l.Addr().String()).Port())})
	if err != nil || plan.Nodes[0].etcd != "" {
		t.Errorf("%+v, %v", plan, err)
	}
}

// The nodes of a plan listen only a moment later.
func TestPlansOfTheSameMomentShareNoPort(t *testing.T) {
	chosen := map[string]bool{}
	for range 15 {
		plan, err := makePlan(t.TempDir(), Options{Nodes: MaxNodes})
		t.Cleanup(plan.reserved.close)
		if err != nil {
			t.Fatal(err)
		}
		for _, n := range plan.Nodes {
			for _, addr := range []string{n.HTTP, n.etcd, n.Raft, n.Gossip} {
				if chosen[addr] {
					t.Fatalf("two plans have the address %s", addr)
				}
				chosen[addr] = true
			}
		}
	}
}
