package testcluster

import (
	"net/http"
	"testing"
	"time"
)

// Nothing in the log of this node shows its removal.
func TestNodeThatWasDownLearnsOfItsRemoval(t *testing.T) {
	t.Parallel()
	c := StartWith(t, 3, 1, FastElections)
	gone := c.Nodes[2]
	must(t, gone.Stop())
	c.Await(time.Minute, "the removal", func() error {
		removal := Request{Method: http.MethodDelete, Path: "/v1/cluster/members/" + gone.ID}
		return c.attempt(c.Nodes[0], removal, http.StatusNoContent)
	})
	for _, n := range c.Nodes[:2] { // the leader would still try to send the entry of the removal
		must(t, n.Stop())
	}
	startAll(t, c.Nodes...)
	c.until(time.Minute, "the node to know", gone.Running().Removed)
}
