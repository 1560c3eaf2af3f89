package consensus

import (
	"slices"
	"testing"

	"github.com/hashicorp/raft"
)

func TestSurvivorSingle(t *testing.T) {
	configuration := func(ids ...string) []byte {
		var c raft.Configuration
		for _, id := range ids {
			c.Servers = append(c.Servers, raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(id + ":7000"), Suffrage: raft.Nonvoter})
		}
		return raft.EncodeConfiguration(c)
	}
	entry := func(index, term uint64, servers ...string) *raft.Log {
		l := &raft.Log{Index: index, Term: term, Type: raft.LogCommand}
		if servers != nil {
			l.Type, l.Data = raft.LogConfiguration, configuration(servers...)
		}
		return l
	}
	for name, c := range map[string]struct {
		snapshot    []string // configuration of a snapshot of entry 5, term 2
		log         []*raft.Log
		term, index uint64
		removed     bool
	}{
		"log":                          {nil, []*raft.Log{entry(1, 1, "a", "b", "c"), entry(2, 3)}, 3, 2, false},
		"snapshot":                     {[]string{"a", "b"}, nil, 2, 5, false},
		"snapshot and log":             {[]string{"a", "b"}, []*raft.Log{entry(5, 2), entry(6, 2)}, 2, 6, false},
		"log replaced by the snapshot": {[]string{"a", "b"}, []*raft.Log{entry(5, 1), entry(6, 1, "b")}, 2, 5, false},
		"newer log replaced by it":     {[]string{"a", "b"}, []*raft.Log{entry(5, 3), entry(6, 3, "b")}, 2, 5, false},
		"removed":                      {[]string{"a", "b"}, []*raft.Log{entry(6, 2, "b"), entry(7, 2)}, 2, 7, true},
	} {
		t.Run(name, func(t *testing.T) {
			logs := raft.NewInmemStore()
			if err := logs.StoreLogs(c.log); err != nil {
				t.Fatal(err)
			}
			s := Survivor{ServerID: "a", Logs: logs}
			if c.snapshot != nil {
				s.Index, s.Term, s.Configuration = 5, 2, configuration(c.snapshot...)
			}
			if term, index, err := s.Last(); err != nil || term != c.term || index != c.index {
				t.Errorf("the last entry has term %d and index %d, want %d and %d; %v", term, index, c.term, c.index, err)
			}
			got, err := s.Single([]byte("payload"))
			if c.removed {
				if err == nil {
					t.Errorf("a removed server was accepted: %v", got)
				}
				return
			}
			if err != nil || len(got) != 2 {
				t.Fatalf("%v, %v", got, err)
			}
			for i, l := range got {
				if l.Term != c.term || l.Index != c.index+1+uint64(i) {
					t.Errorf("entry %d has term %d and index %d", i, l.Term, l.Index)
				}
			}
			want := []raft.Server{{ID: "a", Address: "a:7000", Suffrage: raft.Voter}}
			if servers := raft.DecodeConfiguration(got[0].Data).Servers; !slices.Equal(servers, want) || string(got[1].Data) != "payload" {
				t.Errorf("the entries hold %v and %q", servers, got[1].Data)
			}
		})
	}
}
