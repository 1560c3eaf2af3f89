package compat

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/test/blackbox"
)

// The last release, held below the floor, stands for the versions before it.
func TestOlderClusterRisesOnlyWithAllNodesStopped(t *testing.T) {
	needCompat(t)
	old, this := pathOf(t, lastRelease.binary), pathOf(t, thisVersion.binary)
	c := newCluster(t, old, 3)
	n1, n3 := c.Nodes[0], c.Nodes[2]
	held := []string{"--bootstrap-expect", "3", "--hold-feature-level", fmt.Sprint(feature.Floor - 1)}
	c.start(old, c.Nodes, held...)
	c.awaitLevel(n1, feature.Floor-1)
	c.putKeys()
	items := c.export(n1)

	c.stop(n1)
	n1.Bin = this
	must(t, n1.Start())
	must(t, blackbox.Await(c.ctx, "the new node to exit", func(context.Context) error {
		if n1.Running() {
			return errors.New("it runs")
		}
		return nil
	}))
	if out := n1.Tail(10); !strings.Contains(out, feature.HowToUpgrade) {
		t.Errorf("the node does not name the ways out: %s", out)
	}
	c.start(old, c.Nodes[:1], held...)
	c.awaitLevel(n1, feature.Floor-1)

	for _, m := range c.Nodes {
		m.Kill()
	}
	c.client = this
	c.start(this, c.Nodes[:2])
	c.awaitLevel(n1, feature.Floor)
	c.sameItems("with a member down", c.export(n1), items)
	c.start(this, c.Nodes[2:])
	c.awaitLevel(n3, feature.Highest)
	c.sameItems("the last member", c.export(n3), items)
}
