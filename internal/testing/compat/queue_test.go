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

// useQueue adds a job through one node, and takes it through another.
func (c *cluster) useQueue(producer, worker *member) {
	c.t.Helper()
	c.mustPost(producer, "/v1/queues/q/add", producer.ID)
	c.takes(worker, "q", producer.ID)
}

// takes takes a job for decades, and checks its value.
func (c *cluster) takes(m *member, queue, value string) {
	c.t.Helper()
	r := c.post(m, "/v1/queues/"+queue+"/take?ttl=800000h", "")
	if r.Status != http.StatusOK || !r.Has(`"value":"`+value+`"`) {
		c.t.Errorf("take a job at %s: %+v", m.ID, r)
	}
}
