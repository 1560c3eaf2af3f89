package importrules

const (
	module = "github.com/settkv/sett"
	badger = "github.com/dgraph-io/badger/v2"
)

// ours lists which packages of Sett each package may import. Packages are named by their directory. All other imports of
// this module are forbidden.
var ours = map[string][]string{
	// The parsers for the values and files that people give, the time of day, and the sign on each port of a node.
	everywhere:               {"internal/base/input", "internal/base/daytime", "internal/base/signpost"},
	"internal/base/signpost": {},
	"internal/base/input":    {},
	"internal/base/daytime":  {"kv"},

	// The command line. It needs kv for the codes that determine exit codes.
	"cmd/sett": {"internal/cli/rolling", "internal/cli/badgerimport", "internal/storage/badgerdir", "internal/state/setup", "internal/cli/backups", "internal/cli/contexts", "internal/cli/supervise", "internal/cli/bench", "internal/cli/kubebench", "internal/cli/etcdimport", "backup/diff", "backup/target", "wire", "node", "client", "config", "kv", "backup", "internal/base/files", "internal/base/sleep", "internal/cli/devcluster", "internal/cli/etcdflags", "internal/front/dump", "internal/cli/advice", "internal/cli/survey", "internal/cli/daemon", "internal/cli/cmdline", "internal/cli/manpage", "internal/cli/certs", "internal/front/etcdauth", "internal/state/accessedit", "internal/storage/archive", "internal/storage/manifest", "internal/storage/badgerfile"},
	// Lists, verifies and restores chains of backup files.
	"internal/cli/backups": {"backup", "backup/diff", "backup/target", "client", "kv", "internal/base/files", "internal/cli/advice", "internal/cli/survey", "internal/storage/archive", "internal/storage/manifest"},
	// Keeps the named contexts, and chooses that of a command.
	"internal/cli/contexts": {"client", "kv", "internal/base/files", "internal/cli/advice"},
	// Runs the command of sett lock and sett elect.
	"internal/cli/supervise": {"client", "kv"},
	// The load generator of sett bench and scripts/bench.
	"internal/cli/bench": {"client", "kv", "internal/base/sleep"},
	// The loads of Kubernetes, for the same two.
	"internal/cli/kubebench": {"internal/cli/bench", "internal/base/sleep"},
	// Translates the flags of etcd.
	"internal/cli/etcdflags": {"kv", "peer", "internal/base/login", "internal/base/yamlfile"},
	// Runs the processes of sett dev.
	"internal/cli/devcluster": {"client", "cluster", "kv", "internal/base/files"},
	// The rolling restore.
	"internal/cli/rolling": {
		"backup", "client", "kv", "internal/base/files", "internal/base/sleep",
		"internal/cli/advice", "internal/cli/backups", "internal/cli/devcluster", "internal/cli/survey",
	},
	// Words errors and suggestions for the command line.
	"internal/cli/advice": {"kv", "wire"},
	// Combines the views of all nodes, and scales a cluster.
	"internal/cli/survey": {"client", "kv", "internal/cli/advice", "internal/base/sleep"},
	// Runs a node as a process.
	"internal/cli/daemon": {"config", "kv", "node", "internal/cli/advice", "internal/cli/etcdflags", "internal/front/listener", "internal/base/sleep", "peer", "internal/base/files", "internal/cli/takeover"},
	// Continues a cluster of etcd from its data directories.
	"internal/cli/takeover": {"internal/state/setup", "kv", "cluster", "fsm", "replica", "node", "internal/cli/etcdimport", "internal/front/etcdauth", "internal/base/files", "internal/base/sleep"},
	// Explains mistyped commands and flags.
	"internal/cli/cmdline": {"config", "internal/cli/advice"},
	// Writes the pages of sett man.
	"internal/cli/manpage": {},
	// Creates the certificates of sett cert.
	"internal/cli/certs": {"internal/base/files"},
	// Sorts keys in a temporary database.
	"internal/cli/tempindex": {"engine"},
	// Assembles a node from all other packages.
	"node": {"internal/state/setup", "kv", "config", "engine", "fsm", "snapshot", "raftstore", "consensus", "cluster", "peer", "replica", "httpapi", "internal/front/etcdapi", "internal/front/tracing", "backup/schedule", "backup/target", "internal/base/files", "internal/storage/format1", "internal/base/seldom", "internal/base/sleep", "internal/base/budget", "internal/base/staged", "internal/front/gate", "internal/front/listener", "internal/base/login", "internal/front/etcdfile", "internal/storage/manifest", "backup"},

	// Offers the whole store on every node.
	"internal/state/maintenance": {"kv", "fsm", "cluster", "internal/base/sleep"},
	"replica":                    {"kv", "fsm", "consensus", "cluster", "peer", "internal/state/maintenance", "internal/base/sleep", "internal/base/budget", "internal/base/arrival", "internal/base/author", "internal/base/undo", "internal/base/staged", "internal/base/login", "internal/base/numbered"},

	// The API, its client and the configuration. None of them imports another.
	"httpapi": {"kv", "wire", "backup", "internal/front/httprules", "internal/base/budget", "internal/front/gate", "internal/front/listener", "internal/front/locks", "internal/front/dump", "internal/base/arrival", "internal/base/deadline", "internal/base/staged", "internal/front/console", "internal/storage/badgerfile"},
	"client":  {"kv", "wire", "internal/base/deadline", "internal/base/numbered", "internal/base/sleep", "internal/storage/badgerfile"},
	"config":  {"kv", "internal/base/files", "internal/base/yamlfile"},
	// The files of the web console.
	"internal/front/console": {},
	// Accepts the connections of all front ends.
	"internal/front/listener": {"kv", "internal/base/seldom"},
	// The limits, the rules and the audit log of all front ends.
	"internal/front/gate": {"kv", "backup", "internal/base/author", "internal/base/undo", "internal/base/staged", "internal/base/budget", "internal/front/listener", "internal/base/seldom", "internal/base/sleep", "internal/front/etcdauth", "internal/front/etcdfile", "internal/front/top", "internal/storage/badgerfile"},
	// Counts the busiest prefixes, keys and clients.
	"internal/front/top": {"kv", "internal/base/sleep"},
	// The rules about proxies, tokens and browsers that both ports share.
	"internal/front/httprules": {"kv", "internal/front/gate"},
	// Exports the calls of the gate as traces.
	"internal/front/tracing": {"kv", "wire", "internal/front/gate", "internal/base/seldom"},
	// The front end for etcd's clients.
	"internal/front/etcdapi": {"kv", "internal/front/etcdauth", "internal/front/etcdfile", "internal/front/httprules", "internal/base/budget", "internal/front/gate", "internal/front/listener", "internal/front/locks", "internal/base/sleep"},
	// Converts between etcd's users and roles, and tokens and policies.
	"internal/front/etcdauth": {"kv"},
	// Reads the data of etcd as a backup.
	"internal/cli/etcdimport": {"kv", "engine", "internal/cli/tempindex", "internal/front/etcdfile", "internal/base/files", "internal/front/etcdauth"},
	// Reads the backups and the databases of programs that embed Badger.
	"internal/cli/badgerimport":  {"kv", "wire", "client", "backup", "internal/base/files", "internal/storage/badgerfile", "internal/storage/badgerdir"},
	"internal/storage/badgerdir": {"internal/base/files", "internal/storage/dbdir", "internal/storage/table"},
	// Writes snapshots in the format of etcd.
	"internal/front/etcdfile": {"kv", "internal/base/files", "internal/front/etcdauth"},
	// Locks and elections, for all front ends.
	"internal/front/locks": {"kv", "internal/front/gate", "internal/base/sleep"},
	// The types that httpapi and client exchange.
	"wire": {"kv"},
	// Converts the files of sett import to the lines of a bulk load.
	"internal/front/dump": {"kv", "wire"},

	// Connections between nodes, and the packages that use them.
	"peer":      {"kv", "internal/base/seldom"},
	"cluster":   {"kv", "peer", "internal/base/files", "internal/base/seldom", "internal/base/sleep"},
	"consensus": {"kv", "peer", "internal/base/seldom", "internal/base/sleep"},

	"fsm": {
		"kv", "engine", "snapshot", "internal/storage/manifest", "internal/base/budget", "internal/state/clock", "internal/state/watch", "internal/state/codec",
		"internal/state/command", "internal/state/mvcc", "internal/state/integrity", "internal/state/leasetimer", "internal/state/cost",
		"internal/state/accessedit", "internal/state/results", "internal/base/author", "internal/base/undo",
	},
	"snapshot": {"kv", "engine", "internal/base/files", "internal/storage/framing"},

	// The parts of the state machine. The format of the log and the keyspaces don't know each other.
	"internal/state/codec":      {"kv"},
	"internal/state/accessedit": {"kv", "internal/state/codec"},
	"internal/state/command":    {"kv", "internal/state/codec", "internal/base/numbered", "internal/base/author"},
	"internal/state/results":    {"kv", "engine", "internal/state/codec", "internal/state/command", "internal/state/mvcc"},
	"internal/state/mvcc":       {"kv", "engine", "internal/base/budget", "internal/state/codec", "internal/base/author", "internal/base/undo"},
	"internal/state/integrity":  {"kv", "engine", "internal/state/codec", "internal/state/mvcc", "internal/storage/lthash"},
	"internal/state/leasetimer": {"kv", "internal/state/codec", "internal/state/command", "internal/state/mvcc"},
	"internal/state/cost":       {"kv", "engine", "internal/state/command", "internal/state/mvcc"},

	// Watch fan-out and the cluster clock, which are not replicated state.
	"internal/state/watch": {"kv", "internal/base/budget"},
	"internal/state/clock": {},

	// Gives a cluster the tokens, policies, quotas and settings of another one.
	"internal/state/setup": {
		"kv", "internal/state/accessedit", "internal/state/codec", "internal/state/command",
		"internal/storage/manifest",
	},

	// The format of Badger's own backups.
	"internal/storage/badgerfile": {"kv"},

	// The set hash of the digest.
	"internal/storage/lthash": {},

	// Reads data directories of format 1, for sett node upgrade.
	"internal/storage/format1": {"kv", "snapshot", "internal/storage/dbdir", "internal/storage/recovery", "internal/storage/table", "internal/storage/framing"},

	// The format of backup files, the places where they are kept, and scheduled backups.
	"backup":                    {"kv", "internal/storage/framing", "internal/storage/manifest", "internal/storage/badgerfile"},
	"internal/storage/manifest": {"kv", "internal/storage/framing"},
	"internal/storage/archive":  {"kv", "internal/storage/framing", "backup", "backup/target", "internal/storage/manifest"},
	"backup/diff":               {"kv", "engine", "internal/cli/tempindex"},
	"backup/target":             {"internal/base/files"},
	"backup/schedule":           {"kv", "backup", "backup/target", "internal/base/sleep", "internal/storage/archive", "internal/storage/manifest"},
	"internal/storage/framing":  {"kv"},

	// The lowest level. Both packages that open Badger databases use internal/storage.
	"engine":                      {"internal/storage/dbdir", "internal/storage/framing", "internal/storage/recovery", "internal/storage/supervisor", "internal/storage/table", "internal/storage/tree", "internal/base/files", "internal/base/sleep"},
	"raftstore":                   {"kv", "internal/storage/framing", "internal/storage/dbdir", "internal/storage/recovery", "internal/storage/supervisor", "internal/storage/tree", "internal/base/files"},
	"internal/storage/supervisor": {"internal/storage/dbdir", "internal/storage/tree", "internal/base/files", "internal/base/sleep"},
	"internal/storage/recovery":   {"internal/storage/badgerhook", "internal/storage/dbdir", "internal/storage/table", "internal/storage/tree", "internal/base/files"},
	"internal/storage/tree":       {"internal/storage/badgerhook", "internal/storage/dbdir", "internal/storage/table", "internal/base/files"},
	"internal/storage/table":      {"internal/storage/badgerhook", "internal/storage/dbdir", "internal/base/files"},
	"internal/storage/dbdir":      {"internal/base/files"},
	"internal/storage/badgerhook": {},
	"internal/base/budget":        {"kv"},
	"internal/base/login":         {"kv", "internal/base/sleep"},
	"internal/base/files":         {},
	"internal/base/yamlfile":      {},
	"internal/base/arrival":       {},
	"internal/base/deadline":      {},
	"internal/base/staged":        {"kv"},
	"internal/base/author":        {"kv"},
	"internal/base/undo":          {"kv"},
	"internal/base/numbered":      {},
	"internal/base/seldom":        {},
	"internal/base/sleep":         {},
	"kv":                          {},

	// A cluster in one process for tests, and its network, which injects faults.
	"internal/testing/testcluster": {"internal/testing/procs", "internal/testing/check", "node", "config", "cluster", "internal/testing/blackbox", "internal/testing/faultnet", "internal/testing/histories", "internal/base/sleep"},
	"internal/testing/faultnet":    {},
	"internal/testing/histories":   {"internal/testing/blackbox", "internal/base/sleep"},

	// The examples use only what users can import.
	"examples":          {},
	"examples/badger":   {},
	"examples/election": {"client", "kv"},

	// Separates the long tests from the quick ones.
	"internal/testing/long": {},
	// Gives rapid a fixed seed.
	"internal/testing/property": {"internal/testing/long"},
	// A real single node for the tests of front ends.
	"internal/testing/testnode": {"node", "config", "cluster", "kv", "internal/base/sleep"},
	// Keeps tests away from cloud accounts and metadata services.
	"internal/testing/nocloud": {},
	// Small databases for the tests of internal/storage.
	"internal/testing/badgertest": {"internal/testing/check", "internal/storage/dbdir", "internal/testing/crash"},
	// Simulates crashes.
	"internal/testing/crash": {},
	"internal/testing/procs": {},
	"internal/testing/check": {},

	// Tests that use Sett as a user does, and their tools.
	"internal/testing/blackbox":    {"internal/base/sleep"},
	"internal/testing/compat":      {"client", "kv", "internal/base/sleep", "internal/testing/blackbox"},
	"internal/testing/faulttest":   {"client", "internal/base/sleep", "internal/testing/blackbox", "internal/testing/histories"},
	"internal/testing/faultdisk":   {"internal/base/sleep"},
	"internal/testing/soak":        {"internal/testing/procs", "backup", "client", "kv", "wire", "internal/testing/blackbox", "internal/testing/faultdisk", "internal/testing/histories", "internal/base/sleep", "internal/cli/etcdimport", "internal/cli/backups"},
	"scripts/soak":                 {"internal/testing/soak"},
	"internal/testing/importrules": {},
	"scripts/bench":                {"internal/testing/procs", "internal/cli/bench", "internal/cli/kubebench", "client", "kv", "internal/testing/nocloud", "internal/testing/blackbox", "internal/base/sleep"},
	"scripts/image":                {},
	"scripts/smoke":                {"internal/testing/procs", "internal/testing/blackbox", "client", "kv"},
}

