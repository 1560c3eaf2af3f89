//go:build e2e

// Package etcd runs etcd's own tests, unchanged: the suites common, e2e and integration.
package etcd

import (
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	_ "go.etcd.io/etcd/tests/v3/common" // keeps the suites' dependencies in go.mod
	_ "go.etcd.io/etcd/tests/v3/e2e"
	_ "go.etcd.io/etcd/tests/v3/framework/integration"

	"github.com/settkv/sett/scripts/conformance/rig"
)

// suite is a package of etcd's tests. Its patterns are alternatives, separated by white space, for a whole name after "Test".
type suite struct {
	dir string
	// The tests are those that match all, and don't match except. Those that are left out skip themselves, need etcd's internals
	// or a special build, or are not reliable on etcd itself.
	all, except string
	// quick chooses those that run with TEST_LONG=0.
	quick string
}

var suites = []suite{
	{
		dir: "common", all: `.*`, except: `(Downgrade|MoveLeader|Snapshot)With.*Auth`,
		quick: `Auth(Enable|Disable|PrefixPerm|Txn|RoleUpdate|MemberList) KVPut RootRole RoleGrantRevokePermission UserChangePassword`,
	},
	{
		dir: "e2e",
		// CtlV3Lock and CtlV3Elect interrupt etcdctl 200 ms after its start, which may be before it handles signals.
		all: `CtlV3(AuthCertCN|DefragOffline|DialWithHTTPScheme|Get.*|Put.*|DelTimeout|.*Read|LockWithCmd)
			CtlV3(MakeMirror.*|MoveLeader.*|Snapshot|Version)
			CtlV3LeaseKeepAlive(No|Client.*)TLS CtlV3Member(Add|List.*|Update) CtlV3Watch(ClientTLS|.*NoTLS|Timeout) Curl.*
			ClusterVersion Etcd(MultiPeer|PeerCNAuth|TLSVersion) ForceNewCluster Gateway GracefulShutdown GrpcProxyAutoSync
			NoErrorLogs.* ServerJsonLogging StartWatcherFrom.* TxnRangeConsistency V3MetricsInsecure`,
		except: `CtlV3Get(AuthStatus|.*GRPCOnly) CurlV3(Auth.+|_MaxStreams.*|CipherSuitesMismatch)`,
		quick: `CtlV3(Snapshot|Member(Add|List|Update)|AuthCertCN|LockWithCmd)
			CurlV3(Auth|KV.*|ClusterOperations|MaintenanceSnapshot) ServerJsonLogging`,
	},
	{
		dir: "integration",
		all: `Election.* STM.* TLSGRPC.* GRPCStreamRequireLeader KVWithEmptyValue MoveLeader(Error|Service) TxnRange.*
			V3(Compact|Delete|Election|Get|Hash|Large|Lease|Lock|Put|Range|TooLarge|Txn).*`,
		except: `V3Lease(Checkpoint|.*Stress.*|.*CatchError|.*LeaderChanged) V3PutRestart V3RangeStreamWrite.*`,
		quick:  `STM.* V3Txn.*`,
	},
	{
		dir: "integration/clientv3", all: `.*`,
		except: `CompactionHash .*OrderViolation MaintenanceSnapshot.*(Inflight|Timeout) MaxLearnerInCluster MemberPromote(MemberNotLearner)? TxnReadRetry`,
		quick:  `Member.* User.* Namespace.* MaintenanceSnapshotContentDigest`,
	},
	{dir: "integration/clientv3/concurrency", all: `.*`, quick: `.*`},
	{dir: "integration/clientv3/connectivity", all: `.*`, except: `.*InflightSerializableGetOnRestart`},
	{dir: "integration/clientv3/experimental/recipes", all: `.*`},
	{dir: "integration/clientv3/lease", all: `.*`, except: `LeaseKeepAliveHandleFailure`},
	{dir: "integration/clientv3/naming", all: `.*`},
	{dir: "integration/clientv3/watch", all: `.*`, except: `V3NoEventsLostOnCompact V3WatchRestoreSnapshotUnsync Watch(ResumeAfterDisconnect|WithRequireLeader)`},
	{dir: "integration/proxy/grpcproxy", all: `.*`},
}

func matches(pattern, name string) bool {
	return regexp.MustCompile("^Test(" + strings.Join(strings.Fields(pattern), "|") + ")$").MatchString(name)
}

func TestSuites(t *testing.T) {
	bin := rig.Tools(t, "etcdctl", "etcdutl")
	rig.Must(t, os.Symlink(rig.Program(t), filepath.Join(bin, "etcd")))
	source, modfile := copySuites(t)
	long := os.Getenv("TEST_LONG") != "0"
	for _, s := range suites {
		if !long && s.quick == "" {
			continue
		}
		t.Run(path.Base(s.dir), func(t *testing.T) {
			build, flags := []string{"-tags=e2e"}, []string{"-bin-dir", bin}
			if strings.HasPrefix(s.dir, "integration") {
				build, flags = []string{"-modfile", modfile}, nil
			}
			s.run(t, rig.Suite(t, "suite.test", module+"/"+s.dir, build...), long, func(t *testing.T, args ...string) *exec.Cmd {
				cmd := rig.Alone(t, append(args, flags...)...) // the tests use fixed ports and leave servers behind
				cmd.Dir = filepath.Join(source, s.dir)
				cmd.Env = append(cmd.Env, "E2E_TEST_MINIMAL=1", "CONFORMANCE_SERVER="+filepath.Join(bin, "etcd"))
				return cmd
			})
		})
	}
}

// run runs the chosen tests of s, which are compiled into program.
func (s suite) run(t *testing.T, program string, long bool, start rig.Starter) {
	names := slices.DeleteFunc(rig.List(t, program, "^Test", start), func(name string) bool { return !matches(s.all, name) || matches(s.except, name) })
	failing := knownToFail[path.Base(s.dir)]
	for _, name := range failing {
		if !slices.Contains(names, name) {
			t.Errorf("%s is known to fail, but is not one of the chosen tests", name)
		}
	}
	for _, name := range names {
		if !long && !matches(s.quick, name) {
			continue
		}
		t.Run(name, func(t *testing.T) {
			if slices.Contains(failing, name) {
				t.Skip("SKIPPED: it is known to fail; docs/etcd/api.md says why")
			}
			t.Parallel()
			rig.Pass(t, program, name, start)
		})
	}
}
