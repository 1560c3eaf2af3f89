package standby

import (
	"fmt"
	"slices"
	"strings"

	"github.com/settkv/sett/internal/base/finding"
	"github.com/settkv/sett/internal/base/pair"
	"github.com/settkv/sett/kv"
)

// Findings returns all findings about the cluster's part in a pair. They name no keys or addresses.
func (f *Follower) Findings() (found []kv.Finding) {
	st := f.Status()
	for _, s := range f.situations(f.record()) {
		found = append(found, s.Finding())
	}
	found = append(found, st.Findings...)
	if warning := f.stateOf(st).Warning; warning != "" && !slices.ContainsFunc(found, isGrave) {
		message := strings.TrimSuffix(warning, seeStatus)
		found = append(found, finding.New(finding.StandbyAtRisk, "", message, "see sett standby status"))
	}
	return found
}

// standbyFindings returns the kv.StandbyStatus.Findings of a standby whose data comes from the cluster writer.
func (f *Follower) standbyFindings(rec pair.Record, writer string) []kv.Finding {
	found := f.view.lacks()
	add := func(code kv.FindingCode, message, remedy string) {
		found = append(found, finding.New(code, "", message, remedy))
	}
	if rec.LockedOut && rec.Stopped != "" {
		add(finding.StandbyLockedOut,
			"the source has changed tokens or policies that the stopped standby has, so copied tokens read nothing here",
			"end the stop as sett standby status says; sett auth recover makes a token that reads the data")
	} else if rec.LockedOut {
		add(finding.StandbyLockedOut,
			"the source rejects the standby's credentials, so the copied tokens may be revoked, and read nothing here",
			"run sett standby follow with new credentials; sett auth recover makes a token for that command")
	}
	if writer != "" && writer != rec.SourceID && writer != f.cfg.Cluster.ID(kv.SourceSett) {
		add(finding.StandbyChained, "the source takes no writes, so this standby can't switch with it",
			fmt.Sprintf("run sett standby follow with the endpoints of the cluster %.64s", writer))
	}
	if rev := f.store.KeptCopy(); rev != 0 {
		add(finding.StandbyKeptCopy,
			fmt.Sprintf("the data of revision %d was replaced, and is kept for the undo window", rev),
			fmt.Sprintf("if the source has lost writes, save them with sett backup --replaced %d FILE", rev))
	}
	return found
}

// onlyLacks removes the findings that each node adds by itself from those of the leader.
func onlyLacks(found []kv.Finding) []kv.Finding {
	return slices.DeleteFunc(slices.Clone(found), func(f kv.Finding) bool {
		return f.Code == finding.StandbyLockedOut || f.Code == finding.StandbyChained || f.Code == finding.StandbyKeptCopy
	})
}
