package httpapi

import (
	"errors"
	"strings"
	"testing"

	"github.com/settkv/sett/kv"
)

func TestLongBoundWithoutStampIsAccepted(t *testing.T) {
	if err := checkStamp("ours", 7, kv.Scan{Range: kv.Range{Start: strings.Repeat("k", 2*stampBytes)}}); err != nil {
		t.Error(err)
	}
}

func TestStampOfTheLastReleaseNamesItsCluster(t *testing.T) {
	// 0.3.0 writes this bound at revision 7 of the cluster "ours".
	const bound = "a\x00\x00\xce\x50\x1b\x52\x62\x10\x31\xba\x45\xa1\x14\x1e\x75\x5b\xd5\xfd"
	for _, rest := range []kv.Scan{{Range: kv.Range{Start: bound}}, {Range: kv.Range{End: bound}, Reverse: true}} {
		for cluster, want := range map[string]error{"ours": nil, "theirs": kv.ErrCompacted, "": kv.ErrNotReady} {
			if err := checkStamp(cluster, 7, rest); !errors.Is(err, want) {
				t.Errorf("%+v at cluster %q: got %v, want %v", rest, cluster, err, want)
			}
		}
	}
}

func checkStamp(cluster string, rev kv.Revision, rest kv.Scan) error {
	return cursor{rev: rev, rest: rest}.checkCluster(cluster)
}
