package finding

import "github.com/settkv/sett/kv"

// The codes of a standby and of its source.
const (
	// StandbyAtRisk stands for any problem without a code of its own, such as the warning of an older version.
	StandbyAtRisk kv.FindingCode = "standby-at-risk"
	OldSource     kv.FindingCode = "old-source"
	Fenced        kv.FindingCode = "fenced"
	Unconfirmed   kv.FindingCode = "standby-unconfirmed"

	StandbyLockedOut    kv.FindingCode = "standby-locked-out"
	StandbyPlainBackups kv.FindingCode = "standby-plain-backups"
	StandbyPorts        kv.FindingCode = "standby-ports"
	StandbyLogins       kv.FindingCode = "standby-logins"
	StandbyUnencrypted  kv.FindingCode = "standby-unencrypted"
	StandbyNoBackups    kv.FindingCode = "standby-no-backups"
	StandbyChained      kv.FindingCode = "standby-chained"
	StandbyKeptCopy     kv.FindingCode = "standby-kept-copy"
)

var standbyGravities = map[kv.FindingCode]kv.Gravity{
	StandbyAtRisk: kv.GravityGrave,
	OldSource:     kv.GravityGrave,
	Fenced:        kv.GravityGrave,
	Unconfirmed:   kv.GravityGrave,

	StandbyLockedOut:    kv.GravityGrave,
	StandbyPlainBackups: kv.GravityGrave,
	StandbyPorts:        kv.GravityWarning,
	StandbyLogins:       kv.GravityWarning,
	StandbyUnencrypted:  kv.GravityWarning,
	StandbyNoBackups:    kv.GravityWarning,
	StandbyChained:      kv.GravityAdvice,
	StandbyKeptCopy:     kv.GravityAdvice,
}
