package formation

import (
	"reflect"
	"testing"

	"github.com/settkv/sett/cluster/gossip"
)

func TestOriginsThatStayApart(t *testing.T) {
	restored := Origin{Cluster: 1, Member: 1, Snapshot: 7}
	for name, tt := range map[string]struct {
		other Origin
		apart bool
	}{
		"the same restore": {Origin{Cluster: 1, Member: 2, Snapshot: 7}, false},
		"unknown files":    {Origin{}, false},
		"another token":    {Origin{Cluster: 2, Member: 2, Snapshot: 7}, true},
		"another snapshot": {Origin{Cluster: 1, Member: 2, Snapshot: 8}, true},
		"not restored":     {Origin{Cluster: 1, Member: 2, Applied: 99}, true},
	} {
		for _, got := range []bool{
			restored.Excludes(gossip.Meta{Origin: tt.other.encode()}),
			tt.other.Excludes(gossip.Meta{Origin: restored.encode()}),
			tt.other.Excludes(gossip.Meta{ClusterID: restoreMark + restored.restore()}),
		} {
			if got != tt.apart {
				t.Errorf("%s: apart is %t", name, got)
			}
		}
	}
}

func TestOriginSurvivesItsEncoding(t *testing.T) {
	own := Origin{Cluster: 1 << 63, Member: 2, Snapshot: 3, Applied: 4, Voters: []uint64{2, 1 << 62}}
	for text, want := range map[string]Origin{own.encode(): own, "": {}} {
		if got := OriginOf(gossip.Meta{Origin: text}); !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}
