package importrules

const (
	module = "github.com/settkv/sett"
	badger = "github.com/dgraph-io/badger/v2"
)

// ours lists which packages of Sett each package may import. Packages are named by their directory. All other imports of
// this module are forbidden.
var ours = map[string][]string{
	// The parsers for the values and files that people give, the time of day, the sign on each port of a node, the
	// keys of queues, the contract of a standby, and the table of features.
	everywhere: {
		"internal/base/input", "internal/base/daytime", "internal/base/signpost", "internal/base/jobkey",
		"internal/base/pair", "internal/base/feature", "internal/base/authority", "internal/base/finding",
	},
	"internal/base/feature":  {},
	"internal/base/jobkey":   {},
	"internal/base/signpost": {},
	"internal/base/input":    {},
	"internal/base/daytime":  {"kv"},
	"internal/base/pair":     {"kv"},
	"internal/base/finding":  {"kv"},

	// The command line. It needs kv for the codes that determine exit codes.
	"cmd/sett": {
		"backup", "backup/target", "client", "config", "internal/base/files", "internal/base/signpost",
		"internal/base/sleep", "internal/base/sourcetls", "internal/cli/advice", "internal/cli/backups", "internal/cli/bench",
		"internal/base/adminname",
		"internal/cli/certs", "internal/cli/cmdline", "internal/cli/contexts", "internal/cli/daemon",
		"internal/cli/devcluster", "internal/cli/initialize", "internal/cli/kubebench", "internal/cli/manpage",
		"internal/cli/rolling", "internal/cli/supervise", "internal/cli/survey", "internal/cli/switchover",
		"internal/standin", "internal/standin/etcdflags", "internal/standin/handback", "internal/standin/takeover",
		"internal/transfer", "internal/transfer/badger/badgerfile", "internal/transfer/etcd/etcdimport",
		"internal/transfer/format", "internal/transfer/json/dump", "internal/transfer/remote",
		"internal/transfer/sett", "internal/transfer/sett/archive", "internal/transfer/source", "kv", "node", "wire",
	},
	// Saves backups.
	"internal/cli/backups": {
		"backup", "backup/target", "client", "internal/base/files", "internal/cli/survey", "internal/transfer/sett",
		"kv",
	},
	// Keeps the named contexts, and chooses that of a command.
	"internal/cli/contexts": {"client", "kv", "internal/base/files", "internal/cli/advice"},
	// Runs the command of sett lock and sett elect.
	"internal/cli/supervise": {"client", "kv"},
	// The load generator of sett bench and scripts/bench.
	"internal/cli/bench": {"client", "kv", "internal/base/sleep"},
	// The loads of Kubernetes, for the same two.
	"internal/cli/kubebench": {"internal/cli/bench", "internal/base/sleep"},
	// Translates the flags of etcd.
	"internal/standin/etcdflags": {"kv", "peer", "internal/base/login", "internal/base/yamlfile"},
	// Runs the processes of sett dev.
	"internal/cli/devcluster": {"client", "cluster", "kv", "internal/base/files"},
	// Forms a cluster, and stores its context.
	"internal/cli/initialize": {
		"client", "internal/base/authority", "internal/base/files", "internal/base/finding", "internal/base/sleep",
		"internal/cli/contexts", "kv", "peer",
	},
	// The rolling restore.
	"internal/cli/rolling": {
		"client", "internal/base/files", "internal/base/sleep", "internal/cli/advice", "internal/cli/devcluster",
		"internal/cli/survey", "internal/transfer", "kv",
	},
	// Words errors and suggestions for the command line.
	"internal/cli/advice": {"kv", "wire"},
	// Combines the views of all nodes, and scales a cluster.
	"internal/cli/survey": {"client", "kv", "internal/cli/advice", "internal/base/sleep"},
	// Takes a standby through a switch.
	"internal/cli/switchover": {"kv", "internal/cli/advice", "internal/cli/survey", "internal/base/sleep"},
	// Runs a node as a process.
	"internal/cli/daemon": {"config", "kv", "node", "internal/cli/advice", "internal/base/sleep", "internal/base/outlet"},
	// Runs a node in the place of a member of etcd.
	"internal/standin": {
		"config", "internal/base/files", "internal/base/sleep", "internal/cli/daemon", "internal/front/listener",
		"internal/standin/etcdflags", "internal/standin/takeover", "kv", "node", "peer", "engine",
		"internal/standin/datadir", "internal/base/rawsocket",
	},
	// Continues a cluster of etcd from its data directories.
	"internal/standin/takeover": {
		"cluster", "fsm", "internal/base/sleep", "internal/standin/datadir", "internal/standin/etcdreplay",
		"internal/state/command", "internal/state/mvcc", "internal/transfer", "internal/transfer/etcd",
		"internal/transfer/etcd/etcdauth", "internal/transfer/etcd/etcdimport", "kv", "node", "replica",
	},
	// Passes a data directory between etcd and Sett.
	"internal/standin/datadir": {"cluster", "internal/base/files", "internal/transfer/etcd/etcdfile", "kv"},
	// Writes etcd's files from the data of a stopped member.
	"internal/standin/handback": {
		"config", "fsm", "internal/standin/datadir", "internal/state/backupstream", "internal/transfer/etcd/etcdauth",
		"internal/transfer/etcd/etcdfile", "kv", "node",
	},
	// Applies the end of etcd's log in memory.
	"internal/standin/etcdreplay": {"internal/base/login", "internal/transfer/etcd/etcdimport", "kv"},
	// Explains mistyped commands and flags.
	"internal/cli/cmdline": {"config", "internal/cli/advice"},
	// Writes the pages of sett man.
	"internal/cli/manpage": {},
	// Creates the certificates of sett cert.
	"internal/cli/certs": {
		"internal/base/authority", "internal/base/files",
	},
	// Sorts keys in a temporary database.
	"internal/transfer/scratch/tempindex": {"engine", "internal/base/files", "internal/transfer/scratch"},
	// Keeps a standby equal to its source, and switches their roles.
	"internal/standby": {
		"kv", "internal/base/delays", "internal/base/seldom", "internal/base/sleep", "internal/base/sourcetls",
		"internal/storage/manifest",
	},
	// Assembles a node from all other packages.
	"node": {
		"backup", "backup/schedule", "backup/target", "cluster", "config", "consensus", "engine", "fsm", "httpapi",
		"internal/base/backend", "internal/base/budget", "internal/base/files", "internal/base/login",
		"internal/base/seldom", "internal/base/sleep", "internal/front/etcdapi", "internal/front/gate",
		"internal/front/httprules", "internal/front/listener", "internal/front/tracing", "internal/standby",
		"internal/standby/etcdsource", "internal/standby/settsource", "internal/state/backupstream",
		"internal/state/command", "internal/storage/dbdir", "internal/storage/format1", "internal/storage/manifest",
		"internal/storage/raftlog", "internal/transfer", "internal/transfer/etcd/etcdfile",
		"internal/transfer/format", "kv", "peer", "raftstore", "replica", "snapshot", "internal/base/outlet",
	},

	// Offers the whole store on every node.
	"internal/state/maintenance": {"kv", "fsm", "cluster", "internal/base/sleep"},
	"replica": {
		"backup", "cluster", "consensus", "fsm", "internal/base/author", "internal/base/backend",
		"internal/base/budget", "internal/base/expect", "internal/base/login", "internal/base/numbered",
		"internal/base/sleep", "internal/base/undo", "internal/state/backupstream", "internal/state/codec",
		"internal/state/command", "internal/state/maintenance", "internal/state/setup", "kv", "peer",
		"internal/base/seldom", "internal/base/delays",
	},

	// Reads another cluster of Sett for a standby.
	"internal/standby/settsource": {
		"backup", "internal/base/sourcetls", "internal/storage/manifest", "internal/transfer", "kv", "wire",
	},
	"internal/base/sourcetls": {"kv"},
	"internal/base/delays":    {"kv"},
	"internal/base/rawsocket": {},
	// The authority for clients, from the cluster secret.
	"internal/base/authority": {},

	// The API, its client and the configuration. None of them imports another.
	"httpapi": {
		"backup", "internal/base/backend", "internal/base/budget", "internal/base/deadline", "internal/base/expect",
		"internal/base/undo", "internal/front/console", "internal/front/gate", "internal/front/httprules",
		"internal/front/listener", "internal/front/locks", "internal/front/queues", "internal/transfer/format",
		"internal/transfer/json/dump", "kv", "wire", "internal/base/adminname",
	},
	"client": {
		"internal/base/deadline", "internal/base/numbered", "internal/base/sleep",
		"internal/transfer/badger/badgerfile", "kv", "wire",
	},
	"config": {"kv", "internal/base/files", "internal/base/yamlfile"},
	// The files of the web console.
	"internal/front/console": {},
	// Accepts the connections of all front ends.
	"internal/front/listener": {"kv", "internal/base/rawsocket", "internal/base/seldom"},
	// The limits, the rules and the audit log of all front ends.
	"internal/front/gate": {
		"backup", "internal/base/backend", "internal/base/budget", "internal/base/expect", "internal/base/seldom",
		"internal/base/delays",
		"internal/base/undo", "internal/front/listener", "internal/front/top", "internal/storage/manifest",
		"internal/transfer", "internal/transfer/badger/badgerfile", "internal/transfer/etcd/etcdauth",
		"internal/transfer/etcd/etcdfile", "internal/transfer/format", "kv",
	},
	// Counts the busiest prefixes, keys and clients.
	"internal/front/top": {"kv", "internal/base/sleep"},
	// The rules about proxies, tokens and browsers that both ports share.
	"internal/front/httprules": {"kv", "internal/front/gate", "internal/front/listener"},
	// Exports the calls of the gate as traces.
	"internal/front/tracing": {"kv", "wire", "internal/front/gate", "internal/base/seldom"},
	// The front end for etcd's clients.
	"internal/front/etcdapi": {
		"internal/base/backend", "internal/base/budget", "internal/base/sleep", "internal/front/gate",
		"internal/front/httprules", "internal/front/listener", "internal/front/locks",
		"internal/transfer/etcd/etcdauth", "internal/transfer/etcd/etcdfile", "kv",
	},
	// Converts between etcd's users and roles, and tokens and policies.
	"internal/transfer/etcd/etcdauth": {"kv"},
	// Reads the data of etcd as a backup.
	"internal/transfer/etcd/etcdimport": {
		"engine", "internal/base/sourcetls", "internal/transfer/etcd/etcdauth", "internal/transfer/etcd/etcdfile",
		"internal/transfer/format", "internal/transfer/scratch", "internal/transfer/scratch/tempindex", "kv",
		"internal/base/sleep",
	},
	// A running etcd as the source of a standby.
	"internal/standby/etcdsource": {
		"internal/base/sleep", "internal/base/sourcetls", "internal/transfer/etcd", "internal/transfer/etcd/etcdfile",
		"internal/transfer/etcd/etcdimport", "kv",
	},
	// Reads the backups and the databases of programs that embed Badger.
	"internal/transfer/badger": {
		"client", "internal/transfer", "internal/transfer/badger/badgerdir", "internal/transfer/badger/badgerfile",
		"internal/transfer/format", "internal/transfer/scratch", "kv", "wire",
		"internal/base/delays",
	},
	"internal/transfer/badger/badgerdir": {"internal/base/files", "internal/storage/dbdir", "internal/storage/table"},
	// Writes snapshots in the format of etcd.
	"internal/transfer/etcd/etcdfile": {
		"internal/transfer/etcd/etcdauth", "internal/transfer/scratch", "kv",
	},
	// Locks and elections, for all front ends.
	"internal/front/locks": {"kv", "internal/front/gate", "internal/base/sleep"},
	// Work queues.
	"internal/front/queues": {"kv", "internal/front/gate"},
	// The types that httpapi and client exchange.
	"wire": {"kv"},
	// Converts the files of sett import to the lines of a bulk load.
	"internal/transfer/json/dump": {"internal/transfer/format", "kv", "wire"},

	// Connections between nodes, and the packages that use them.
	"peer": {"kv", "internal/base/rawsocket", "internal/base/seldom"},
	"cluster": {
		"kv", "peer", "internal/base/etcdadvice", "internal/base/files", "internal/base/seldom", "internal/base/sleep",
	},
	"consensus": {"kv", "peer", "internal/base/seldom", "internal/base/sleep", "internal/state/codec"},

	"fsm": {
		"engine", "internal/base/author", "internal/base/budget", "internal/base/expect", "internal/base/sleep",
		"internal/base/undo", "internal/state/accessedit", "internal/state/backupstream", "internal/state/clock",
		"internal/state/codec", "internal/state/command", "internal/state/cost", "internal/state/integrity",
		"internal/state/leasetimer", "internal/state/mvcc", "internal/state/results", "internal/state/watch",
		"internal/storage/manifest", "kv", "snapshot",
	},
	"snapshot": {
		"engine", "internal/base/files", "internal/storage/dbdir", "internal/storage/framing",
		"internal/storage/table", "kv",
	},

	// The parts of the state machine. The format of the log and the keyspaces don't know each other.
	"internal/state/codec":      {"kv"},
	"internal/state/accessedit": {"kv", "internal/state/codec"},
	"internal/state/command": {
		"kv", "internal/state/codec", "internal/base/numbered", "internal/base/author", "internal/base/expect",
	},
	"internal/state/results": {
		"engine", "internal/state/codec", "internal/state/command", "internal/state/mvcc", "kv",
	},
	"internal/state/mvcc": {
		"engine", "internal/base/author", "internal/base/budget", "internal/base/undo", "internal/state/codec",
		"kv",
	},
	"internal/state/integrity": {
		"engine", "internal/state/codec", "internal/state/mvcc", "internal/storage/lthash", "kv",
	},
	"internal/state/leasetimer": {"kv", "internal/state/codec", "internal/state/command", "internal/state/mvcc"},
	"internal/state/cost":       {"kv", "engine", "internal/state/command", "internal/state/mvcc"},

	// Watch fan-out and the cluster clock, which are not replicated state.
	"internal/state/watch": {"kv", "internal/base/budget"},
	"internal/state/clock": {},

	// The conditions on policies and quotas.
	"internal/base/expect": {"kv"},
	// The contract between the gate and the store.
	"internal/base/backend": {
		"kv", "internal/base/author", "internal/base/budget", "internal/base/expect", "internal/base/undo",
	},

	// Gives a cluster the tokens, policies, quotas and settings of another one.
	"internal/state/setup": {
		"kv", "internal/state/accessedit", "internal/state/codec", "internal/state/command",
		"internal/storage/manifest",
	},

	// The format of Badger's own backups.
	"internal/transfer/badger/badgerfile": {"kv"},

	// The set hash of the digest.
	"internal/storage/lthash": {},

	// Reads data directories of format 1, for sett node upgrade.
	"internal/storage/format1": {
		"internal/storage/dbdir", "internal/storage/framing", "internal/storage/recovery",
		"internal/storage/table", "kv", "snapshot",
	},

	// The format of backup files, the places where they are kept, and scheduled backups.
	"backup": {
		"internal/storage/framing", "internal/storage/manifest", "internal/transfer/format", "kv",
	},
	"internal/storage/manifest": {"kv", "internal/storage/framing"},
	"internal/transfer/sett/archive": {
		"backup", "backup/target", "internal/base/pair", "internal/storage/framing", "internal/storage/manifest", "kv",
	},
	"backup/diff":   {"internal/transfer/merge/compare", "kv"},
	"backup/target": {"internal/base/files"},
	"backup/schedule": {
		"backup", "backup/target", "internal/base/sleep", "internal/transfer/sett/archive", "internal/storage/manifest",
		"kv",
	},
	"internal/storage/framing": {"kv"},

	// The lowest level. Both packages that open Badger databases use internal/storage.
	"engine": {
		"internal/base/files", "internal/base/sleep", "internal/storage/dbdir", "internal/storage/framing",
		"internal/storage/recovery", "internal/storage/supervisor", "internal/storage/table",
		"internal/storage/tree",
	},
	"internal/storage/raftlog": {"internal/storage/recovery"},
	"raftstore": {
		"internal/storage/raftlog",
		"internal/base/files", "internal/storage/dbdir", "internal/storage/framing", "internal/storage/recovery",
		"internal/storage/supervisor", "internal/storage/tree", "kv",
	},
	"internal/storage/supervisor": {
		"internal/base/files", "internal/base/sleep", "internal/storage/dbdir", "internal/storage/tree",
	},
	"internal/storage/recovery": {
		"internal/base/files", "internal/storage/badgerhook", "internal/storage/dbdir", "internal/storage/table",
		"internal/storage/tree",
	},
	"internal/storage/tree": {
		"internal/base/files", "internal/storage/badgerhook", "internal/storage/dbdir", "internal/storage/table",
	},
	"internal/storage/table":      {"internal/storage/badgerhook", "internal/storage/dbdir", "internal/base/files"},
	"internal/storage/dbdir":      {"internal/base/files"},
	"internal/storage/badgerhook": {},
	"internal/base/budget":        {"kv"},
	"internal/base/login":         {"kv", "internal/base/sleep"},
	"internal/base/files":         {},
	"internal/base/yamlfile":      {},
	"internal/base/deadline":      {},
	"internal/base/author":        {"kv"},
	"internal/base/undo":          {"kv"},
	"internal/base/numbered":      {},
	"internal/base/etcdadvice":    {},
	"internal/base/adminname":     {"kv"},
	"internal/base/outlet":        {},
	"internal/base/seldom":        {},
	"internal/base/sleep":         {},
	"kv":                          {},

	// A cluster in one process for tests, and its network, which injects faults.
	"internal/testing/testcluster": {
		"cluster", "config", "internal/base/sleep", "internal/testing/blackbox", "internal/testing/check",
		"internal/testing/faultnet", "internal/testing/histories", "internal/testing/procs", "node",
	},
	"internal/testing/faultnet":  {},
	"internal/testing/histories": {"internal/testing/blackbox", "internal/base/sleep"},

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
	// A state machine without Raft, for the tests of the packages below fsm.
	"internal/testing/testfsm": {
		"engine", "fsm", "internal/state/command", "internal/state/mvcc", "internal/testing/check", "kv", "snapshot",
	},
	"internal/testing/procs": {},
	"internal/testing/check": {},

	// Tests that use Sett as a user does, and their tools.
	"internal/testing/blackbox": {"internal/base/sleep"},
	"internal/testing/compat":   {"client", "kv", "internal/base/sleep", "internal/testing/blackbox"},
	"internal/testing/faulttest": {
		"client", "kv", "internal/base/sleep", "internal/testing/blackbox", "internal/testing/histories",
	},
	"internal/testing/guides":    {"internal/base/sleep", "internal/testing/blackbox"},
	"internal/testing/faultdisk": {"internal/base/sleep"},
	"internal/testing/soak": {
		"backup", "client", "internal/base/sleep", "internal/testing/blackbox", "internal/testing/faultdisk",
		"internal/testing/histories", "internal/testing/procs", "internal/transfer/etcd/etcdimport",
		"internal/transfer/sett", "kv", "wire",
	},
	"scripts/soak":                 {"internal/testing/soak"},
	"internal/testing/importrules": {},
	"internal/testing/manual":      {},
	"internal/testing/jobload":     {},
	"scripts/bench": {
		"client", "internal/base/sleep", "internal/cli/bench", "internal/cli/kubebench", "internal/testing/jobload",
		"internal/testing/blackbox", "internal/testing/nocloud", "internal/testing/procs", "kv",
	},
	"scripts/image":  {},
	"scripts/style":  {},
	"scripts/mutate": {},
	"scripts/smoke":  {"internal/testing/procs", "internal/testing/blackbox", "client", "kv"},
	// The tests of make kube-test.
	"scripts/kube-test": {"kv"},
	"internal/state/backupstream": {
		"internal/base/budget", "internal/state/codec", "internal/state/integrity", "internal/state/mvcc",
		"internal/base/sleep", "internal/state/results", "internal/storage/manifest", "kv",
	},
	"internal/transfer": {
		"internal/state/setup", "internal/storage/manifest", "internal/transfer/format", "kv", "wire",
	},
	"internal/transfer/etcd": {
		"internal/transfer", "internal/transfer/etcd/etcdauth", "internal/transfer/etcd/etcdimport",
		"internal/transfer/format", "kv",
	},
	"internal/transfer/format": {"internal/transfer/badger/badgerfile"},
	"internal/transfer/json": {
		"client", "engine", "internal/transfer", "internal/transfer/format", "internal/transfer/json/dump",
		"internal/transfer/scratch", "internal/transfer/scratch/tempindex", "kv", "wire",
		"internal/base/delays",
	},
	"internal/transfer/merge": {
		"client", "internal/transfer", "internal/transfer/format", "internal/transfer/merge/compare", "kv", "wire",
		"internal/base/delays",
	},
	"internal/transfer/remote": {
		"backup", "client", "internal/transfer", "internal/transfer/format", "internal/transfer/merge", "kv",
		"internal/base/delays",
	},
	"internal/transfer/scratch": {"internal/base/files"},
	"internal/transfer/sett": {
		"backup", "backup/target", "client", "internal/base/files", "internal/storage/manifest", "internal/transfer",
		"internal/transfer/format", "internal/transfer/sett/archive", "kv",
	},
	"internal/transfer/source": {
		"backup", "backup/target", "client", "internal/transfer", "internal/transfer/badger",
		"internal/transfer/badger/badgerdir", "internal/transfer/etcd", "internal/transfer/etcd/etcdimport",
		"internal/transfer/format", "internal/transfer/json", "internal/transfer/json/dump",
		"internal/transfer/scratch", "internal/transfer/sett", "internal/transfer/sett/archive", "kv",
		"internal/base/sleep",
	},
	"internal/transfer/merge/compare": {"engine", "internal/transfer/scratch/tempindex", "kv"},
}

