package importrules

const module = "github.com/settkv/sett"

// ours lists which packages of Sett each package may import. Packages are named by their directory. All other imports of
// this module are forbidden.
var ours = map[string][]string{
	// The parsers for the values and files that people give.
	everywhere:       {"internal/input"},
	"internal/input": {},

	// The command line. It needs kv for the codes that determine exit codes.
	"cmd/sett": {"internal/bench", "internal/etcdimport", "backup/diff", "backup/target", "wire", "node", "client", "config", "kv", "backup", "internal/files", "internal/sleep", "internal/devcluster", "internal/etcdflags", "internal/listener", "internal/dump"},
	// The load generator of sett bench and scripts/bench.
	"internal/bench": {"client", "kv", "internal/sleep"},
	// Translates the flags of etcd.
	"internal/etcdflags": {"kv", "peer"},
	// Runs the processes of sett dev.
	"internal/devcluster": {"client", "kv", "internal/files"},
	// Assembles a node from all other packages.
	"node": {"kv", "config", "engine", "fsm", "snapshot", "raftstore", "consensus", "cluster", "peer", "replica", "httpapi", "internal/etcdapi", "internal/tracing", "backup/schedule", "backup/target", "internal/files", "internal/format1", "internal/seldom", "internal/sleep", "internal/budget", "internal/gate", "internal/listener"},

	// Offers the whole store on every node.
	"internal/maintenance": {"kv", "fsm", "cluster", "internal/sleep"},
	"replica":              {"kv", "fsm", "consensus", "cluster", "peer", "internal/maintenance", "internal/sleep", "internal/budget", "internal/arrival"},

	// The API, its client and the configuration. None of them imports another.
	"httpapi": {"kv", "wire", "backup", "internal/budget", "internal/gate", "internal/listener", "internal/locks", "internal/dump", "internal/arrival", "internal/console", "internal/stack"},
	"client":  {"kv", "wire", "internal/sleep"},
	"config":  {"kv", "internal/files"},
	// The files of the web console.
	"internal/console": {},
	// Accepts the connections of all front ends.
	"internal/listener": {"kv", "internal/seldom"},
	// The limits, the rules and the audit log of all front ends.
	"internal/gate": {"kv", "backup", "internal/budget", "internal/listener", "internal/seldom", "internal/sleep"},
	// Exports the calls of the gate as traces.
	"internal/tracing": {"kv", "wire", "internal/gate", "internal/seldom"},
	// The front end for etcd's clients.
	"internal/etcdapi": {"kv", "internal/budget", "internal/gate", "internal/listener", "internal/locks", "internal/sleep"},
	// Reads the data of etcd as a backup.
	"internal/etcdimport": {"kv", "engine"},
	// Locks and elections, for all front ends.
	"internal/locks": {"kv", "internal/gate", "internal/sleep"},
	// The types that httpapi and client exchange.
	"wire": {"kv"},
	// Converts the files of sett import to the lines of a bulk load.
	"internal/dump": {"kv", "wire"},

	// Connections between nodes, and the packages that use them.
	"peer":      {"kv", "internal/seldom", "internal/stack"},
	"cluster":   {"kv", "peer", "internal/files", "internal/seldom", "internal/sleep"},
	"consensus": {"kv", "peer", "internal/seldom", "internal/sleep"},

	"fsm":      {"kv", "engine", "snapshot", "internal/budget", "internal/clock", "internal/lthash", "internal/watch"},
	"snapshot": {"kv", "engine", "internal/files", "internal/framing"},

	// Watch fan-out and the cluster clock, which are not replicated state.
	"internal/watch": {"kv", "internal/budget"},
	"internal/clock": {},

	// The set hash of the digest.
	"internal/lthash": {},

	// Reads data directories of format 1, for sett node upgrade.
	"internal/format1": {"kv", "snapshot", "internal/badgerkit", "internal/framing"},

	// The format of backup files, the places where they are kept, and scheduled backups.
	"backup":           {"kv", "internal/framing"},
	"backup/diff":      {"kv", "engine"},
	"backup/target":    {"internal/files", "internal/awsconfig"},
	"backup/schedule":  {"kv", "backup", "backup/target", "internal/sleep"},
	"internal/framing": {"kv"},
	// Finds the endpoints and credentials of buckets.
	"internal/awsconfig": {},

	// The lowest level. Both packages that open Badger databases use badgerkit.
	"engine":             {"internal/badgerkit", "internal/files", "internal/sleep"},
	"raftstore":          {"internal/badgerkit", "internal/files"},
	"internal/badgerkit": {"internal/files", "internal/sleep"},
	"internal/budget":    {"kv"},
	"internal/files":     {},
	"internal/arrival":   {},
	"internal/stack":     {},
	"internal/seldom":    {},
	"internal/sleep":     {},
	"kv":                 {},

	// A cluster in one process for tests, and its network, which injects faults.
	"internal/testing/testcluster": {"node", "config", "cluster", "internal/testing/blackbox", "internal/testing/faultnet", "internal/testing/histories", "internal/sleep"},
	"internal/testing/faultnet":    {},
	"internal/testing/histories":   {"internal/sleep"},

	// The examples use only what users can import.
	"examples":          {},
	"examples/election": {"client", "kv"},

	// Separates the long tests from the quick ones.
	"internal/testing/long": {},
	// A real single node for the tests of front ends.
	"internal/testing/testnode": {"node", "config", "cluster", "kv", "internal/sleep"},
	// Keeps tests away from cloud accounts and metadata services.
	"internal/testing/nocloud": {},
	// Simulates crashes.
	"internal/testing/crash": {},

	// Tests that use Sett as a user does, and their tools.
	"internal/testing/blackbox":    {"internal/sleep"},
	"internal/testing/compat":      {"internal/testing/blackbox"},
	"internal/testing/faulttest":   {"client", "internal/sleep", "internal/testing/blackbox", "internal/testing/histories"},
	"internal/testing/faultdisk":   {"internal/sleep"},
	"internal/testing/soak":        {"client", "kv", "wire", "internal/testing/blackbox", "internal/testing/faultdisk", "internal/testing/histories", "internal/sleep"},
	"scripts/soak":                 {"internal/testing/soak"},
	"internal/testing/importrules": {},
	"scripts/bench":                {"internal/bench", "client", "kv", "internal/testing/nocloud", "internal/testing/blackbox", "internal/sleep"},
	"scripts/smoke":                {"internal/testing/blackbox", "client", "kv"},
}

