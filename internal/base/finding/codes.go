package finding

import (
	"maps"
	"slices"

	"github.com/settkv/sett/kv"
)

// The codes. docs/reference/findings.md explains them.
const (
	Open            kv.FindingCode = "open-to-network"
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
	OtherCluster kv.FindingCode = "other-cluster"
	Cloned       kv.FindingCode = "node-cloned"
	DiskFull     kv.FindingCode = "disk-full"
	UnsafeDisk   kv.FindingCode = "unsafe-file-system"
	DataDiffers  kv.FindingCode = "data-differs"

	NoBackup       kv.FindingCode = "no-backup"
	BackupAtRisk   kv.FindingCode = "backup-at-risk"
	BackupOnDisk   kv.FindingCode = "backup-on-data-disk"
	BackupDiffers  kv.FindingCode = "backup-settings-differ"
	BackupWeakened kv.FindingCode = "backup-weakened"
)

var gravities = map[kv.Gravity][]kv.FindingCode{
	kv.GravityAdvice: {
		Open, NoTLS, NoSecret, TokenEnds, CertEnds, CertLacksHost, ClientCAEnds, FormsCluster, FewVoters, SharedHost,
		LevelHeld, NoBackup, PreferredLeaderMissing, UnsafeDisk, BackupOnDisk,
	},
	kv.GravityWarning: {
		SecureDiffers, CertInvalid, ClientCAExpired, SplitsCluster, NodeDown, NotReady, CannotServe, VoterGone,
		LinkBroken, OtherCluster, DiskFull, BackupAtRisk, BackupDiffers, BackupWeakened, LevelPassed, TLSUnusable, Cloned,
		SeveralSecrets, RollingOut,
	},
	kv.GravityGrave: {DataDiffers, Split},
}

// Codes returns the gravity of each code.
func Codes() map[kv.FindingCode]kv.Gravity {
	all := maps.Clone(standbyGravities)
	for gravity, codes := range gravities {
		for _, code := range codes {
			all[code] = gravity
		}
	}
	return all
}

// Advice returns the codes that can be switched off, sorted.
func Advice() (codes []string) {
	for code, gravity := range Codes() {
		if gravity == kv.GravityAdvice {
			codes = append(codes, string(code))
		}
	}
	slices.Sort(codes)
	return codes
}

// New returns a finding with the gravity of its code. node is empty if the finding is about the whole cluster.
func New(code kv.FindingCode, node, message, remedy string) kv.Finding {
	f := kv.Finding{Code: code, Gravity: standbyGravities[code], Node: node, Message: message, Remedy: remedy}
	for gravity, codes := range gravities {
		if slices.Contains(codes, code) {
			f.Gravity = gravity
		}
	}
	return f
}
