//go:build linux

package soak

import (
	"context"
	"fmt"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
)

// partition drops the packets between a node and the other nodes. Clients still reach all nodes, so that a deposed leader
// gets the chance to serve old data.
func (r *run) partition(_ context.Context, t target) (ending, error) {
	n := t.nodes[0]
	r.partitions++
	id := r.partitions
	var marks strings.Builder
	for _, other := range r.everyNode() {
		if other == n {
			continue
		}
		for _, way := range [][2]*node{{n, other}, {other, n}} {
			from, to := way[0], way[1]
			fmt.Fprintf(&marks, "meta skgid %d th dport { %d, %d } meta mark set %d\n", from.group, to.peerPorts[0], to.peerPorts[1], id)
		}
	}
	if err := dropMarked(id, marks.String()); err != nil {
		return nil, err
	}
	return func(context.Context) (string, error) {
		packets, err := stopDropping(id)
		return counted(packets, "packets dropped"), err
	}, nil
}

// dropMarked drops the packets that the rules mark with id. It drops them on arrival, because the kernel would tell the sender
// about an earlier drop.
func dropMarked(id int, rules string) error {
	_, err := nft(fmt.Sprintf(`table ip cut%d {
		chain sent { type filter hook output priority 0; %s }
		chain received { type filter hook input priority 0; meta mark %[1]d counter drop; }
	}`, id, rules))
	return err
}

var packetCounter = regexp.MustCompile(`counter packets (\d+)`)

// stopDropping undoes dropMarked and returns the number of dropped packets.
func stopDropping(id int) (int, error) {
	rules, err := nft(fmt.Sprintf("list table ip cut%d", id))
	if err != nil {
		return 0, err
	}
	if _, err := nft(fmt.Sprintf("delete table ip cut%d", id)); err != nil {
		return 0, err
	}
	match := packetCounter.FindStringSubmatch(rules)
	if match == nil {
		return 0, fmt.Errorf("nft shows no counter in %q", rules)
	}
	return strconv.Atoi(match[1])
}

// tryFirewall returns the reason why partitions are impossible, or nil. Call it only in the run's own network namespace.
func tryFirewall() error {
	if err := dropMarked(1, "meta skgid 60000 th dport 1 meta mark set 1\n"); err != nil {
		return err
	}
	_, err := stopDropping(1)
	return err
}

func nft(script string) (string, error) {
	cmd := exec.Command("nft", "--file", "-")
	cmd.Stdin = strings.NewReader(script + "\n")
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("nft: %w: %s", err, out)
	}
	return string(out), nil
}
