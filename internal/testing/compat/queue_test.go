package compat

import (
	"net/http"

	"github.com/settkv/sett/internal/testing/blackbox"
)

// refusesQueues checks that the node m neither adds nor takes a job, and names the member old as the cause.
func (c *cluster) refusesQueues(m, old *member, from release) {
	c.t.Helper()
	for _, action := range []string{"add?timeout=300ms", "take?timeout=0"} {
		c.awaitRefusal(4, old, from, func() blackbox.Response { return c.post(m, "/v1/queues/q/"+action, "") })
	}
}

// useQueue adds a job through the node m, and takes it.
func (c *cluster) useQueue(m *member) {
	c.t.Helper()
	c.mustPost(m, "/v1/queues/q/add", m.ID)
	if r := c.post(m, "/v1/queues/q/take?ttl=1h", ""); r.Status != http.StatusOK || !r.Has(`"value":"`+m.ID+`"`) {
		c.t.Errorf("take a job at %s: %+v", m.ID, r)
	}
}
