package testcluster

import (
	"fmt"
	"regexp"
	"testing"
	"time"

	"github.com/settkv/sett/internal/testing/long"
)

var verified = regexp.MustCompile(`component=backup .*file=(\S+) .*made_by=(\S+)`)

// verifiers returns which nodes have verified each scheduled backup.
func (c *Cluster) verifiers() map[string][]*Node {
	by := map[string][]*Node{}
	for _, n := range c.Nodes {
		for _, m := range verified.FindAllSubmatch(n.log.tail(1<<20), -1) {
			by[string(m[1])] = append(by[string(m[1])], n)
		}
	}
	return by
}

// One follower makes each scheduled backup, in turn, and the others replace one that is down.
func TestScheduledBackups(t *testing.T) {
	long.Test(t)
	t.Parallel()
	dir := t.TempDir()
	c := StartWith(t, 3, seedOf(t), func(n *Node) { n.cfg.BackupTarget, n.cfg.BackupInterval, n.cfg.BackupKeep = dir, 2*time.Second, 5 })
	// On a busy machine a node can seem to be down for a moment. Then two nodes verify a backup.
	alone := func(files int, nodes int) func() error {
		before := c.verifiers()
		return func() error {
			count, makers := 0, map[*Node]bool{}
			for file, by := range c.verifiers() {
				if before[file] == nil && len(by) == 1 && by[0] != c.Leader() {
					count++
					makers[by[0]] = true
				}
			}
			if count < files || len(makers) != nodes {
				return fmt.Errorf("%d backups were made by one follower, %d followers made some; all: %v", count, len(makers), c.verifiers())
			}
			return nil
		}
	}
	c.Await(time.Minute, "both followers to make backups", alone(4, 2))
	must(t, c.except(c.Leader())[0].Kill())
	c.Await(time.Minute, "the other follower to make all backups", alone(3, 1))
}