// oursInTests lists the packages that only the test files of a package may import.
var oursInTests = map[string][]string{
	"examples":                     {"client", "kv", "internal/testing/blackbox"},
	"client":                       {"internal/testing/faultnet"},
	"cmd/sett":                     {"internal/testing/blackbox", "internal/testing/faultnet", "internal/testing/crash"},
	everywhere:                     {"internal/testing/long", "internal/testing/nocloud"},
	"internal/tracing":             {"config", "node", "internal/testing/testnode"},
	"internal/locks":               {"replica", "internal/sleep", "internal/testing/testnode"},
	"internal/gate":                {"config", "httpapi", "node", "internal/testing/testnode"},
	"httpapi":                      {"client", "config", "node", "replica", "internal/testing/faultnet", "internal/testing/testnode"},
	"internal/etcdapi":             {"config", "node", "internal/testing/testnode", "internal/testing/blackbox"},
	"peer":                         {"internal/testing/faultnet"},
	"cluster":                      {"internal/testing/faultnet"},
	"consensus":                    {"internal/testing/faultnet"},
	"internal/testing/testcluster": {"kv", "engine", "fsm", "snapshot", "peer", "replica", "httpapi"},
	"internal/badgerkit":           {"internal/testing/crash"},
	"engine":                       {"internal/testing/crash"},
	"raftstore":                    {"internal/testing/crash"},
	"snapshot":                     {"internal/testing/crash"},
	"fsm":                          {"internal/testing/crash"},
	"backup":                       {"internal/badgerkit"},
}

// reach is the part of a package that may import a library.
type reach int

const (
	anywhere reach = iota + 1
	// oneFile allows one file of the package, which adapts the library for the others.
	oneFile
	// inTests allows only the test files of the package.
	inTests
)

// everywhere is a key in ours, doors and oursInTests that stands for every package.
const everywhere = "*"

