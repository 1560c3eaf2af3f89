package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/settkv/sett/internal/base/author"
	"github.com/settkv/sett/internal/base/expect"
	"github.com/settkv/sett/internal/base/feature"
	"github.com/settkv/sett/internal/state/codec"
	"github.com/settkv/sett/internal/state/command"
	"github.com/settkv/sett/internal/testing/check"
	"github.com/settkv/sett/kv"
)

// biggestPolicy has the most prefixes and ranges, and nearly all the bytes that they may have.
func biggestPolicy() *kv.Policy {
	p := &kv.Policy{Name: "big"}
	all := []kv.Permission{kv.PermissionRead, kv.PermissionWrite, kv.PermissionDelete, kv.PermissionWatch}
	for i := range kv.MaxPolicyRules {
		p.Rules = append(p.Rules, kv.Rule{Prefix: fmt.Sprintf("%065d", i), Rights: all})
	}
	for i := range kv.MaxPolicyRanges {
		p.Ranges = append(p.Ranges, kv.RangeRule{Range: kv.PrefixRange(fmt.Sprintf("%026d", i)), Rights: all})
	}
	return p
}

func TestBiggestPolicyIsStoredInPieces(t *testing.T) {
	t.Parallel()
	m, big := newMachine(t), biggestPolicy()
	check.Must(t, big.Check())
	set := EncodeAccess(kv.AccessChange{SetPolicy: big})
	if level := CommandLevel(set); level != feature.BigMetadata {
		t.Errorf("the command has level %d", level)
	}
	if r := m.apply(EncodeLevel(feature.Level4), set)[1]; r.Err == nil || r.Err.Code != kv.CodeTooLarge {
		t.Fatalf("at level 4: %v", r.Err)
	}
	m.apply(EncodeLevel(Level))
	for _, next := range []kv.AccessChange{{SetPolicy: &kv.Policy{Name: big.Name}}, {DropPolicy: big.Name}} {
		m.apply(set)
		sum := m.metadata.access.sums[big.Name]
		m.restart()
		if a := m.metadata.access; len(a.policies[big.Name].Ranges) != len(big.Ranges) || a.sums[big.Name] != sum {
			t.Fatal("a restart has changed the policy")
		}
		stored := strings.Contains(m.dump(), "more/2/policy/big")
		m.apply(EncodeAccess(next))
		if left := strings.Contains(m.dump(), metaMore); !stored || left {
			t.Errorf("pieces were stored: %t; some are left: %t", stored, left)
		}
	}
}

func TestAnyMetadataMayExceedOneValue(t *testing.T) {
	t.Parallel()
	m, keys := newMachine(t), strings.Repeat("key\n", command.MaxMetadataBytes/2)
	m.apply(EncodeLevel(Level), EncodeBackupRecord(BackupRecord{Keys: keys}))
	by := author.Author{Name: strings.Repeat("<", 512)} // JSON has six bytes for each
	for id := range uint64(maxReplaced) {
		m.mustTxn(put("k", "v"))
		m.mustApply(EncodeRestoreBegin(id+1, 0))
		m.mustApply(append(command.AppendAuthor(nil, by), EncodeRestoreSwitch(id+1, 0, 0, [32]byte{byte(id)})...))
	}
	m.restart()
	if r, _ := m.BackupRecord(); r.Keys != keys || !strings.Contains(m.dump(), pieceName(metaReplaced, 1)) {
		t.Errorf("%d bytes of keys are stored, or the replaced data sets fit one value", len(r.Keys))
	}
	_, err := m.Trim(t.Context()) // it reads the list from the disk
	check.Must(t, err)
}

func TestEditThatMakesARoleBigNeedsItsLevel(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.apply(EncodeLevel(feature.Level4), EncodeAccess(kv.AccessChange{SetPolicy: &kv.Policy{Name: "big"}}))
	for i, rejected := 0, false; !rejected; i++ {
		keys := kv.Range{Start: sizedKey(i, 4000) + "a", End: sizedKey(i, 4000) + "z"}
		rule := kv.RangeRule{Range: keys, Rights: []kv.Permission{kv.PermissionRead}}
		cmd := EncodeAccess(kv.AccessChange{Edit: &kv.AccessEdit{Kind: kv.EditGrantRange, Policy: "big", Rule: rule}})
		level, err := m.LevelNeeded(cmd), m.apply(cmd)[0].Err
		rejected = err != nil
		if rejected != (level == feature.BigMetadata) {
			t.Fatalf("grant %d needs level %d, and level 4 says: %v", i, level, err)
		}
	}
}

// An older follower would stop at such a command, although this version rejects it.
func TestEveryCommandWithABigPolicyNeedsItsLevel(t *testing.T) {
	t.Parallel()
	for want, p := range map[uint64]*kv.Policy{feature.Level4: {Name: "small"}, feature.BigMetadata: biggestPolicy()} {
		mirror := command.Mirror{Policies: []command.Mirrored[kv.Policy]{{Entry: *p}}}
		set := EncodeAccess(kv.AccessChange{SetPolicy: p})
		for name, cmd := range map[string][]byte{
			"conditional": command.EncodeIf(command.KindPolicyIf, expect.Condition{Kind: expect.Tagged, Tag: 300}, set),
			"standby":     command.Standby{Step: command.StandbyAccess, Version: 1}.Encode(codec.EncodeJSON(mirror)),
		} {
			if got := CommandLevel(cmd); got != want {
				t.Errorf("the %s command for the policy %s has level %d, want %d", name, p.Name, got, want)
			}
		}
	}
}
