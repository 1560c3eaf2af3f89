package compat

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
)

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

// failingQueue lies too deep for the counters of directories.
const failingQueue = "golden/deep/failing"

// attempt takes the first job of a queue, checks the number of the attempt, and releases the job with the parameters.
func (c *cluster) attempt(m *member, queue string, want uint64, params string) {
	c.t.Helper()
	var job struct {
		ID             string
		Fence, Attempt uint64
	}
	r := c.post(m, "/v1/queues/"+queue+"/take?ttl=1h&timeout=60s", "")
	if err := json.Unmarshal(r.Body, &job); err != nil || job.Attempt != want {
		c.t.Fatalf("take at %s: %+v, want attempt %d: %v", m.ID, r, want, err)
	}
	release := fmt.Sprintf("/v1/queues/%s/release?timeout=60s&id=%s&fence=%d%s", queue, job.ID, job.Fence, params)
	if r := c.post(m, release, ""); !r.OK() {
		c.t.Fatalf("%s at %s: %+v", release, m.ID, r)
	}
}

// addFailingJobs leaves a dead job, a delayed one, and a long one that was put again and then taken once.
func (c *cluster) addFailingJobs(m *member) {
	c.t.Helper()
	c.sett("queue", "add", failingQueue, "dead")
	c.attempt(m, failingQueue, 1, "&dead=true&reason=golden")
	c.sett("queue", "add", failingQueue, "delayed", "--delay", "800000h")
	for _, letter := range []string{"a", "b", "c"} {
		c.sett("put", failingQueue+"/_jobs/own", strings.Repeat(letter, 1000))
	}
	c.attempt(m, failingQueue, 1, "")
}

// hasFailingJobs checks the result of addFailingJobs.
func (c *cluster) hasFailingJobs(m *member) {
	c.t.Helper()
	for path, want := range map[string]string{
		"/v1/queues":                 `"name":"` + failingQueue + `","waiting":1,"delayed":1,"taken":0,"dead":1`,
		"/v1/queues/" + failingQueue: `"reason":"golden"`,
	} {
		if r := c.request(http.MethodGet, m.URL+path+"?timeout=60s", ""); !r.Has(want) {
			c.t.Errorf("GET %s: %+v, want %s", path, r, want)
		}
	}
	c.attempt(m, failingQueue, 2, "")
}
