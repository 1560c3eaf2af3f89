package takeover

import (
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/test/check"
)

func TestOnlyVotersOfSettVoteInEtcd(t *testing.T) {
	r := memberView{
		clusterID: "c", self: "a", securePeers: true,
		servers: []roster.Server{{ID: "a", Addr: "a:1", Voter: true}, {ID: "catching up", Addr: "b:1"}},
		records: []roster.MemberRecord{
			{ServerID: "a", ID: "m0"},
			{ServerID: "catching up", ID: "m1", Number: 2, PeerURLs: "http://b:2"},
			{ServerID: "unstarted", Number: 3, PeerURLs: "http://c:1"},
			{ServerID: "removed", Number: 4, Removed: true},
		},
	}
	m, notes, err := r.member()
	check.Must(t, err)
	want := []roster.ListedMember{
		{Number: roster.NumberOf("a"), Name: "m0", PeerURLs: []string{"https://a:1"}},
		{Number: 2, Name: "m1", PeerURLs: []string{"http://b:2"}, Learner: true},
	}
	if !reflect.DeepEqual(m.Members, want) || m.ID != want[0].Number {
		t.Errorf("got %+v", m)
	}
	if len(notes) != 2 || !strings.Contains(notes[1], "3 at http://c:1") {
		t.Errorf("the notes are %q", notes)
	}
	r.self = "removed"
	if _, _, err := r.member(); !errors.Is(err, errNoMember) {
		t.Errorf("a removed member: %v", err)
	}
}
