package fsm

import (
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/settkv/sett/fsm/mvcc"
)

// maxKnownQueues bounds knownQueues. A process that has met more queues searches the counters for each list.
const maxKnownQueues = 1024

// knownQueues has the names of the counted queues, so that a list need not read the counters of all directories. Apply
// adds a queue before it commits a job, and one search adds those that came with the data. No name is ever removed,
// so the names stay complete for that data. The zero value is ready, and safe for concurrent use.
type knownQueues struct {
	mu       sync.Mutex
	names    map[string]bool
	searched *dataID // nil before the first search
}

// dataID identifies a data set in one of the databases of this process.
type dataID struct {
	generation uint64
	set        mvcc.DataSet
}

func (k *knownQueues) add(queue string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.names == nil {
		k.names = map[string]bool{}
	}
	if len(k.names) <= maxKnownQueues && !k.names[queue] {
		k.names[strings.Clone(queue)] = true
	}
}

// markSearched notes that all queues of an image of the data were added.
func (k *knownQueues) markSearched(data dataID) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.searched = &data
}

// of returns the names, if they include all counted queues of the data.
func (k *knownQueues) of(data dataID) (names []string, complete bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.searched == nil || *k.searched != data || len(k.names) > maxKnownQueues {
		return nil, false
	}
	return slices.Collect(maps.Keys(k.names)), true
}
