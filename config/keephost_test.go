package config

import (
	"net/netip"
	"testing"

	"github.com/settkv/sett/internal/roster"
)

func TestMemberKeepsAnAddressThatItStillHas(t *testing.T) {
	own := []netip.Addr{netip.MustParseAddr("10.1.0.1"), netip.MustParseAddr("10.2.0.1")}
	for recorded, want := range map[string]string{"10.1.0.1": "10.1.0.1:80", "10.3.0.1": "10.2.0.1:80"} {
		c := Config{HTTPAdvertise: "10.2.0.1:80", RaftAdvertise: "given:70"}
		c.derived[0] = derivedAddr{":80", c.HTTPAdvertise}
		c.keepHost(roster.MemberRecord{HTTPAddr: recorded + ":80", GossipAddr: recorded + ":79"}, own)
		if c.HTTPAdvertise != want || c.RaftAdvertise != "given:70" {
			t.Errorf("with %s in the record: %s and %s", recorded, c.HTTPAdvertise, c.RaftAdvertise)
		}
	}
}