// oursInTests lists the packages that only the test files of a package may import.
var oursInTests = map[string][]string{
	"examples/badger":              {"client", "kv", "internal/testing/testnode"},
	"examples":                     {"client", "kv", "internal/testing/blackbox"},
	"client":                       {"internal/testing/faultnet"},
	"cmd/sett":                     {"internal/testing/blackbox", "internal/testing/faultnet", "internal/testing/crash"},
	everywhere:                     {"internal/testing/long", "internal/testing/nocloud", "internal/testing/check", "internal/testing/procs", "internal/testing/property"},
	"internal/front/tracing":       {"config", "node", "internal/testing/testnode"},
	"internal/front/locks":         {"replica", "internal/base/sleep", "internal/testing/testnode"},
	"internal/front/gate":          {"config", "httpapi", "node", "internal/testing/testnode"},
	"httpapi":                      {"client", "config", "node", "replica", "internal/base/undo", "internal/testing/faultnet", "internal/testing/testnode"},
	"internal/front/etcdapi":       {"client", "config", "node", "internal/testing/testnode", "internal/testing/blackbox", "internal/cli/etcdimport"},
	"peer":                         {"internal/testing/faultnet"},
	"internal/cli/takeover":        {"internal/front/etcdfile", "internal/testing/blackbox", "internal/testing/faultdisk"},
	"internal/cli/daemon":          {"internal/testing/testnode"},
	"internal/cli/rolling":         {"internal/testing/testnode"},
	"internal/cli/kubebench":       {"config", "node", "internal/testing/testnode"},
	"cluster":                      {"internal/testing/faultnet"},
	"consensus":                    {"internal/testing/faultnet"},
	"internal/testing/testcluster": {"kv", "engine", "fsm", "snapshot", "peer", "replica", "httpapi", "wire", "internal/cli/backups"},
	"internal/storage/recovery":    {"internal/testing/badgertest", "internal/testing/crash"},
	"internal/storage/tree":        {"internal/testing/badgertest", "internal/storage/recovery"},
	"internal/storage/table":       {"internal/testing/badgertest"},
	"internal/storage/supervisor":  {"internal/testing/badgertest"},
	"internal/storage/dbdir":       {"internal/testing/badgertest"},
	"node":                         {"client"},
	"engine":                       {"internal/testing/crash", "kv", "fsm", "snapshot"},
	"raftstore":                    {"internal/testing/crash"},
	"snapshot":                     {"internal/testing/crash"},
	"fsm":                          {"internal/testing/crash", "internal/base/numbered"},
	"backup":                       {"internal/storage/dbdir"},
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
		"raftstore": anywhere, "consensus": anywhere, "fsm": oneFile, "snapshot": oneFile, "internal/storage/format1": oneFile, "node": inTests, "internal/testing/testcluster": inTests,
		"engine": inTests,
	},
	"github.com/BBVA/raft-badger": {"raftstore": anywhere, "internal/storage/format1": oneFile},
	badger: {
		"engine": anywhere, "raftstore": anywhere, "internal/storage/format1": anywhere, "backup": inTests, "internal/storage/framing": inTests,
		"internal/storage/badgerhook": anywhere, "internal/storage/dbdir": anywhere, "internal/storage/table": anywhere,
		"internal/storage/tree": anywhere, "internal/storage/recovery": anywhere, "internal/storage/supervisor": anywhere, "internal/testing/badgertest": anywhere,
		"internal/storage/badgerdir": anywhere, "cmd/sett": inTests, "internal/storage/badgerfile": inTests, "snapshot": inTests,
	},
	"github.com/golang/snappy":           {"internal/storage/table": anywhere},
	"github.com/dgraph-io/ristretto":     {"internal/storage/badgerhook": oneFile, "internal/storage/table": anywhere},
	"github.com/dgryski/go-farm":         {"internal/storage/table": anywhere},
	"github.com/hashicorp/memberlist":    {"cluster": anywhere},
	"github.com/gorilla/mux":             {"httpapi": anywhere},
	"golang.org/x/net/http2/hpack":       {"internal/front/listener": oneFile, "httpapi": inTests},
	"github.com/go-json-experiment/json": {"wire": anywhere, "internal/front/dump": anywhere},
	"go.yaml.in/yaml":                    {"config": anywhere, "internal/cli/etcdflags": oneFile, "internal/testing/compat": inTests, "internal/base/yamlfile": oneFile},
	"github.com/spf13/pflag":             {"config": anywhere, "cmd/sett": anywhere, "internal/cli/cmdline": anywhere, "internal/cli/daemon": oneFile},
	"github.com/spf13/cobra":             {"cmd/sett": anywhere, "internal/cli/cmdline": anywhere, "internal/cli/manpage": anywhere},
	"go.etcd.io/etcd/api/v3/version":     {"cmd/sett": oneFile, "internal/front/etcdapi": anywhere},

	"github.com/prometheus/client_golang": {
		"httpapi": anywhere, "internal/front/etcdapi": anywhere, "consensus": anywhere, "node": anywhere,
	},
	// raft logs to hclog; consensus converts this to log/slog.
	"github.com/hashicorp/go-hclog":             {"consensus": anywhere, "raftstore": inTests},
	"github.com/cenkalti/backoff":               {"backup/target": anywhere, "client": anywhere},
	"github.com/google/uuid":                    {"cluster": anywhere, "node": anywhere},
	"github.com/gofrs/flock":                    {"node": anywhere, "internal/cli/devcluster": oneFile, "internal/cli/contexts": oneFile, "internal/cli/rolling": oneFile, "internal/storage/badgerdir": oneFile},
	"github.com/hashicorp/go-msgpack/codec":     {"raftstore": oneFile},
	"github.com/hashicorp/go-msgpack/v2":        {"consensus": oneFile},
	"github.com/grpc-ecosystem/grpc-gateway/v2": {"internal/front/etcdapi": oneFile},
	"github.com/coder/websocket":                {"internal/front/etcdapi": oneFile},
	"github.com/google/btree":                   {"fsm": anywhere},
	"golang.org/x/sync/errgroup":                {"replica": oneFile, "internal/testing/blackbox": oneFile, "internal/cli/bench": anywhere, "scripts/bench": anywhere, "internal/cli/backups": oneFile, "internal/testing/testcluster": inTests},
	"golang.org/x/sync/semaphore":               {"consensus": anywhere, "replica": anywhere},
	"golang.org/x/sys":                          {"peer": oneFile, "internal/cli/supervise": oneFile, "cmd/sett": inTests, "internal/storage/dbdir": anywhere, "internal/storage/lthash": oneFile, "internal/testing/faulttest": oneFile, "internal/testing/faultdisk": oneFile, "internal/testing/soak": anywhere, "internal/base/files": oneFile},
	"github.com/klauspost/compress":             {"backup": anywhere, "internal/cli/badgerimport": oneFile, "internal/storage/table": oneFile},
	"filippo.io/age":                            {"backup": oneFile, "cmd/sett": inTests, "internal/testing/compat": inTests, "internal/testing/faulttest": inTests, "internal/testing/soak": oneFile},
	"golang.org/x/time/rate":                    {"internal/cli/backups": anywhere, "internal/front/gate": oneFile},
	"golang.org/x/term":                         {"cmd/sett": oneFile},
	"github.com/schollz/progressbar":            {"cmd/sett": oneFile},
	"github.com/KimMachineGun/automemlimit":     {"internal/cli/daemon": oneFile},
	"github.com/pbnjay/memory":                  {"node": oneFile},
	"github.com/minio/minio-go":                 {"backup/target": anywhere},
	"github.com/aws/aws-sdk-go-v2":              {"backup/target": anywhere},
	"golang.org/x/crypto/bcrypt":                {"internal/cli/takeover": inTests, "internal/base/login": anywhere},
	"github.com/golang-jwt/jwt/v5":              {"internal/base/login": anywhere},
	"golang.org/x/crypto/x509roots":             {"backup/target": oneFile},

	"go.opentelemetry.io":            {"internal/front/tracing": anywhere},
	"golang.org/x/net/http/httpguts": {"internal/front/tracing": oneFile},

	// etcd's protocol and files. No package imports etcd's server.
	"go.etcd.io/etcd/api/v3":     {"internal/cli/kubebench": anywhere, "internal/cli/takeover": inTests, "internal/front/etcdfile": anywhere, "internal/front/etcdauth": anywhere, "internal/front/tracing": inTests, "internal/front/etcdapi": anywhere, "internal/cli/etcdimport": anywhere, "cmd/sett": inTests, "internal/testing/soak": anywhere},
	"google.golang.org/grpc":     {"internal/cli/kubebench": inTests, "internal/front/tracing": inTests, "internal/front/etcdapi": anywhere, "internal/cli/etcdimport": anywhere, "internal/testing/soak": anywhere},
	"google.golang.org/protobuf": {"internal/storage/badgerfile": oneFile, "internal/cli/takeover": anywhere, "internal/front/tracing": inTests, "internal/front/etcdapi": anywhere, "internal/cli/etcdimport": anywhere, "cmd/sett": inTests, "internal/front/etcdfile": anywhere},
	"go.etcd.io/bbolt":           {"internal/cli/takeover": inTests, "internal/cli/etcdimport": oneFile, "cmd/sett": inTests, "internal/front/etcdfile": inTests},
	"go.etcd.io/etcd/client/v3":  {"internal/cli/takeover": inTests, "internal/cli/bench": oneFile, "internal/cli/kubebench": anywhere, "internal/front/etcdapi": inTests, "internal/testing/soak": anywhere},
	"go.uber.org/zap":            {"internal/cli/takeover": inTests, "internal/cli/bench": oneFile, "internal/front/etcdapi": inTests, "internal/testing/soak": anywhere},

	"github.com/hashicorp/go-metrics":       {"consensus": inTests},
	"github.com/johannesboyne/gofakes3":     {"backup/target": inTests, "cmd/sett": inTests, "internal/testing/faulttest": inTests},
	"github.com/pb33f/libopenapi":           {"httpapi": inTests},
	"github.com/pb33f/libopenapi-validator": {"httpapi": inTests},
	"github.com/prometheus/client_model/go": {everywhere: inTests, "internal/front/etcdapi": oneFile},
	"github.com/hanwen/go-fuse/v2":          {"internal/testing/faultdisk": oneFile},
	"pgregory.net/rapid":                    {everywhere: inTests, "internal/testing/property": oneFile},
	"github.com/anishathalye/porcupine":     {"internal/testing/histories": anywhere, "internal/testing/soak": oneFile, "internal/testing/testcluster": inTests, "internal/testing/faulttest": inTests},
}

