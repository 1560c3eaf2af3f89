package standby

import (
	"fmt"
	"slices"
	"time"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/kv"
)

// Findings returns all findings about the cluster's part in a pair. They name no keys or addresses.
func (f *Follower) Findings() (found []kv.Finding) {
	st := f.Status()
	for _, s := range f.situations(f.record()) {
		found = append(found, s.Finding())
	}
	found = append(found, st.Findings...)
	if !slices.ContainsFunc(found, isGrave) {
		found = append(found, f.risks(st)...)
	}
	return found
}

// risks returns findings, of which the grave ones say most urgently why a standby can't replace its source now.
func (f *Follower) risks(st kv.StandbyStatus) []kv.Finding {
	switch {
	case st.Phase == kv.StandbyNone || st.Phase == kv.StandbyFenced:
	case st.Phase != kv.StandbyFollowing:
		return []kv.Finding{health.Switching.Of("")}
	case f.record().Stopped != "":
		return []kv.Finding{health.Stopped.Of("")}
	case slices.ContainsFunc(st.Findings, isGrave):
		return st.Findings
	case st.Copy != nil:
		return []kv.Finding{health.Copying.Of("")}
	case st.Comparison != nil && st.Comparison.Difference != "":
		return []kv.Finding{health.Differs.Of("")}
	case st.Lag > farBehind:
		return []kv.Finding{behind(st.Lag)}
	case st.Problem != "":
		return []kv.Finding{health.Stuck.Of("")}
	}
	return nil
}

func behind(lag time.Duration) kv.Finding {
	return health.FarBehind.Of("", lag.Round(100*time.Millisecond).String())
}

// standbyFindings returns the kv.StandbyStatus.Findings of a standby.
func (f *Follower) standbyFindings(rec role.Record) []kv.Finding {
	found := f.view.lacks()
	if rec.LockedOut && rec.Stopped != "" {
		found = append(found, health.MissesRevocations.Of(""))
	} else if rec.LockedOut {
		found = append(found, health.Rejected.Of(""))
	}
	if rev := f.store.KeptCopy(); rev != 0 {
		found = append(found, health.KeptCopy.Of("", fmt.Sprint(rev)))
	}
	return found
}

// onlyLacks removes the findings that each node adds by itself from those of the leader.
func onlyLacks(found []kv.Finding) []kv.Finding {
	return slices.DeleteFunc(slices.Clone(found), func(f kv.Finding) bool {
		return f.Code == health.StandbyLockedOut || f.Code == health.StandbyKeptCopy
	})
}
