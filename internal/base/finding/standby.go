package finding

import "github.com/settkv/sett/kv"

// The codes of a standby and of its source.
const (
	// StandbyAtRisk stands for any problem without a code of its own, such as the warning of an older version.
	StandbyAtRisk kv.FindingCode = "standby-at-risk"
	OldSource     kv.FindingCode = "old-source"
	Fenced        kv.FindingCode = "fenced"
)

var standbyGravities = map[kv.FindingCode]kv.Gravity{
	StandbyAtRisk: kv.GravityGrave,
	OldSource:     kv.GravityGrave,
	Fenced:        kv.GravityGrave,
}
