package transfer

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/internal/base/feature"
	"github.com/settkv/sett/internal/storage/manifest"
	"github.com/settkv/sett/internal/transfer/format"
	"github.com/settkv/sett/kv"
)

// facts are the input of Decide: by default a scheduled backup of a cluster that required tokens, and a new cluster.
type facts struct {
	from Description
	to   State
	Options
}

func newFacts(preset Options) *facts {
	settings := kv.ClusterSettings{UndoWindow: time.Hour, MaxValueBytes: 1000}
	f := &facts{Options: preset}
	f.from = Description{Format: format.Sett, Header: kv.BackupHeader{ClusterID: "lost", Revision: 50}, Target: &Target{}}
	f.from.FirstRevision = 5
	f.from.Setup = SetupOfBackup(&manifest.Setup{
		Settings: settings, Closed: true,
		Policies: []kv.Policy{{Name: "all", Cluster: []kv.Permission{kv.PermissionAuth}}},
		Tokens:   []kv.Token{{Name: "boss", Policy: "all", Hash: kv.HashToken("boss")}},
	})
	f.to.Cluster = kv.ClusterInfo{ID: "new", FeatureLevel: feature.Highest, Settings: settings}
	f.to.Status.Revision = newRevision
	return f
}

// twists change the facts. The table names them.
var twists = map[string]func(*facts){
	"with-setup": func(f *facts) { f.Setup = WithSetup },
	"keys-only":  func(f *facts) { f.Setup = KeysOnly },
	"terminal":   func(f *facts) { f.Setup, f.Attended = SetupIfSafe, true },
	"replace":    func(f *facts) { f.OnlyIfEmpty = false },
	"keep":       func(f *facts) { f.KeepRevisions = true },
	"prefix":     func(f *facts) { f.Prefix = "shop/a" },

	"file":      func(f *facts) { f.from.Setup, f.from.Target = nil, nil },
	"open":      func(f *facts) { f.from.Setup = SetupOfBackup(&manifest.Setup{}) },
	"own":       func(f *facts) { f.from.Header.ClusterID = "new" },
	"secure":    func(f *facts) { f.SetupIfSecure, f.to.Status.Secure = true, true },
	"dated":     func(f *facts) { f.from.Target.Dated = true },
	"empty":     func(f *facts) { f.from.Header.Revision = newRevision },
	"one-file":  func(f *facts) { f.from.FirstRevision = 50 },
	"succeeded": func(f *facts) { f.from.Target.Successor = "new" },
	"bad-setup": func(f *facts) { f.from.SetupErr = errors.New("unreadable setup") },
	"etcd":      func(f *facts) { f.from.Format, f.from.Setup.Settings = format.Etcd, nil },
	"badger":    func(f *facts) { f.from = Description{Format: format.Badger, Unmarked: true} },
	"export":    func(f *facts) { f.from = Description{Format: format.JSON, Prefix: "shop/"} },
	"encrypted": func(f *facts) { f.from.Target.Encrypted, f.to.Status.Backup.Scheduled = true, true },

	"used":      func(f *facts) { f.to.Status.Revision, f.to.Keys = 9, 3 },
	"ahead":     func(f *facts) { f.to.Status.Revision = 60 },
	"loaded":    func(f *facts) { f.to.Status.Revision, f.to.Status.OldestRevision = 50, 50 },
	"same-keys": func(f *facts) { f.to.SameKeys = true },
	"no-undo":   func(f *facts) { f.to.Cluster.Settings.UndoWindow = 0 },
	"revoked":   func(f *facts) { f.to.Access.NeverRevoked = false },
	"forbidden": func(f *facts) { f.to.AccessErr = kv.ErrForbidden },
	"namesake":  func(f *facts) { f.to.Access.Tokens[0].Name = "boss" },
	"two":       func(f *facts) { f.to.Access.Tokens = append(f.to.Access.Tokens, kv.Token{Name: "app"}) },
	"tokens": func(f *facts) {
		f.to.RequiresTokens = true
		f.to.Access = kv.AccessState{Enabled: true, NeverRevoked: true, Tokens: []kv.Token{{Name: "admin"}}}
	},
	"level4": func(f *facts) { f.to.Cluster.FeatureLevel = feature.Level4 },
	"big-role": func(f *facts) {
		f.from.Setup.Access[0].SetPolicy.Rules = slices.Repeat([]kv.Rule{{Prefix: strings.Repeat("k", 1000)}}, 70)
	},
	"small-disk": func(f *facts) {
		status := &kv.Status{Disk: kv.DiskStatus{LiveBytes: 300 << 20, FreeBytes: 500 << 20}}
		f.to.Nodes = []kv.NodeReport{{ID: "down"}, {ID: "n2", Status: status}}
	},
}