// doors lists which packages may import each third-party library. The longest import path that matches applies. A
// library that is not listed is forbidden.
var doors = map[string]map[string]reach{
	"github.com/hashicorp/raft": {
		"raftstore": anywhere, "consensus": anywhere, "fsm": oneFile, "snapshot": oneFile, "internal/format1": oneFile, "node": inTests, "internal/testing/testcluster": inTests,
	},
	"github.com/BBVA/raft-badger": {"raftstore": anywhere, "internal/format1": oneFile},
	"github.com/dgraph-io/badger/v2": {
		"engine": anywhere, "raftstore": anywhere, "internal/badgerkit": anywhere, "internal/format1": anywhere, "backup": inTests, "internal/framing": inTests,
	},
	"github.com/golang/snappy":           {"internal/badgerkit": anywhere},
	"github.com/dgraph-io/ristretto":     {"internal/badgerkit": anywhere},
	"github.com/dgryski/go-farm":         {"internal/badgerkit": anywhere},
	"github.com/hashicorp/memberlist":    {"cluster": anywhere},
	"github.com/gorilla/mux":             {"httpapi": anywhere},
	"golang.org/x/net/http2/hpack":       {"internal/listener": oneFile, "httpapi": inTests},
	"github.com/go-json-experiment/json": {"wire": anywhere, "internal/dump": anywhere},
	"go.yaml.in/yaml":                    {"config": anywhere, "internal/etcdflags": oneFile, "internal/testing/compat": inTests},
	"github.com/spf13/pflag":             {"config": anywhere, "cmd/sett": anywhere},
	"github.com/spf13/cobra":             {"cmd/sett": anywhere},
	"go.etcd.io/etcd/api/v3/version":     {"cmd/sett": oneFile, "internal/etcdapi": anywhere},

	"github.com/prometheus/client_golang": {
		"httpapi": anywhere, "internal/etcdapi": oneFile, "consensus": anywhere, "node": anywhere,
	},
	// raft logs to hclog; consensus converts this to log/slog.
	"github.com/hashicorp/go-hclog": {"consensus": anywhere, "raftstore": inTests},
	"github.com/cenkalti/backoff":   {"backup/target": anywhere, "client": anywhere, "internal/awsconfig": oneFile},
	"github.com/google/uuid":        {"cluster": anywhere, "node": anywhere},
	"github.com/gofrs/flock":        {"node": anywhere, "internal/devcluster": oneFile, "cmd/sett": oneFile},
	// Keeps the keys that a transaction changes in order, for reads of ranges.
	"github.com/google/btree":               {"fsm": anywhere},
	"golang.org/x/sync/errgroup":            {"internal/bench": anywhere, "scripts/bench": anywhere, "cmd/sett": anywhere, "internal/testing/testcluster": inTests},
	"golang.org/x/sync/semaphore":           {"consensus": anywhere, "replica": anywhere},
	"golang.org/x/sys":                      {"peer": oneFile, "cmd/sett": oneFile, "internal/badgerkit": anywhere, "internal/lthash": oneFile, "internal/testing/faulttest": oneFile, "internal/testing/faultdisk": oneFile, "internal/testing/soak": anywhere},
	"github.com/klauspost/compress":         {"backup": anywhere, "internal/badgerkit": oneFile},
	"filippo.io/age":                        {"backup": oneFile, "internal/testing/compat": inTests},
	"golang.org/x/time/rate":                {"cmd/sett": oneFile, "internal/gate": oneFile},
	"golang.org/x/term":                     {"cmd/sett": oneFile},
	"github.com/schollz/progressbar":        {"cmd/sett": oneFile},
	"github.com/KimMachineGun/automemlimit": {"cmd/sett": oneFile},
	"github.com/pbnjay/memory":              {"node": oneFile},
	"github.com/minio/minio-go":             {"backup/target": anywhere, "internal/awsconfig": anywhere},
	"gopkg.in/ini.v1":                       {"internal/awsconfig": oneFile},
	"golang.org/x/crypto/x509roots":         {"backup/target": oneFile},

	"go.opentelemetry.io":            {"internal/tracing": anywhere},
	"golang.org/x/net/http/httpguts": {"internal/tracing": oneFile},

	// etcd's protocol and files. No package imports etcd's server.
	"go.etcd.io/etcd/api/v3":     {"internal/tracing": inTests, "internal/etcdapi": anywhere, "internal/etcdimport": anywhere, "cmd/sett": inTests, "internal/testing/soak": anywhere},
	"google.golang.org/grpc":     {"internal/tracing": inTests, "internal/etcdapi": anywhere, "internal/etcdimport": anywhere, "internal/testing/soak": anywhere},
	"google.golang.org/protobuf": {"internal/tracing": inTests, "scripts/bench": oneFile, "internal/etcdapi": anywhere, "internal/etcdimport": anywhere, "cmd/sett": inTests},
	"go.etcd.io/bbolt":           {"internal/etcdimport": oneFile, "cmd/sett": inTests},
	"go.etcd.io/etcd/client/v3":  {"internal/bench": oneFile, "scripts/bench": anywhere, "internal/etcdapi": inTests, "internal/testing/soak": anywhere},
	"go.uber.org/zap":            {"internal/bench": oneFile, "internal/etcdapi": inTests, "internal/testing/soak": anywhere},

	"github.com/hashicorp/go-metrics":       {"consensus": inTests},
	"github.com/johannesboyne/gofakes3":     {"backup/target": inTests, "cmd/sett": inTests},
	"github.com/pb33f/libopenapi":           {"httpapi": inTests},
	"github.com/pb33f/libopenapi-validator": {"httpapi": inTests},
	"github.com/prometheus/client_model/go": {everywhere: inTests},
	"github.com/hanwen/go-fuse/v2":          {"internal/testing/faultdisk": oneFile},
	"pgregory.net/rapid":                    {everywhere: inTests},
	"github.com/anishathalye/porcupine":     {"internal/testing/histories": anywhere, "internal/testing/soak": oneFile, "internal/testing/testcluster": inTests, "internal/testing/faulttest": inTests},
}

// banned lists forbidden packages of the standard library, with the reason and the exceptions.
var banned = map[string]ban{
	// cluster and consensus need it for the loggers of memberlist and raft.
	"log": {why: "log/slog is passed in; nothing is global", except: []string{"cluster", "consensus"}},
	// cmd/sett serves them at debug-addr, and nothing serves http.DefaultServeMux.
	"net/http/pprof": {why: "it registers itself with http.DefaultServeMux", except: []string{"cmd/sett"}},
	"expvar":         {why: "it registers itself with http.DefaultServeMux", except: []string{"cmd/sett"}},
}

type ban struct {
	why    string
	except []string
}

// impure lists packages that the state machine must not import, except in its tests. Invariant (pure apply): the
// result of a command depends on the state and the log only.
var impure = map[string][]string{
	"fsm": {"math/rand/v2", "crypto/rand", "os", "net", "net/http"},
}
