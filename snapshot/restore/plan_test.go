package restore

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/internal/format"
	"github.com/settkv/sett/internal/manifest"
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
	"keys-only":  func(f *facts) { f.Setup, f.AllowOpen = KeysOnly, true },
	"force":      func(f *facts) { f.Force = true },
	"dry":        func(f *facts) { f.DryRun = true },
	"missing":    func(f *facts) { f.Mode, f.Setup = AddMissing, KeysOnly },
	"replace":    func(f *facts) { f.OnlyIfEmpty = false },
	"keep":       func(f *facts) { f.KeepRevisions = true },
	"prefix":     func(f *facts) { f.Prefix = "shop/a" },
	"part":       func(f *facts) { f.Prefix, f.Setup = "shop/a", KeysOnly },

	"file":      func(f *facts) { f.from.Setup, f.from.Target = nil, nil },
	"rolled":    func(f *facts) { f.from.Newest = Newest{File: "dir/n1-50.backup", ClusterID: "lost"} },
	"open":      func(f *facts) { f.from.Setup = SetupOfBackup(&manifest.Setup{}) },
	"own":       func(f *facts) { f.from.Header.ClusterID = "new" },
	"marked":    func(f *facts) { f.from.Header.RequiresTokens = true },
	"named":     func(f *facts) { f.from.Target.Named = true },
	"doubt":     func(f *facts) { f.from.Doubts.Object("doubt") },
	"overtaken": func(f *facts) { f.from.Target.Successor = "later" },
	"dated":     func(f *facts) { f.from.Target.Dated = true },
	"empty":     func(f *facts) { f.from.Header.Revision = newRevision },
	"succeeded": func(f *facts) { f.from.Target.Successor = "new" },
	"bad-setup": func(f *facts) { f.from.SetupErr = errors.New("unreadable setup") },
	"etcd":      func(f *facts) { f.from.Format, f.from.Setup.Settings = format.Etcd, nil },
	"badger":    func(f *facts) { f.from = Description{Format: format.Badger, MayLack: "incremental"} },
	"export":    func(f *facts) { f.from = Description{Format: format.JSON, Prefix: "shop/"} },
	"encrypted": func(f *facts) { f.from.Target.Encrypted, f.to.Status.Backup.Scheduled = true, true },

	"used":      func(f *facts) { f.to.Status.Revision, f.to.Keys, f.to.Status.Keys = 9, 3, 3 },
	"ahead":     func(f *facts) { f.to.Status.Revision = 60 },
	"loaded":    func(f *facts) { f.to.Status.Revision, f.to.Status.OldestRevision = 50, 50 },
	"undoable":  func(f *facts) { f.to.Status.Disk.ReplacedBytes = kv.DefaultUndoWindowBytes },
	"big-undo":  func(f *facts) { f.to.Status.Disk.ReplacedBytes = kv.DefaultUndoWindowBytes + 1 },
	"withheld":  func(f *facts) { f.to.Status.Revision = 0 },
	"disabled":  func(f *facts) { f.to.RequiresTokens, f.to.Access.Enabled = false, false },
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
	"huge": func(f *facts) { // the users don't fit into the switch
		rules := slices.Repeat([]kv.Rule{{Prefix: strings.Repeat("k", 1000)}}, 60)
		for i := range MaxAccessBytes / 60_000 {
			policy := &kv.Policy{Name: fmt.Sprint("p", i), Rules: rules}
			f.from.Setup.Access = slices.Insert(f.from.Setup.Access, 1, kv.AccessChange{SetPolicy: policy})
		}
	},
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
		{Restore(), "", all, ""},
		{Restore(), "open", all, ""},
		{Restore(), "etcd", "keys users", ""},
		{Restore(), "used", refused, "--with-setup"},
		{Restore(), "used force", refused, "--keys-only"},
		{Restore(), "used dry", "keys", ""},
		{Restore(), "used keys-only", "keys", ""},
		{Restore(), "used open", "keys", ""},
		{Restore(), "part", refused, "--keys-only"},
		{Restore(), "missing", refused, "--keys-only"},
		{Restore(), "part tokens", "keys", ""},
		{Restore(), "tokens two", "keys", ""},
		{Restore(), "tokens revoked", "keys", ""},
		{Restore(), "tokens forbidden", "keys", ""},
		{Restore(), "tokens disabled", refused, "also hold for the restored keys: admin"},
		{Restore(), "file", "keys", ""},
		{Restore(), "file marked", refused, "--keys-only"},
		{Restore(), "file marked own used", refused, "--keys-only"},
		{Restore(), "file marked tokens", "keys", ""},
		{Restore(), "file own used no-undo", "keys", ""},
		{Restore(), "file own used small-disk", "keys", "the disk of n2"},
		{Restore(), "keys-only encrypted", refused, "plain text"},
		{Restore(), "keys-only bad-setup", "keys", ""},
		{Restore(), "bad-setup", refused, "unreadable setup"},
		{Restore(), "file bad-setup used", refused, "--keys-only"},
		{Restore(), "file bad-setup used own", "keys", ""},
		{Restore(), "overtaken", refused, "may have revoked"},
		{Restore(), "doubt", refused, "--force"},
		{Restore(), "doubt force", all, ""},

		{Restore(), "badger", "keys", ""},
		{Restore(), "badger used", refused, "incremental"},
		{Restore(), "file rolled", "keys", ""},
		{Restore(), "file rolled used force", refused, "name the file dir/n1-50.backup"},
		{Restore(), "file rolled keys-only withheld", refused, "another cluster"},
		{Restore(), "badger withheld", refused, "incremental"},
		{Restore(), "badger used part", "keys", ""},
		{Restore(), "badger used force", "keys", ""},
		{Restore(), "badger used dry", "keys", ""},
		{Restore(), "badger keep", refused, "no revisions"},
		{Restore(), "export", refused, `prefix "shop/"`},
		{Restore(), "export part", "keys", ""},
		{NodeRestore(), "export", refused, `prefix "shop/"`},
		{NodeRestore(), "badger", "keys", ""},
		{Restore(), "open used empty", refused, "no keys yet"},
		{Restore(), "file used empty", refused, "no keys yet"},
		{Restore(), "file empty", "keys", ""},
		{Restore(), "file used undoable", "keys", ""},
		{Restore(), "file used big-undo", refused, "an earlier one"},
		{Restore(), "file used big-undo force", "keys", ""},

		{Restore(), "open own used", refused, "not lost"},
		{Restore(), "open own used keys-only", refused, "not lost"},
		{Restore(), "open own used dated", "keys", ""},
		{Restore(), "open own used named", "keys", ""},
		{Restore(), "open own ahead named", refused, "--revision 50"},
		{Restore(), "open own ahead part", refused, "--revision 50"},
		{Restore(), "open own loaded part", "keys", ""},
		{Restore(), "open own ahead missing", "keys", ""},

		{Restore(), "with-setup", all, ""},
		{Restore(), "with-setup tokens", all, ""},
		{Restore(), "with-setup tokens two", all, ""},
		{Restore(), "with-setup etcd", "keys users", ""},
		{Restore(), "with-setup prefix", refused, "all keys"},
		{Restore(), "with-setup keep huge", all, ""},
		{Restore(), "with-setup big-role", all, ""},
		{Restore(), "with-setup big-role huge", refused, `"all" has more than 64 KiB`},
		{Restore(), "with-setup file", refused, "only keys"},
		{Restore(), "with-setup bad-setup", refused, "unreadable setup"},
		{Restore(), "with-setup own", refused, "--keys-only"},
		{Restore(), "with-setup open empty", refused, "mounted"},
		{Restore(), "with-setup encrypted", refused, "plain text"},
		{Restore(), "with-setup succeeded", refused, "restored already"},
		{Restore(), "with-setup succeeded same-keys", all, ""},
		{Restore(), "with-setup tokens forbidden", refused, "--keys-only"},
		{Restore(), "with-setup tokens revoked same-keys", refused, "may have revoked"},
		{Restore(), "with-setup tokens revoked namesake", refused, "may have revoked"},
		{Restore(), "with-setup tokens revoked namesake same-keys", "keys", ""},

		{Import(), "", refused, "--keys-only"},
		{Import(), "etcd", refused, "--keys-only"},
		{Import(), "file marked", refused, "--keys-only"},
		{Import(), "keys-only", "keys", ""},
		{Import(), "tokens", "keys", ""},
		{Import(), "export", "keys", ""},
		{Import(), "badger", "keys", ""},

		{Move(), "etcd", "keys users", ""},
		{Move(), "etcd keys-only", "keys", ""},
		{Move(), "etcd empty", refused, "never had a key"},
		{Move(), "etcd empty force", "users", ""},
		{Move(), "etcd used", refused, "--replace"},
		{Move(), "etcd used replace", "keys users", ""},
		{Move(), "etcd used replace no-undo", "keys users", ""},
		{Move(), "etcd ahead", refused, "60"},
		{Move(), "etcd tokens namesake", refused, "--replace"},
		{Move(), "etcd tokens namesake replace", "keys users", ""},

		{NodeRestore(), "", all, ""},
		{NodeRestore(), "encrypted", refused, "plain text"},
		{NodeRestore(), "keys-only", "keys", ""},
		{NodeRestore(), "file marked", refused, "secure"},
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

// decideWith decides with the facts that the named twists have changed.
func decideWith(preset Options, names string) (*Plan, error) {
	f := newFacts(preset)
	for name := range strings.FieldsSeq(names) {
		twists[name](f)
	}
	return Decide(f.from, f.to, f.For(f.from))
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
		if m.Kind == Warning {
			said += m.Text + "\n"
		}
	}
	return strings.TrimSpace(steps), said
}