func TestPlan(t *testing.T) {
	const all, refused = "limits keys users", "refused"
	for _, c := range []struct {
		preset        Options
		twists, steps string
		says          string // a part of a warning, or of the refusal; "" means that there is no warning
	}{
		{Restore(), "", "keys", "protected data is now open"},
		{Restore(), "prefix", "keys", "protected data will be open"},
		{Restore(), "open", "keys", ""},
		{Restore(), "tokens", "keys", ""},
		{Restore(), "file", "keys", "brings no tokens"},
		{Restore(), "file own used", "keys", ""},
		{Restore(), "file own used no-undo", "keys", "can't be undone"},
		{Restore(), "file own used small-disk", "keys", "the disk of n2"},
		{Restore(), "tokens encrypted", "keys", "plain text"},
		{Restore(), "tokens bad-setup", "keys", ""},
		{Restore(), "etcd", "keys", "--with-setup"},
		{Restore(), "badger", "keys", "incremental"},
		{Restore(), "badger keep", refused, "no revisions"},
		{Restore(), "export", refused, `prefix "shop/"`},
		{Restore(), "secure tokens own used", refused, "not lost"},
		{Restore(), "secure tokens own used dated", "keys", ""},
		{NodeRestore(), "export", "keys", `prefix "shop/"`},
		{Restore(), "export prefix tokens", "keys", ""},

		{Restore(), "with-setup", all, ""},
		{Restore(), "with-setup tokens", all, ""},
		{Restore(), "with-setup tokens two", all, "admin, app"},
		{Restore(), "with-setup etcd", "keys users", ""},
		{Restore(), "with-setup prefix", refused, "all keys"},
		{Restore(), "with-setup keep level4", all, ""},
		{Restore(), "with-setup keep level4 used", refused, "revision 5,"},
		{Restore(), "with-setup keep level4 loaded one-file", refused, "revision 50,"},
		{Restore(), "with-setup big-role", all, ""},
		{Restore(), "with-setup big-role level4", refused, `"all" has more than 64 KiB`},
		{Restore(), "with-setup file", refused, "only keys"},
		{Restore(), "with-setup bad-setup", refused, "unreadable setup"},
		{Restore(), "with-setup own", refused, "would be open"},
		{Restore(), "with-setup open empty", refused, "mounted"},
		{Restore(), "with-setup encrypted", refused, "plain text"},
		{Restore(), "with-setup succeeded", refused, "restored already"},
		{Restore(), "with-setup succeeded same-keys", all, ""},
		{Restore(), "with-setup tokens forbidden", refused, "--keys-only"},
		{Restore(), "with-setup tokens revoked same-keys", refused, "may have revoked"},
		{Restore(), "with-setup tokens revoked namesake", refused, "may have revoked"},
		{Restore(), "with-setup tokens revoked namesake same-keys", "keys", "own tokens"},

		{Restore(), "terminal", all, ""},
		{Restore(), "terminal used", all, ""},
		{Restore(), "terminal used open", "keys", ""},
		{Restore(), "terminal tokens two", "keys", "own tokens"},
		{Restore(), "terminal tokens revoked", "keys", "don't come back: boss"},
		{Restore(), "terminal tokens forbidden", "keys", ""},

		{Import(), "", "keys", "protected data will be open"},
		{Import(), "etcd", "keys", "protected data will be open"},
		{Import(), "export", "keys", ""},
		{Import(), "badger", "keys", ""},

		{Move(), "etcd", "keys users", ""},
		{Move(), "etcd keys-only", "keys", "is now open"},
		{Move(), "etcd empty", "users", "never had a key"},
		{Move(), "etcd used", refused, "--replace"},
		{Move(), "etcd used replace", "keys users", ""},
		{Move(), "etcd used replace no-undo", "keys users", "can't be undone"},
		{Move(), "etcd ahead", refused, "60"},
		{Move(), "etcd tokens namesake", refused, "--replace"},
		{Move(), "etcd tokens namesake replace", "keys users", "replaces these tokens and policies: boss"},

		{NodeRestore(), "", all, ""},
		{NodeRestore(), "encrypted", all, "plain text"},
		{NodeRestore(), "keys-only", "keys", "protected data is now open"},
		{NodeRestore(), "with-setup file", refused, "only keys"},
		{Takeover(), "etcd", "keys users", ""},
		{Takeover(), "etcd loaded", "users", ""},
	} {
		steps, said := summarize(decideWith(c.preset, c.twists))
		if steps != c.steps || !strings.Contains(said, c.says) || c.says == "" && said != "" {
			t.Errorf("%+v with %q:\n got %s, %q\nwant %s, %q", c.preset, c.twists, steps, said, c.steps, c.says)
		}
	}
}

func TestRestoreWarnsOfUsedIdempotencyKeys(t *testing.T) {
	for _, c := range []struct {
		preset Options
		twists string
		warns  bool
	}{
		{Restore(), "used", true}, {Restore(), "file own ahead", true}, {Restore(), "used prefix", true},
		{Restore(), "loaded", true}, {Restore(), "file own loaded", false}, {Restore(), "", false},
		{Import(), "used", false}, {NodeRestore(), "used", false},
	} {
		p, err := decideWith(c.preset, c.twists)
		if err != nil || slices.Contains(p.After, Message{Text: usedKeysWarning, Warning: true}) != c.warns {
			t.Errorf("%+v: %v, %v", c, p.After, err)
		}
	}
}

// decideWith decides with the facts that the named twists have changed.
func decideWith(preset Options, names string) (*Plan, error) {
	f := newFacts(preset)
	for name := range strings.FieldsSeq(names) {
		twists[name](f)
	}
	return Decide(f.from, f.to, f.Options)
}

func summarize(p *Plan, refusal error) (steps, said string) {
	if refusal != nil {
		return "refused", refusal.Error()
	}
	if p.Limits != nil {
		steps += "limits "
	}
	if !p.NoKeys {
		steps += "keys "
	}
	if p.Users != nil {
		steps += "users"
	}
	for _, m := range slices.Concat(p.Before, p.After) {
		if m.Warning && m.Text != usedKeysWarning { // that has its own test
			said += m.Text + "\n"
		}
	}
	return strings.TrimSpace(steps), said
}
