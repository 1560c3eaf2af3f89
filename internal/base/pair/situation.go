package pair

import (
	"github.com/settkv/sett/internal/base/finding"
	"github.com/settkv/sett/kv"
)

// Situation is a cluster's conclusion about the other side. If its endpoints differ, the highest one counts.
type Situation int

// The situations. Those above Rejoined need an operator, and their findings describe them.
const (
	// Quiet means that no other writer is in sight. Rejoined means that the old side follows, and that this
	// cluster has passed the writes on.
	Quiet Situation = iota
	Rejoined

	Unconfirmed
	Restored
	Unidentified
	AwaitsMerge
	ThirdCluster
	StandbyWrites
	SiblingWrites
	Returned

	Unfinished
	Fenced
	Abandoned
	Superseded
)

const (
	mergeAndFollow = "save the old site's last writes with sett backup --since (or in full, if the writer's status " +
		"names no common revision), and merge them with sett import; then run sett standby follow --discard at the old site"
	stopOrForget = "if clients can write there, stop all its members, and keep their data; " +
		"if it is unrelated, run sett standby forget"
)

var findings = map[Situation]kv.Finding{
	Unconfirmed: finding.New(finding.Unconfirmed, "", "this cluster was forced, and its source could not name its "+
		"other standbys, or never saw it at these addresses; if another standby or a copy of its disks was switched too, "+
		"BOTH CLUSTERS TAKE WRITES",
		"if another standby takes writes, stop all its members, and keep their data; then run sett standby confirm"),
	Restored: finding.New(finding.Unconfirmed, "", "this cluster was restored from the backup of a standby, and fails "+
		"/readyz?active; if that standby's source runs, BOTH CLUSTERS TAKE WRITES",
		"if the source is lost or has other clients, run sett standby confirm. To replace a lost standby, delete this "+
			"cluster's data, and run sett standby follow"),
	Unidentified: finding.New(finding.OldSource, "", "a server at the old source's endpoints has no quorum, rejects the "+
		"stored credentials, or fails the TLS handshake; if it is the old source, BOTH CLUSTERS MAY TAKE WRITES",
		stopOrForget),
	AwaitsMerge: finding.New(finding.OldSource, "",
		"the old source has returned and is fenced; it may have writes that are missing here", mergeAndFollow),
	ThirdCluster: finding.New(finding.OldSource, "", "another cluster runs at the old source's endpoints, or has taken "+
		"over from it, so BOTH CLUSTERS MAY TAKE WRITES", stopOrForget),
	StandbyWrites: finding.New(finding.OldSource, "",
		"a cluster at the addresses of this one's standby was forced, restored or replaced, so BOTH CLUSTERS TAKE WRITES",
		"the log names it. Save a backup of the one that must give way, stop all its members, and merge the backup with "+
			"sett import; then follow with an empty cluster. If the two have different clients, run sett standby forget"),
	SiblingWrites: finding.New(finding.OldSource, "",
		"another standby of the old source, or a copy of this one's disks, has taken the writes too, "+
			"so BOTH CLUSTERS TAKE WRITES",
		"the log names it. Save a backup of the one that must give way, stop all its members, and merge the backup with "+
			"sett import; if the two have different clients, run sett standby forget"),
	Returned: finding.New(finding.OldSource, "",
		"the other cluster of the last switch runs again, so BOTH CLUSTERS MAY TAKE WRITES",
		"choose the one that must give way, stop all its members, and keep their data: the other one lacks its writes"),

	Unfinished: finding.New(finding.StandbyAtRisk, "", "a switch is unfinished", "at the standby, run sett standby "+
		"switch again to finish, or sett standby switch --abort to give the source its writes back; if the source is "+
		"lost, run sett standby switch --force"),
	Fenced: finding.New(finding.Fenced, "", "this cluster takes no writes, because its standby has fenced it in a switch",
		"run sett standby switch at the standby to finish, or sett standby switch --abort there to take it back. If "+
			"the standby takes writes already, "+mergeAndFollow+". If it is lost, run sett standby unfence here"),
	Abandoned: finding.New(finding.Fenced, "", "this cluster is fenced, and the other one neither takes writes nor "+
		"switches", "run sett standby unfence at the fenced cluster that has the right data"),
	Superseded: finding.New(finding.Fenced, "", "this cluster is fenced, because its standby was forced to take the "+
		"writes", mergeAndFollow+". If that switch was a mistake, stop the other cluster, and run sett standby unfence here"),
}

// Finding describes s and the way out of it. It is zero if s needs no operator.
func (s Situation) Finding() kv.Finding { return findings[s] }

// Advice returns the Finding as one text.
func (s Situation) Advice() string { return findings[s].Message + ": " + findings[s].Remedy }
