package node

import (
	"fmt"
	"testing"
	"time"

	"github.com/settkv/sett/kv"
)

func TestGaugesOfQueuesAreBoundedAndLoseNoJob(t *testing.T) {
	var queues []kv.QueueStatus
	const pages, page = 3, 150
	for i := range pages * page {
		q := kv.QueueStatus{Name: fmt.Sprint(i), Waiting: 1, OldestAge: time.Duration(i)}
		if i == 7 {
			q.Dead = 1
		}
		queues = append(queues, q)
		if i%page == page-1 {
			queues = boundQueues(queues)
		}
	}
	if len(queues) != gaugedQueues+1 {
		t.Fatalf("%d queues have gauges", len(queues))
	}
	others := queues[gaugedQueues]
	if queues[0].Name != "7" || queues[1].Name != "449" || others.Name != otherQueues ||
		others.Waiting != pages*page-gaugedQueues || others.OldestAge != 350 {
		t.Errorf("the first queues are %+v, and the last is %+v", queues[:2], others)
	}
}

func TestEachQueueHasALabelOfItsOwn(t *testing.T) {
	if raw, quoted := queueLabel("\xff"), queueLabel(`"\xff"`); raw != `"\xff"` || quoted == raw {
		t.Errorf("the labels are %s and %s", raw, quoted)
	}
}
