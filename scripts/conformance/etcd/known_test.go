//go:build e2e

package etcd

import (
	"os"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/settkv/sett/scripts/conformance/rig"
)

// knownToFail has the tests that pass on etcd and fail on Sett, by the last element of their suite's directory. They are skipped.
var knownToFail = map[string][]string{
	"e2e":          {"TestCtlV3DefragOffline", "TestCtlV3GetFormat", "TestGateway", "TestGrpcProxyAutoSync"},
	"integration":  {"TestMoveLeaderError", "TestV3RangeStreamPartialThenCompacted"},
	"clientv3":     {"TestKVPutWithRequireLeader", "TestMaintenanceMoveLeader", "TestMaintenanceStatus"},
	"connectivity": {"TestDropReadUnderNetworkPartition"},
	"watch": {
		"TestV3WatchProgressWaitsForSync", "TestWatchFragmentDisable", "TestWatchFragmentDisableWithGRPCLimit", "TestWatchFragmentEnable",
		"TestWatchFragmentEnableWithGRPCLimit",
	},
}

func TestKnownFailuresAreDocumented(t *testing.T) {
	page, err := os.ReadFile("../../../docs/etcd/api.md")
	rig.Must(t, err)
	for base, names := range knownToFail {
		if !slices.ContainsFunc(suites, func(s suite) bool { return path.Base(s.dir) == base }) {
			t.Errorf("there is no suite %s", base)
		}
		for _, name := range names {
			if !strings.Contains(string(page), "`"+name+"`") {
				t.Errorf("docs/etcd/api.md lacks `%s` of the suite %s; say there why it fails, or make it pass", name, base)
			}
		}
	}
}
