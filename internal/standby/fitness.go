package standby

import (
	"maps"
	"slices"
	"strings"

	"github.com/settkv/sett/internal/base/finding"
	"github.com/settkv/sett/internal/base/pair"
	"github.com/settkv/sett/kv"
)

// demand is a condition under which a member of a standby can't replace its source.
type demand struct {
	code            kv.FindingCode
	unmet           func(source, own pair.Traits) bool
	message, remedy string
}

// inFeatures makes a condition on features, which is false if those of either side are unknown.
func inFeatures(unmet func(source, own *kv.NodeFeatures) bool) func(source, own pair.Traits) bool {
	return func(s, o pair.Traits) bool {
		return s.Features != nil && o.Features != nil && unmet(s.Features, o.Features)
	}
}

var demands = []demand{{
	finding.StandbyPlainBackups,
	func(s, o pair.Traits) bool { return s.EncryptedBackups && o.Backups && !o.EncryptedBackups },
	"the source encrypts its backups, and the standby saves them in plain text", "set backup-key-file",
}, {
	finding.StandbyPorts,
	inFeatures(func(s, o *kv.NodeFeatures) bool { return s.EtcdAPI && !o.EtcdAPI }),
	"the source serves etcd's API, and the standby does not", "set etcd-addr",
}, {
	finding.StandbyPorts,
	inFeatures(func(s, o *kv.NodeFeatures) bool { return s.TLS && !o.TLS }),
	"the source's clients use TLS, and the standby serves plain text", "set secure or tls-cert",
}, {
	finding.StandbyPorts,
	inFeatures(func(s, o *kv.NodeFeatures) bool { return !s.TLS && o.TLS }),
	"the source's clients use no TLS, and the standby demands it", "turn TLS on at the source, or off",
}, {
	finding.StandbyLogins,
	func(s, o pair.Traits) bool { return !s.Closed && o.Closed },
	"the source's clients do not log in, and the standby demands a token",
	"turn logins on at the source, or start a new standby without them",
}, {
	finding.StandbyLogins,
	func(s, o pair.Traits) bool { return !s.NeedsCertificate && o.NeedsCertificate },
	"the source's clients need no certificate, and the standby demands one", "remove tls-client-ca",
}, {
	finding.StandbyLogins,
	func(s, o pair.Traits) bool {
		return s.Closed && inFeatures(func(s, o *kv.NodeFeatures) bool { return s.CertLogin && !o.CertLogin })(s, o)
	},
	"the source's clients log in with certificates, and the standby accepts no such login", "set etcd-cert-login",
}, {
	finding.StandbyUnencrypted,
	inFeatures(func(s, o *kv.NodeFeatures) bool { return s.Encrypted && !o.Encrypted }),
	"the source encrypts its data directories, and the standby does not", "set badger-encryption-key-file",
}, {
	finding.StandbyNoBackups,
	func(s, o pair.Traits) bool { return s.Backups && !o.Backups },
	"the source has scheduled backups, and the standby has none", "set backup-target",
}}

// lacks returns the ways in which the members of a standby, by their ids, can't replace the source. It is pure.
func lacks(source pair.Traits, members map[string]pair.Traits) (list []kv.Finding) {
	for _, d := range demands {
		ids := slices.Sorted(maps.Keys(members))
		ids = slices.DeleteFunc(ids, func(id string) bool { return !d.unmet(source, members[id]) })
		if len(ids) > 0 {
			list = append(list, finding.New(d.code, "", d.message, d.remedy+" on "+strings.Join(ids, ", ")))
		}
	}
	full := slices.DeleteFunc(slices.Sorted(maps.Keys(members)), func(id string) bool { return !members[id].DiskFull })
	if len(full) > 0 && 2*len(full) >= len(members) {
		list = append(list, finding.New(finding.StandbyAtRisk, "", "the standby's disks are too full to take writes",
			"free space on "+strings.Join(full, ", ")))
	}
	return list
}

// mayReplace returns an error if a planned switch would do harm that a switch back can't repair. There is no switch
// back to etcd, and an old source of Sett copies the need for tokens. It is pure.
func mayReplace(source kv.SourceKind, found []kv.Finding) error {
	causes := describe(found, func(f kv.Finding) bool {
		return f.Gravity == kv.GravityGrave || f.Code == finding.StandbyLogins ||
			f.Code == finding.StandbyPorts && source == kv.SourceEtcd
	})
	if causes == "" {
		return nil
	}
	return refuse("the standby can't replace its source: %s. If you intend that, give --allow-unfit", causes)
}

func isGrave(f kv.Finding) bool { return f.Gravity == kv.GravityGrave }

// describe joins the selected findings with their remedies. It returns "" if there are none.
func describe(found []kv.Finding, selected func(kv.Finding) bool) string {
	var parts []string
	for _, f := range found {
		if selected(f) {
			parts = append(parts, f.Message+": "+f.Remedy)
		}
	}
	return sentences(parts...)
}