// oursInTests lists the packages that only the test files of a package may import.
var oursInTests = map[string][]string{
	"examples/badger": {"client", "kv", "internal/testing/testnode"},
	"examples":        {"client", "kv", "internal/testing/blackbox"},
	"client":          {"internal/testing/faultnet", "internal/testing/testnode"},
	"cmd/sett": {
		"internal/testing/blackbox", "internal/testing/crash", "internal/testing/faultnet",
	},
	everywhere:               {"internal/testing/long", "internal/testing/nocloud", "internal/testing/check", "internal/testing/procs", "internal/testing/property"},
	"internal/front/tracing": {"config", "node", "internal/testing/testnode"},
	"internal/front/locks":   {"replica", "internal/base/backend", "internal/base/sleep", "internal/testing/testnode"},
	"internal/front/queues": {
		"client", "replica", "internal/base/backend", "internal/base/sleep", "internal/testing/testnode",
	},
	"internal/front/gate": {
		"config", "httpapi", "internal/base/sleep", "internal/testing/testnode", "node",
	},
	"httpapi": {
		"client", "config", "internal/testing/faultnet", "internal/testing/testnode",
		"node", "replica",
	},
	"internal/front/etcdapi": {
		"client", "config", "internal/base/login", "internal/testing/blackbox", "internal/testing/testnode",
		"internal/transfer/etcd/etcdimport", "node",
	},
	"replica": {
		"backup/target", "config", "internal/transfer/sett/archive", "internal/testing/testnode", "node",
	},
	"peer": {"internal/testing/faultnet"},
	"internal/standin/takeover": {
		"internal/transfer/etcd/etcdfile", "internal/testing/blackbox", "internal/testing/faultdisk",
		"config", "internal/testing/testnode",
		"internal/standin/handback",
	},
	"internal/standby/settsource": {
		"client", "config", "internal/base/numbered", "internal/base/sleep", "internal/testing/testnode", "node",
	},
	"internal/standin/datadir": {"internal/testing/faultdisk"},
	"internal/cli/daemon":      {"internal/testing/testnode"},
	"internal/standin":         {"internal/testing/testnode"},
	"internal/cli/rolling":     {"backup", "config", "internal/testing/testnode", "node"},
	"internal/cli/kubebench":   {"config", "node", "internal/testing/testnode"},
	"cluster":                  {"internal/testing/faultnet"},
	"consensus":                {"internal/testing/faultnet"},
	"internal/testing/testcluster": {
		"client", "engine", "fsm", "httpapi", "internal/cli/survey", "internal/storage/manifest",
		"internal/transfer/sett", "kv", "peer", "replica", "snapshot", "wire",
	},
	"internal/storage/recovery":   {"internal/testing/badgertest", "internal/testing/crash"},
	"internal/storage/tree":       {"internal/testing/badgertest", "internal/storage/recovery"},
	"internal/storage/table":      {"internal/testing/badgertest"},
	"internal/storage/supervisor": {"internal/testing/badgertest"},
	"internal/storage/dbdir":      {"internal/testing/badgertest"},
	"node": {
		"client", "internal/testing/crash", "internal/testing/testfsm", "internal/testing/testnode",
	},
	"engine":    {"internal/testing/crash", "kv", "fsm", "snapshot"},
	"raftstore": {"internal/testing/crash"},
	"snapshot":  {"internal/testing/crash"},
	"fsm":       {"internal/testing/crash", "internal/base/numbered", "internal/testing/badgertest"},
	"backup":    {"internal/storage/dbdir"},

	"internal/state/cost":       {"fsm", "internal/testing/testfsm"},
	"internal/state/leasetimer": {"fsm", "internal/testing/testfsm"},
	"internal/state/mvcc":       {"fsm", "internal/testing/testfsm"},
	"internal/state/maintenance": {
		"internal/base/pair", "internal/state/codec", "internal/state/command", "internal/testing/testfsm",
	},
	"internal/state/integrity": {
		"fsm", "internal/state/backupstream", "internal/state/command", "internal/testing/crash",
		"internal/testing/testfsm", "snapshot",
	},
	"internal/state/backupstream": {"fsm", "internal/testing/testfsm"},
	"internal/transfer": {
		"client", "cluster", "config", "internal/testing/testnode", "internal/transfer/etcd/etcdimport",
		"internal/transfer/remote", "internal/transfer/sett", "internal/transfer/source", "node",
	},
	"internal/transfer/merge": {"backup", "internal/base/sleep", "internal/testing/testnode"},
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
		"engine": inTests, "internal/testing/testfsm": oneFile, "internal/storage/raftlog": anywhere,
	},
	"github.com/BBVA/raft-badger": {"raftstore": anywhere, "internal/storage/format1": oneFile},
	badger: {
		"internal/storage/raftlog": oneFile,
		"engine":                   anywhere, "raftstore": anywhere, "internal/storage/format1": anywhere, "backup": inTests, "internal/storage/framing": inTests,
		"internal/storage/badgerhook": anywhere, "internal/storage/dbdir": anywhere, "internal/storage/table": anywhere,
		"internal/storage/tree": anywhere, "internal/storage/recovery": anywhere, "internal/storage/supervisor": anywhere, "internal/testing/badgertest": anywhere,
		"internal/transfer/badger/badgerdir": anywhere, "internal/transfer/badger/badgerfile": inTests,
		"cmd/sett": inTests, "internal/transfer": inTests, "snapshot": inTests,
	},
	"github.com/distribution/reference":  {"scripts/image": anywhere},
	"github.com/golang/snappy":           {"internal/storage/table": anywhere, "replica": oneFile},
	"github.com/dgraph-io/ristretto":     {"internal/storage/badgerhook": oneFile, "internal/storage/table": anywhere},
	"github.com/dgryski/go-farm":         {"internal/storage/table": anywhere},
	"github.com/hashicorp/memberlist":    {"cluster": anywhere},
	"github.com/gorilla/mux":             {"httpapi": anywhere},
	"golang.org/x/net/http2/hpack":       {"internal/front/listener": oneFile, "httpapi": inTests},
	"github.com/go-json-experiment/json": {"wire": anywhere, "internal/transfer/json/dump": anywhere},
	"go.yaml.in/yaml": {
		"config": anywhere, "internal/base/yamlfile": oneFile, "internal/standin/etcdflags": oneFile,
		"internal/testing/compat": inTests, "scripts/kube-test": inTests,
	},
	"github.com/spf13/pflag": {
		"cmd/sett": anywhere, "config": anywhere, "internal/cli/cmdline": anywhere, "internal/standin": oneFile,
	},
	"github.com/spf13/cobra": {
		"cmd/sett": anywhere, "internal/cli/cmdline": anywhere, "internal/cli/manpage": anywhere,
	},
	"go.etcd.io/etcd/api/v3/version": {"cmd/sett": oneFile, "internal/front/etcdapi": anywhere},

	"github.com/prometheus/client_golang": {
		"httpapi": anywhere, "internal/front/etcdapi": anywhere, "consensus": anywhere, "node": anywhere,
	},
	// raft logs to hclog; consensus converts this to log/slog.
	"github.com/hashicorp/go-hclog": {"consensus": anywhere, "raftstore": inTests},
	"github.com/cenkalti/backoff":   {"backup/target": anywhere, "client": anywhere},
	"github.com/google/uuid":        {"cluster": anywhere, "node": anywhere},
	"github.com/gofrs/flock": {
		"internal/cli/contexts": oneFile, "internal/cli/devcluster": oneFile, "internal/cli/rolling": oneFile,
		"internal/transfer/badger/badgerdir": oneFile, "node": anywhere, "cmd/sett": inTests,
	},
	"github.com/hashicorp/go-msgpack/codec":     {"internal/storage/raftlog": oneFile},
	"github.com/hashicorp/go-msgpack/v2":        {"consensus": oneFile, "internal/storage/raftlog": oneFile},
	"github.com/grpc-ecosystem/grpc-gateway/v2": {"internal/front/etcdapi": oneFile},
	"github.com/coder/websocket":                {"internal/front/etcdapi": oneFile},
	"github.com/google/btree":                   {"engine": anywhere, "fsm": anywhere},
	"golang.org/x/sync/errgroup": {
		"internal/transfer/merge":           oneFile,
		"internal/transfer/etcd/etcdimport": oneFile,
		"internal/standby":                  anywhere,
		"internal/transfer/sett":            oneFile, "internal/cli/bench": anywhere, "internal/testing/blackbox": oneFile,
		"internal/testing/testcluster": inTests, "replica": oneFile, "scripts/bench": anywhere,
		"internal/standin/takeover": oneFile, "internal/testing/jobload": oneFile, "internal/testing/soak": oneFile,
	},
	"golang.org/x/sync/semaphore": {
		"consensus": anywhere, "internal/standby": anywhere, "peer": oneFile, "replica": anywhere,
	},
	"golang.org/x/sys": {
		"cmd/sett": inTests, "internal/base/files": oneFile, "internal/cli/supervise": anywhere,
		"internal/storage/dbdir": anywhere, "internal/storage/lthash": oneFile,
		"internal/testing/faultdisk": oneFile, "internal/testing/faulttest": oneFile,
		"internal/testing/soak": anywhere, "peer": oneFile,
	},
	"github.com/klauspost/compress": {
		"backup": anywhere, "internal/transfer/format": oneFile, "internal/storage/table": oneFile,
	},
	"filippo.io/age": {
		"backup": oneFile, "cmd/sett": inTests, "internal/testing/compat": inTests,
		"internal/testing/faulttest": inTests, "internal/testing/soak": oneFile,
	},
	"golang.org/x/time/rate":                {"internal/cli/backups": anywhere, "internal/front/gate": oneFile},
	"golang.org/x/term":                     {"cmd/sett": oneFile},
	"github.com/schollz/progressbar":        {"cmd/sett": oneFile},
	"github.com/KimMachineGun/automemlimit": {"internal/cli/daemon": oneFile},
	"github.com/pbnjay/memory":              {"node": oneFile},
	"github.com/minio/minio-go":             {"backup/target": anywhere},
	"github.com/aws/aws-sdk-go-v2":          {"backup/target": anywhere},
	"golang.org/x/crypto/bcrypt": {
		"internal/base/login": anywhere, "internal/standin/takeover": inTests,
	},
	"github.com/golang-jwt/jwt/v5":  {"internal/base/login": anywhere},
	"golang.org/x/crypto/x509roots": {"backup/target": oneFile},

	"go.opentelemetry.io":            {"internal/front/tracing": anywhere},
	"golang.org/x/net/http/httpguts": {"internal/front/tracing": oneFile},

	// etcd's protocol and files. No package imports etcd's server.
	"go.etcd.io/etcd/api/v3": {
		"cmd/sett": inTests, "internal/transfer/etcd/etcdimport": anywhere, "internal/cli/kubebench": anywhere,
		"internal/front/etcdapi": anywhere, "internal/transfer/etcd/etcdauth": anywhere,
		"internal/transfer/etcd/etcdfile": anywhere, "internal/front/tracing": inTests,
		"internal/standin/takeover": anywhere, "internal/testing/soak": anywhere,
		"internal/standin/etcdreplay": anywhere, "internal/standby/etcdsource": anywhere,
	},
	"google.golang.org/grpc": {
		"cmd/sett": inTests,

		"internal/standby/etcdsource":       anywhere,
		"internal/transfer/etcd/etcdimport": anywhere, "internal/cli/kubebench": inTests,
		"internal/front/etcdapi": anywhere, "internal/front/tracing": inTests, "internal/testing/soak": anywhere,
	},
	"google.golang.org/protobuf": {
		"cmd/sett": inTests, "internal/transfer/etcd/etcdimport": anywhere, "internal/front/etcdapi": anywhere,
		"internal/transfer/etcd/etcdfile": anywhere, "internal/front/tracing": inTests,
		"internal/standin/takeover": anywhere, "internal/transfer/badger/badgerfile": oneFile,
		"internal/standin/etcdreplay": inTests,
	},
	"go.etcd.io/bbolt": {
		"cmd/sett": inTests, "internal/transfer/etcd/etcdimport": oneFile, "internal/transfer/etcd/etcdfile": inTests,
		"internal/standin/takeover": inTests,
	},
	"go.etcd.io/etcd/client/v3": {
		"internal/cli/bench": oneFile, "internal/cli/kubebench": anywhere, "internal/front/etcdapi": inTests,
		"internal/standin/takeover": inTests, "internal/testing/soak": anywhere, "scripts/bench": oneFile,
	},
	"go.uber.org/zap": {
		"internal/cli/bench": oneFile, "internal/front/etcdapi": inTests, "internal/standin/takeover": inTests,
		"internal/testing/soak": anywhere,
	},

	"github.com/hashicorp/go-metrics": {"consensus": inTests},
	"github.com/johannesboyne/gofakes3": {
		"backup/target": inTests, "cmd/sett": inTests, "internal/testing/faulttest": inTests,
	},
	"github.com/pb33f/libopenapi":           {"httpapi": inTests},
	"github.com/pb33f/libopenapi-validator": {"httpapi": inTests},
	"github.com/prometheus/client_model/go": {everywhere: inTests, "internal/front/etcdapi": oneFile, "node": oneFile},
	"github.com/hanwen/go-fuse/v2":          {"internal/testing/faultdisk": oneFile},
	"pgregory.net/rapid":                    {everywhere: inTests, "internal/testing/property": oneFile},
	"github.com/anishathalye/porcupine": {
		"internal/testing/faulttest": inTests, "internal/testing/histories": anywhere,
		"internal/testing/soak": anywhere, "internal/testing/testcluster": inTests,
	},
}

// banned lists forbidden packages of the standard library, with the reason and the exceptions.
var banned = map[string]ban{
	// cluster and consensus need it for the loggers of memberlist and raft.
	"log": {why: "log/slog is passed in; nothing is global", except: []string{"cluster", "consensus"}},
	// The state machine shares the memory of keys and values, and cmd/sett sets a default of the runtime.
	"unsafe": {why: "only badgerhook reaches into Badger", except: []string{
		"internal/storage/badgerhook", "internal/state/codec", "internal/state/mvcc", "fsm", "internal/base/rawsocket",
	}},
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
