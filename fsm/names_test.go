package fsm

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/integrity"
	"github.com/settkv/sett/internal/clock"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/kv"
)

// loggedAsJSON returns a value of each type that is stored as JSON in the log or the data store, with all fields set.
func loggedAsJSON() []any {
	settings := kv.ClusterSettings{HistoryRetention: time.Hour, HistoryRetentionBytes: 1, MaxKeyBytes: 2, MaxValueBytes: 3, MaxRequestBytes: 4}
	settings.MaxRevisionKeys, settings.UndoWindow, settings.UndoWindowBytes = 5, 6, 7
	settings.PreferredLeaders = "n1,n2"
	policy := kv.Policy{Name: "shop", Rules: []kv.Rule{{Prefix: "a/\xff", Rights: []kv.Permission{kv.PermissionRead, kv.PermissionWrite, kv.PermissionDelete, kv.PermissionWatch}}},
		Cluster: []kv.Permission{kv.PermissionMembers, kv.PermissionSnapshots, kv.PermissionAuth, kv.PermissionDebug}}
	rule := kv.RangeRule{Range: kv.Range{Start: "b", End: "c\xff"}, Rights: []kv.Permission{kv.PermissionRead}}
	policy.Ranges = []kv.RangeRule{rule}
	token := kv.Token{Name: "till", Policy: "shop", Hash: [32]byte{1, 2, 3}, ExpiresAt: codec.TimeOf(1_700_000_000_123)}
	token.MorePolicies, token.User, token.Password, token.Since = "a\nb", true, "hash", 2
	edit := kv.AccessEdit{Kind: kv.EditGrantRange, Token: "till", Policy: "shop", Rule: rule, Password: "hash", Hash: [32]byte{4}}
	checked := CheckedChain{Full: "full", Revision: 1, Time: codec.TimeOf(2)}
	end := command.EtcdEntry{Term: 9, Index: 10}
	rolling := kv.RollingRestore{
		Runner: "r", Backup: "b", Began: checked.Time.UTC(), Base: 1, Undo: 2, Restored: true, Done: []string{"n1"},
		Left: []kv.RollingServer{{ID: "n2", ServerID: "s-2", Voter: true}}, Step: kv.RollingRemoving,
	}
	return append([]any{
		settings, policy, token, edit,
		command.Init{ClusterID: "c-1", ClusterName: "sett", Settings: settings, EtcdID: 8, EtcdEnd: end},
		kv.SettingsChange{
			HistoryRetention: &settings.HistoryRetention, HistoryRetentionBytes: &settings.HistoryRetentionBytes,
			MaxKeyBytes: &settings.MaxKeyBytes, MaxValueBytes: &settings.MaxValueBytes, MaxRequestBytes: &settings.MaxRequestBytes,
			MaxRevisionKeys: &settings.MaxRevisionKeys, UndoWindow: &settings.UndoWindow, UndoWindowBytes: &settings.UndoWindowBytes,
			PreferredLeaders: &settings.PreferredLeaders,
		},
		kv.AccessChange{SetPolicy: &policy, DropPolicy: "p", SetToken: &token, DropToken: "t", Enable: true, KeepSecret: true, Edit: &edit},
		roster.MemberRecord{
			ServerID: "s-1", ID: "n1", HTTPAddr: "h:1", GossipAddr: "h:2", Nonvoter: true, Removed: true,
			Number: 7, PeerURLs: "http://h:3", Learner: true, EtcdURL: "http://h:4",
		},
		kv.Quota{Keys: 1, Bytes: 2},
		accessJSON{Enabled: true, EnabledAt: 1, Changes: 2, NeverRevoked: true},
		clusterJSON{ID: "c-1", Name: "sett", EtcdID: 8, EtcdEnd: end},
		pin{ID: "pin-7-1", Revision: 3, Expires: 4, Made: [2]uint64{7, 1}},
		restored{
			ID: 1, Revision: 2, Keys: 3, SHA256: [32]byte{4}, Repeated: true, Clock: 5, Author: "ann",
			Origin: kv.RestoreOrigin{ClusterID: "c", Revision: 6},
		},
		kv.RestoreOrigin{ClusterID: "c", Revision: 6}, kv.StandbyFork{Common: 1, Resumed: 2},
		integrity.TermStart{Term: 1, Index: 2, Clock: 3},
		replaced{
			Until: 1, Set: 2, Base: 3, Compact: 4, Rev: 5, Clock: 6, Keys: 7, Live: 8, History: 9, Digest: "hash",
			BaseClock: 10, BaseAuthor: "ann", ByCopy: true,
		},
		clock.Correction{From: 1, Offset: -2, Stopped: 3},
		checked, BackupRecord{Version: 1, Target: "/backups", Keys: "age1", Weakened: checked.Time, Checked: checked},
		rolling.Left[0], rolling, kv.RollingRecord{Version: 1, Rolling: &rolling},
	}, standbyJSON()...)
}

// Nodes reject a JSON name that they don't know. So a new or changed name needs a feature level.
func TestJSONNamesAreGolden(t *testing.T) {
	var out bytes.Buffer
	for _, v := range loggedAsJSON() {
		text, back := codec.EncodeJSON(v), reflect.New(reflect.TypeOf(v)).Interface()
		if err := codec.DecodeJSON(text, back); err != nil || !bytes.Equal(codec.EncodeJSON(back), text) {
			t.Errorf("%s was decoded as %+v: %v", text, back, err)
		}
		fmt.Fprintf(&out, "%T: %s\n", v, text)
	}
	path := filepath.Join("testdata", "names.golden")
	if *update {
		if err := os.WriteFile(path, out.Bytes(), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if want, err := os.ReadFile(path); err != nil || !bytes.Equal(out.Bytes(), want) {
		t.Errorf("the JSON is\n%s\nand was\n%s\n%v", out.Bytes(), want, err)
	}
}

// Without a tag, a new name of a Go field would change the format. A field that is not set would escape the golden file.
func TestLoggedFieldsAreTaggedAndSet(t *testing.T) {
	t.Parallel()
	for _, value := range loggedAsJSON() {
		for field, v := range reflect.ValueOf(value).Fields() {
			if tag := field.Tag.Get("json"); field.IsExported() && tag != "-" && (tag == "" || v.IsZero()) {
				t.Errorf("the field %s of %T has no JSON name, or is not set in loggedAsJSON", field.Name, value)
			}
		}
	}
}
