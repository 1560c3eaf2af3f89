package bench

import (
	"fmt"
	"slices"
	"strings"
)

// KubeRow is one result. The latencies are 0 in a row that measures only a rate.
type KubeRow struct {
	// Name is the name of a load, a slash, and the row's own name.
	Name string `json:"name"`
	// Work describes the row at the scale 1.
	Work string `json:"work"`
	// Until is the end of the period that the row covers, in seconds. It is 0 if the row covers the whole load.
	Until     float64 `json:"until_s,omitzero"`
	Ops       int64   `json:"ops"`
	Errors    int64   `json:"errors"`
	PerSecond float64 `json:"ops_per_second"`
	P50       float64 `json:"p50_ms,omitzero"`
	P99       float64 `json:"p99_ms,omitzero"`
	Max       float64 `json:"max_ms,omitzero"`
	// WrittenBytes is the growth of Config.WrittenBytes for an operation. Only updates at full speed have it.
	WrittenBytes int64 `json:"-"`
	// LeftOut is true, and all figures are 0, if the row needs a compaction and none is allowed.
	LeftOut bool `json:"left_out,omitzero"`
	// Note says how the measurement differed from Work.
	Note string `json:"note,omitzero"`
}

type load struct {
	name string
	run  func(*trial)
	rows []rowInfo
}

type rowInfo struct{ name, work string }

// KubeBig is the name of the only load that does not run by default.
const KubeBig = "big"

// compacting lists the loads and rows that can't be measured without a compaction.
var compacting = []string{"churn/list-compacted", "lock/sessions", "hot/list-compacted", KubeBig}

var loads = []load{
	{"update", update, []rowInfo{
		{"event", "from a write to its event, 500 pods a second"},
		{"leases", "updates of node leases, until three watchers have them"},
		{"leases-writes", "updates of node leases, the writes alone"},
		{"pods", "updates of pods, until three watchers have them"},
		{"pods-writes", "updates of pods, the writes alone"},
	}},
	{"churn", churn, []rowInfo{
		{"job", "create and delete a job"},
		{"list", "list 500 jobs among 20 000 deleted ones"},
		{"list-past", "list those jobs one revision back"},
		{"list-compacted", "list those jobs after a compaction"},
		{"event", "create an event with a shared lease"},
		{"revoke", "events that end with their lease"},
		{"queue", "append to a queue and take its first entry"},
	}},
	{"list", list, []rowInfo{
		{"pages", "10 000 pods in pages of 500"},
		{"namespace", "one namespace of 50 pods"},
		{"keys", "the keys of all pods"},
		{"count", "the count of all pods"},
		{"first", "the first pod and the count"},
		{"first-past", "the first pod and the count at a past revision"},
		{"first-from", "the first pod and the count from a key on"},
	}},
	{"catchup", catchUp, []rowInfo{
		{"one", "a narrow watch catches up over 20 000 revisions"},
		{"many", "500 narrow watches catch up together"},
		{"all", "events of a wide watch that catches up"},
	}},
	{"fanout", fanOut, []rowInfo{
		{"few", "from a put to its event, a watcher at each node"},
		{"same", "from a put to its event, 1 000 watchers of one key"},
		{"create", "create one of 10 000 watches"},
		{"own", "from a put to its event, 10 000 watches of a key each"},
	}},
	{"lock", lock, []rowInfo{
		{"turn", "a turn at a mutex with 100 waiters"},
		{"sessions", "a turn with a new session, after 10 000 holders"},
	}},
	{"hot", hot, []rowInfo{
		{"put", "put one key 100 000 times"},
		{"get", "get that key"},
		{"get-past", "get an old version of that key"},
		{"list", "list that key and ten neighbours"},
		{"list-past", "list them at an old revision"},
		{"list-compacted", "list them one revision back, after a compaction"},
	}},
	{"leases", leases, []rowInfo{
		{"grant", "grant one of 20 000 leases"},
		{"renew", "renew one of 20 000 leases"},
		{"expire", "20 000 leases expire together"},
	}},
	{"lone", lone, []rowInfo{
		{"leader", "a lone put at the leader"},
		{"follower", "a lone put at a follower"},
	}},
	{"link", link, []rowInfo{
		{"far", "200 guarded writers at a follower"},
		{"idle", "a put at the leader, 10 a second"},
		{"busy", "a put at the leader, 300 a second"},
		{"small", "puts of 256 bytes at the leader, 64 writers"},
		{"large", "puts of 32 KiB at the leader, 128 writers"},
	}},
	{KubeBig, bigCluster, []rowInfo{
		{"create", "create 150 000 pods of 10 to 20 KB"},
		{"write", "an update of such a pod, 1 000 a second"},
		{"event", "from that update to its event"},
	}},
}

// KubeLoads returns the names of the loads that a value of Config.Rows selects, or an error if a name is unknown.
func KubeLoads(rows []string) (selected []string, err error) {
	for _, word := range rows {
		name, row, hasRow := strings.Cut(word, "/")
		i := loadIndex(name)
		if i < 0 {
			all, _ := KubeLoads(nil) // the default has no unknown name
			return nil, fmt.Errorf("unknown load %q; want %s or %s", name, strings.Join(all, ", "), KubeBig)
		}
		var known []string
		for _, r := range loads[i].rows {
			known = append(known, r.name)
		}
		if hasRow && !slices.Contains(known, row) {
			return nil, fmt.Errorf("unknown row %q; %s has %s", word, name, strings.Join(known, ", "))
		}
	}
	for _, l := range loads {
		if slices.ContainsFunc(l.rows, func(r rowInfo) bool { return l.selects(rows, r.name) }) {
			selected = append(selected, l.name)
		}
	}
	return selected, nil
}

func loadIndex(name string) int {
	return slices.IndexFunc(loads, func(l load) bool { return l.name == name })
}

// selects reports whether a list of loads and rows covers a row of l. An empty list covers the default loads.
func (l load) selects(names []string, row string) bool {
	return len(names) == 0 && l.name != KubeBig || slices.Contains(names, l.name) || slices.Contains(names, l.name+"/"+row)
}
