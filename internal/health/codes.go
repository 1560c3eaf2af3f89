package health

import (
	"slices"

	"github.com/settkv/sett/kv"
)

// The codes. The table has their causes.
const (
	NoTLS           kv.FindingCode = "no-tls"
	NoSecret        kv.FindingCode = "no-cluster-secret"
	SecureDiffers   kv.FindingCode = "secure-differs"
	SeveralSecrets  kv.FindingCode = "several-secrets"
	TokenEnds       kv.FindingCode = "token-ends"
	CertEnds        kv.FindingCode = "certificate-ends"
	CertInvalid     kv.FindingCode = "certificate-invalid"
	TLSUnusable     kv.FindingCode = "tls-files-unusable"
	CertLacksHost   kv.FindingCode = "certificate-lacks-address"
	ClientCAEnds    kv.FindingCode = "client-ca-ends"
	ClientCAExpired kv.FindingCode = "client-ca-expired"

	FormsCluster  kv.FindingCode = "forms-new-cluster"
	SplitsCluster kv.FindingCode = "splits-cluster"
	Split         kv.FindingCode = "several-clusters"
	FewVoters     kv.FindingCode = "few-voters"
	SharedHost    kv.FindingCode = "voters-share-host"
	LevelHeld     kv.FindingCode = "feature-level-held"
	LevelPassed   kv.FindingCode = "feature-level-passed"

	PreferredLeaderMissing kv.FindingCode = "preferred-leader-missing"

	NodeDown     kv.FindingCode = "node-down"
	NotReady     kv.FindingCode = "node-not-ready"
	CannotServe  kv.FindingCode = "node-cannot-serve"
	VoterGone    kv.FindingCode = "voter-gone"
	RollingOut   kv.FindingCode = "rolling-restore-unfinished"
	LinkBroken   kv.FindingCode = "link-broken"
	LinkTimeout  kv.FindingCode = "link-timeout"
	OtherCluster kv.FindingCode = "other-cluster"
	DiskFull     kv.FindingCode = "disk-full"
	UnsafeDisk   kv.FindingCode = "unsafe-file-system"
	DataDiffers  kv.FindingCode = "data-differs"

	NoBackup       kv.FindingCode = "no-backup"
	BackupAtRisk   kv.FindingCode = "backup-at-risk"
	BackupOnDisk   kv.FindingCode = "backup-on-data-disk"
	BackupDiffers  kv.FindingCode = "backup-settings-differ"
	BackupWeakened kv.FindingCode = "backup-weakened"

	StandbyAtRisk       kv.FindingCode = "standby-at-risk"
	OldSource           kv.FindingCode = "old-source"
	Fenced              kv.FindingCode = "fenced"
	StandbyLockedOut    kv.FindingCode = "standby-locked-out"
	StandbyPlainBackups kv.FindingCode = "standby-plain-backups"
	StandbyPorts        kv.FindingCode = "standby-ports"
	StandbyLogins       kv.FindingCode = "standby-logins"
	StandbyUnencrypted  kv.FindingCode = "standby-unencrypted"
	StandbyNoBackups    kv.FindingCode = "standby-no-backups"
	StandbyKeptCopy     kv.FindingCode = "standby-kept-copy"
)

var gravities = map[kv.Gravity][]kv.FindingCode{
	kv.GravityAdvice: {
		NoTLS, NoSecret, TokenEnds, CertEnds, CertLacksHost, ClientCAEnds, FormsCluster, FewVoters, SharedHost,
		LevelHeld, NoBackup, PreferredLeaderMissing, UnsafeDisk, BackupOnDisk, StandbyKeptCopy,
	},
	kv.GravityWarning: {
		SecureDiffers, CertInvalid, ClientCAExpired, SplitsCluster, NodeDown, NotReady, CannotServe, VoterGone,
		LinkBroken, OtherCluster, DiskFull, BackupAtRisk, BackupDiffers, BackupWeakened, LevelPassed, TLSUnusable,
		SeveralSecrets, RollingOut, StandbyPorts, StandbyLogins, StandbyUnencrypted, StandbyNoBackups, LinkTimeout,
	},
	kv.GravityGrave: {DataDiffers, Split, StandbyAtRisk, OldSource, Fenced, StandbyLockedOut, StandbyPlainBackups},
}

// Codes returns the gravity of each code.
func Codes() map[kv.FindingCode]kv.Gravity {
	all := map[kv.FindingCode]kv.Gravity{}
	for gravity, codes := range gravities {
		for _, code := range codes {
			all[code] = gravity
		}
	}
	return all
}

// Advice returns the codes that can be switched off, sorted. One is a warning, whose cause may be intended.
func Advice() (codes []string) {
	for code, gravity := range Codes() {
		if gravity == kv.GravityAdvice || code == BackupWeakened {
			codes = append(codes, string(code))
		}
	}
	slices.Sort(codes)
	return codes
}

var gravityByCode = Codes()

func gravityOf(code kv.FindingCode) kv.Gravity { return gravityByCode[code] }
