package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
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
	by := request.Author{Name: strings.Repeat("<", 512)} // JSON has six bytes for each
	for id := range uint64(maxReplaced) {
		m.mustTxn(put("k", "v"))
		m.mustApply(EncodeRestoreBegin(id+1, 0))
		m.mustApply(append(command.AppendAuthor(nil, by), encodeSwitch(id+1, 0, 0, [32]byte{byte(id)})...))
	}
	m.restart()
	if r, _ := m.BackupRecord(); r.Keys != keys || !strings.Contains(m.dump(), pieceName(metaReplaced, 1)) {
		t.Errorf("%d bytes of keys are stored, or the replaced data sets fit one value", len(r.Keys))
	}
	_, err := m.Trim(t.Context()) // it reads the list from the disk
	check.Must(t, err)
}