// banned lists forbidden packages of the standard library, with the reason and the exceptions.
var banned = map[string]ban{
	// cluster and consensus need it for the loggers of memberlist and raft.
	"log": {why: "log/slog is passed in; nothing is global", except: []string{"cluster", "consensus"}},
	// The state machine shares the memory of keys and values, and cmd/sett sets a default of the runtime.
	"unsafe": {why: "only badgerhook reaches into Badger", except: []string{"internal/storage/badgerhook", "internal/state/codec", "internal/state/mvcc", "fsm"}},
	// daemon serves them at debug-addr, and nothing serves http.DefaultServeMux.
	"net/http/pprof": {why: "it registers itself with http.DefaultServeMux", except: []string{"internal/cli/daemon"}},
	"expvar":         {why: "it registers itself with http.DefaultServeMux", except: []string{"internal/cli/daemon"}},
}

type ban struct {
	why    string
	except []string
}

// impure lists packages that the state machine must not import, except in its tests. Invariant (pure apply): the
// result of a command depends on the state and the log only.
var impure = []string{"math/rand/v2", "crypto/rand", "os", "net", "net/http"}

// pure lists the packages of the state machine.
var pure = []string{
	"fsm", "internal/state/codec", "internal/state/command", "internal/state/mvcc", "internal/state/integrity",
	"internal/state/leasetimer", "internal/state/cost", "internal/state/results",
}
