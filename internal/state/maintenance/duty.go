package maintenance

import (
	"slices"

	"github.com/settkv/sett/cluster"
)

// Duty returns the name of the node that runs a task for the whole cluster, such as a scheduled backup. number counts the
// tasks. The healthy voters take turns; the leader runs a task only if it is alone.
func Duty(servers []cluster.ServerStatus, leader string, number uint64) string {
	var names []string
	for _, s := range servers {
		if s.Voter && s.Answered && s.Install == nil && s.Name != leader {
			names = append(names, s.Name)
		}
	}
	if len(names) == 0 {
		return leader
	}
	slices.Sort(names)
	return names[number%uint64(len(names))]
}
