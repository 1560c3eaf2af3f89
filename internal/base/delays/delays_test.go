package delays

import (
	"context"
	"errors"
	"io"
	"strconv"
	"testing"
	"time"

	"github.com/settkv/sett/kv"
)

func waiting(key string) kv.Item { return kv.Item{Key: key, ExpiresAt: time.Now().Add(time.Hour)} }

func TestOnlyAQueueWithAJobAndARunningDelayIsRejected(t *testing.T) {
	delay, job := waiting("q/_idle/1"), kv.Item{Key: "q/_jobs/1"}
	for name, c := range map[string]struct {
		items    []kv.Item
		rejected bool
	}{
		"in the order of the keys":      {[]kv.Item{delay, job}, true},
		"a delay in a later file":       {[]kv.Item{job, {Key: "z"}, delay}, true},
		"a delay in etcd's format":      {[]kv.Item{{Key: delay.Key, Lease: 7}, job}, true},
		"a delay that has ended":        {[]kv.Item{{Key: delay.Key, ExpiresAt: time.Unix(1, 0)}, job}, false},
		"own keys beside another queue": {[]kv.Item{job, waiting("workers/_idle/1"), waiting("workers/_idle/2")}, false},
		"empty jobs that expire":        {[]kv.Item{waiting(job.Key), waiting("q/_jobs/2")}, false},
	} {
		var check Check
		var err error
		for i := 0; i < len(c.items) && err == nil; i++ {
			err = check.Note(&c.items[i])
		}
		if (err != nil) != c.rejected {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestCheckHasBoundedMemory(t *testing.T) {
	var c Check
	for i := range 3 * maxNotedQueues {
		delay, job := waiting(strconv.Itoa(i)+"/_idle/1"), kv.Item{Key: strconv.Itoa(i) + "/_jobs/1"}
		if c.Note(&delay) != nil || c.Note(&job) == nil || len(c.first) > maxNotedQueues {
			t.Fatalf("queue %d is misjudged, or %d queues are too many", i, len(c.first))
		}
	}
}

func TestUnknownLevelRejectsDelayedJobs(t *testing.T) {
	c := Asking(t.Context(), func(context.Context) (kv.ClusterInfo, error) { return kv.ClusterInfo{}, io.EOF })
	delay, job := waiting("q/_idle/1"), kv.Item{Key: "q/_jobs/1"}
	if first, second := c.Note(&delay), c.Note(&job); first != nil || !errors.Is(second, io.EOF) {
		t.Errorf("the delay: %v; its job: %v", first, second)
	}
}
