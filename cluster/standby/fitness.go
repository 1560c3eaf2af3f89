package standby

import (
	"maps"
	"slices"
	"strings"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/kv"
)

// demand is a condition under which a member of a standby can't replace its source.
type demand struct {
	row   health.Row
	unmet func(source, own role.Traits) bool
}

// inFeatures makes a condition on features, which is false if those of either side are unknown.
func inFeatures(unmet func(source, own *kv.NodeFeatures) bool) func(source, own role.Traits) bool {
	return func(s, o role.Traits) bool {
		return s.Features != nil && o.Features != nil && unmet(s.Features, o.Features)
	}
}

var demands = []demand{
	{health.LacksBackupKey, func(s, o role.Traits) bool {
		return s.EncryptedBackups && o.Backups && !o.EncryptedBackups
	}},
	{health.LacksEtcdAPI, inFeatures(func(s, o *kv.NodeFeatures) bool { return s.EtcdAPI && !o.EtcdAPI })},
	{health.LacksTLS, inFeatures(func(s, o *kv.NodeFeatures) bool { return s.TLS && !o.TLS })},
	{health.DemandsTLS, inFeatures(func(s, o *kv.NodeFeatures) bool { return !s.TLS && o.TLS })},
	{health.DemandsToken, func(s, o role.Traits) bool { return !s.Closed && o.Closed }},
	{health.DemandsCertificate, func(s, o role.Traits) bool { return !s.NeedsCertificate && o.NeedsCertificate }},
	{health.LacksCertLogin, func(s, o role.Traits) bool {
		return s.Closed && inFeatures(func(s, o *kv.NodeFeatures) bool { return s.CertLogin && !o.CertLogin })(s, o)
	}},
	{health.LacksEncryption, inFeatures(func(s, o *kv.NodeFeatures) bool { return s.Encrypted && !o.Encrypted })},
	{health.LacksBackups, func(s, o role.Traits) bool { return s.Backups && !o.Backups }},
}

// lacks returns the ways in which the members of a standby, by their ids, can't replace the source. It is pure.
func lacks(source role.Traits, members map[string]role.Traits) (list []kv.Finding) {
	for _, d := range demands {
		if ids := selectMembers(members, func(own role.Traits) bool { return d.unmet(source, own) }); len(ids) > 0 {
			list = append(list, d.row.Of("", strings.Join(ids, ", ")))
		}
	}
	full := selectMembers(members, func(t role.Traits) bool { return t.DiskFull })
	if len(full) > 0 && 2*len(full) >= len(members) {
		list = append(list, health.TooFull.Of("", strings.Join(full, ", ")))
	}
	return list
}

// selectMembers returns the sorted ids of the members that match.
func selectMembers(members map[string]role.Traits, matches func(role.Traits) bool) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(members)), func(id string) bool { return !matches(members[id]) })
}

// mayReplace returns an error if a planned switch would do harm that a switch back can't repair. There is no switch
// back to etcd, and an old source of Sett copies the need for tokens. It is pure.
func mayReplace(source kv.SourceKind, found []kv.Finding) error {
	causes := describe(found, func(f kv.Finding) bool {
		return f.Gravity == kv.GravityGrave || f.Code == health.StandbyLogins ||
			f.Code == health.StandbyPorts && source == kv.SourceEtcd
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
			parts = append(parts, health.Text(f))
		}
	}
	return sentences(parts...)
}
