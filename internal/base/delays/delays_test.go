package delays

import (
	"strconv"
	"testing"
)

func TestOnlyAQueueWithAJobAndARunningDelayIsRejected(t *testing.T) {
	type key struct {
		name  string
		waits bool
	}
	delay, job := key{"q/_idle/1", true}, key{"q/_jobs/1", false}
	for name, c := range map[string]struct {
		keys     []key
		rejected bool
	}{
		"in the order of the keys":        {[]key{delay, job}, true},
		"a delay in a later file":         {[]key{job, {"z", false}, delay}, true},
		"a delay that has ended":          {[]key{{delay.name, false}, job}, false},
		"own keys beside another queue":   {[]key{job, {"workers/_idle/1", true}, {"workers/_idle/2", true}}, false},
		"a job that is empty and expires": {[]key{{job.name, true}, {"q/_jobs/2", true}}, false},
	} {
		var check Check
		var err error
		for i := 0; i < len(c.keys) && err == nil; i++ {
			err = check.Note(c.keys[i].name, c.keys[i].waits)
		}
		if (err != nil) != c.rejected {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestCheckHasBoundedMemory(t *testing.T) {
	var c Check
	for i := range 3 * maxNotedQueues {
		queue := strconv.Itoa(i)
		if c.Note(queue+"/_idle/1", true) != nil || c.Note(queue+"/_jobs/1", false) == nil || len(c.first) > maxNotedQueues {
			t.Fatalf("queue %d is misjudged, or %d queues are too many", i, len(c.first))
		}
	}
}
