//go:build unix

package main

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/procs"
)

// Two of three listed members form a cluster. The third is removed before it starts. The second moves, and is removed too.
func TestStandInMembersFromAMajorityToOne(t *testing.T) {
	long.Test(t)
	t.Parallel()
	dir, clients, peers := t.TempDir(), freeURLs(t, "http", 2), freeURLs(t, "http", 4)
	line := func(i int, peer string) string {
		return fmt.Sprintf("--name n%d --data-dir %s/%[1]d --listen-client-urls %[3]s --advertise-client-urls %[3]s --listen-peer-urls %s "+
			"--initial-advertise-peer-urls %[4]s --strict-reconfig-check=false --initial-cluster n0=%s,n1=%s,n2=%s",
			i, dir, clients[i], peer, peers[0], peers[1], peers[2])
	}
	call := func(method, request string) string {
		t.Helper()
		status, body := httpDo(t, "POST", clients[0]+"/v3/cluster/member/"+method, request)
		if status != 200 {
			t.Fatalf("%s: %d %s", method, status, body)
		}
		return body
	}
	awaitMember := func(text string) {
		t.Helper()
		for deadline := time.Now().Add(time.Minute); ; wait.For(t.Context(), 50*time.Millisecond) {
			r := runNoted(t, "", nil, "members", "--endpoints", clients[0])
			if strings.Contains(r.out, text) {
				return
			}
			if time.Now().After(deadline) {
				t.Fatalf("the members lack %s: %+v", text, r)
			}
		}
	}
	ready0, stop0 := startStandIn(t, line(0, peers[0]))
	ready1, stop1 := startStandIn(t, line(1, peers[1]))
	ready0()
	ready1()
	awaitMember("unstarted")
	if r := sett(t, "", nil, "remove", "n2", "--endpoints", clients[0]); r.code != 0 || strings.Contains(call("list", `{"linearizable": true}`), peers[2]) {
		t.Errorf("the removal of the unstarted member: %+v", r)
	}

	found := regexp.MustCompile(`"ID":\s*"(\d+)",\s*"name":\s*"n1"`).FindStringSubmatch(call("list", ""))
	if found == nil {
		t.Fatalf("the list lacks n1: %s", call("list", ""))
	}
	if body := call("update", fmt.Sprintf(`{"ID": %s, "peerURLs": [%q]}`, found[1], peers[3])); !strings.Contains(body, peers[3]) || strings.Contains(body, peers[1]) {
		t.Errorf("the update: %s", body)
	}
	stop1()
	moved := procs.Spawn(t, program(t, append([]string{"etcd"}, strings.Fields(line(1, peers[3]))...)...))
	defer time.AfterFunc(2*time.Minute, moved.Kill).Stop()
	awaitMember(strings.TrimPrefix(peers[3], "http://"))
	sett(t, "", nil, "put", "k", "v", "--endpoints", clients[0], "--timeout", "1m")
	awaitPrinted(t, moved, "established TCP streaming connection with remote peer")
	call("remove", `{"ID": `+found[1]+`}`)
	if err := moved.Wait(); err != nil || !strings.Contains(moved.Output(), "permanently removed") {
		t.Errorf("the removed member: %v\n%s", err, moved.Output())
	}
	stop0()
}
