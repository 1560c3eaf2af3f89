package gate

import (
	"cmp"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/settkv/sett/kv"
)

// Health tells the probes how a node is.
type Health interface {
	Live() error
	Ready() []kv.Check
}

// Member is the Health of a node that runs.
type Member interface {
	Health
	Nonvoter() bool
	StandbyPhase() kv.StandbyPhase
	Active() bool
	QuorumCheck() kv.Check
}

// etcdChecks has etcd's checks by their paths. Each returns why it fails, or "".
var etcdChecks = map[string]func(Health) string{
	"/livez/serializable_read": whyNotLive,
	// A node that finds corrupt data stops, and verifies its data at the next start.
	"/readyz/data_corruption": func(h Health) string {
		return cmp.Or(whyNotLive(h), FirstFailure(slices.DeleteFunc(slices.Clone(h.Ready()), func(c kv.Check) bool { return c.Name != "storage" })))
	},
	"/readyz/serializable_read": func(h Health) string { return FirstFailure(h.Ready(), "leader", kv.CheckServing) },
	"/readyz/linearizable_read": func(h Health) string { return FirstFailure(h.Ready()) },
	"/readyz/non_learner": func(h Health) string {
		if member, ok := h.(Member); !ok {
			return FirstFailure(h.Ready()) // the node starts or stops
		} else if member.Nonvoter() {
			return "this member is a learner"
		}
		return ""
	},
}

func whyNotLive(h Health) string {
	if err := h.Live(); err != nil {
		return kv.AsError(err).Msg
	}
	return ""
}

// FirstFailure describes the first check that fails and is not excluded. It returns "" if there is none.
func FirstFailure(checks []kv.Check, excluded ...string) string {
	for _, c := range checks {
		if !c.OK && !slices.Contains(excluded, c.Name) {
			return c.Name + ": " + c.Detail
		}
	}
	return ""
}

// IsEtcdProbe reports whether u names checks of etcd: one in its path, or some in the parameter exclude of /livez or /readyz.
func IsEtcdProbe(u *url.URL) bool {
	return etcdChecks[u.Path] != nil || (u.Path == "/livez" || u.Path == "/readyz") && u.Query().Has("exclude")
}

// EtcdProbe runs the checks that u names, and returns the text of etcd's response. As in etcd, an unknown name excludes nothing.
// Only its own path asks for non_learner, because a read replica serves every request.
func EtcdProbe(h Health, u *url.URL) (text string, ok bool) {
	query, ok := u.Query(), true
	for _, path := range slices.Sorted(maps.Keys(etcdChecks)) {
		probe, name, _ := strings.Cut(path[1:], "/")
		if u.Path != path && (u.Path != "/"+probe || name == "non_learner" || slices.Contains(query["exclude"], name)) {
			continue
		}
		if why := etcdChecks[path](h); why != "" {
			text, ok = text+"[-]"+name+" failed: "+why+"\n", false
		} else {
			text += "[+]" + name + " ok\n"
		}
	}
	switch {
	case !ok:
		return text, false
	case query.Has("verbose"):
		return text + "ok\n", true
	}
	return "ok\n", true
}
