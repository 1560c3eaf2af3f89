package config

import (
	"log/slog"
	"math"
	"net/netip"
	"strings"
	"time"

	"github.com/settkv/sett/kv"
)

// setting is one row of the table.
type setting struct {
	// name is the YAML key; a dot is one level of nesting.
	name string
	// def is the text of the default value.
	def string
	// defDoc replaces def in help and manual if the default is determined at start, or is a word such as none.
	// As a value, it means the default.
	defDoc string
	help   string
	// cluster marks a setting whose value is replicated once the cluster is formed.
	cluster bool
	// secret keeps the value out of error messages.
	secret bool
	// idle is zero if the setting always has an effect.
	idle    idleness
	binding binding
}

// flag returns the name on the command line, without dashes.
func (s *setting) flag() string {
	return strings.NewReplacer(".", "-", "_", "-").Replace(s.name)
}

// env returns the name in the environment.
func (s *setting) env() string {
	return envPrefix + strings.ToUpper(strings.NewReplacer(".", "_", "-", "_").Replace(s.name))
}

// defaultEnv returns the name of the variable that replaces the default.
func (s *setting) defaultEnv() string { return defaultPrefix + strings.TrimPrefix(s.env(), envPrefix) }

// badgerPrefix is the prefix of the settings in the nested YAML mapping "badger".
const badgerPrefix = "badger."

// minMemTableBytes is the smallest memtable. A Badger transaction holds at most 15 % of a
// memtable, and one part of a command must fit it.
//
// Invariant (bounded apply): a command's bounds are constants of the format, so every node's
// memtable must be big enough for them.
const minMemTableBytes = 8 << 20

// table returns all settings, in the order of the manual.
func table() []setting {
	return append(nodeSettings(), badgerSettings()...)
}

func nodeSettings() []setting {
	return []setting{
		{name: "id", defDoc: "host name", binding: bind(name, func(c *Config) *string { return &c.ID }),
			help: "name of the node, for people and for the API; stored in the data directory. Without it the stored id holds, and a start with another id fails"},
		{name: "data-dir", def: "./sett-data", binding: bind(directory, func(c *Config) *string { return &c.DataDir }),
			help: "directory for all durable data, except a data store in badger.path; locked, one process at a time"},
		{name: "http-addr", def: "127.0.0.1:8080", binding: bind(address, func(c *Config) *string { return &c.HTTPAddr }),
			help: "where to listen for clients"},
		{name: "http-advertise", defDoc: "from http-addr", binding: bind(optional(peer), func(c *Config) *string { return &c.HTTPAdvertise }),
			help: "http-addr as others reach it"},
		{name: "probe-addr", defDoc: "none", binding: bind(optional(address), func(c *Config) *string { return &c.ProbeAddr }),
			help: "where to serve only the probes and the metrics, without a token; in plain HTTP unless probe-tls is set"},
		{name: "probe-tls", def: "false", binding: bind(boolean, func(c *Config) *bool { return &c.ProbeTLS }),
			help: "serve probe-addr with the TLS of http-addr, including its check of clients' certificates"},
		{name: "etcd-addr", defDoc: "none", binding: bind(optional(address), func(c *Config) *string { return &c.EtcdAddr }),
			help: "where to listen for clients of etcd's API, such as 127.0.0.1:2379; TLS, tokens and limits are those of http-addr"},
		{name: "etcd-advertise", defDoc: "from etcd-addr", binding: bind(optional(peer), func(c *Config) *string { return &c.EtcdAdvertise }),
			help: "etcd-addr as clients reach it; etcd's member list shows it", idle: withoutEtcd},
		{name: "etcd-progress-interval", def: "5s", binding: bind(duration(10*time.Millisecond, 24*time.Hour), func(c *Config) *time.Duration { return &c.EtcdProgressInterval }),
			help: "how often an idle watch of etcd's API reports its revision, if it has requested that", idle: withoutEtcd},
		{name: "etcd-cert-login", def: "false", binding: bind(boolean, func(c *Config) *bool { return &c.EtcdCertLogin }),
			help: "on etcd-addr, let a client without a token act as the token that the common name of its certificate names; needs tls-client-ca", idle: withoutEtcd},
		{name: "raft-addr", def: "127.0.0.1:7000", binding: bind(address, func(c *Config) *string { return &c.RaftAddr }),
			help: "where to listen for the other nodes: all traffic between nodes, except gossip"},
		{name: "raft-advertise", defDoc: "from raft-addr", binding: bind(optional(peer), func(c *Config) *string { return &c.RaftAdvertise }),
			help: "raft-addr as others reach it"},
		{name: "gossip-addr", def: "127.0.0.1:7946", binding: bind(address, func(c *Config) *string { return &c.GossipAddr }),
			help: "where to listen for gossip, TCP and UDP, between nodes"},
		{name: "gossip-advertise", defDoc: "from gossip-addr", binding: bind(optional(peer), func(c *Config) *string { return &c.GossipAdvertise }),
			help: "gossip-addr as others reach it"},
		{name: "bootstrap-expect", def: "0", binding: bind(orOff(integer(0, 99)), func(c *Config) *int { return &c.BootstrapExpect }),
			help: "0 waits for sett init; any other number of nodes without data form a new, empty cluster, " +
				"also after their disks are lost"},
		{name: "join", defDoc: "none", binding: bindList(nodeAddress, func(c *Config) *[]string { return &c.Join }),
			help: "nodes to contact, retried forever: each a URL, a host, " +
				"or the host:port of HTTP, etcd's API, Raft or gossip"},
		{name: "home", defDoc: "from join", binding: bind(homeName, func(c *Config) *string { return &c.Home }),
			help: "a name for this node's place that outlasts its address, such as its pod's name in DNS; by default its " +
				"name in join, or else raft-advertise. Away from its home, a data directory counts as a copy"},
		{name: "nonvoter", def: "false", binding: bind(boolean, func(c *Config) *bool { return &c.Nonvoter }),
			help: "stay a read replica"},
		{name: "cluster-name", def: "sett", binding: bind(name, func(c *Config) *string { return &c.ClusterName }),
			help: "label of the cluster's gossip; nodes with another name are rejected"},
		{name: "cluster-secret", defDoc: "none", secret: true, binding: bindList(secret, func(c *Config) *[][]byte { return &c.ClusterSecrets }),
			help: "secret that all nodes share, from `sett secret new`: it encrypts and authenticates everything between them; more than one for rotation, a node presents the first and accepts all"},
		{name: "cluster-secret-file", defDoc: "none", binding: bind(path, func(c *Config) *string { return &c.ClusterSecretFile }),
			help: "file with the cluster secrets, one a line, instead of cluster-secret"},
		{name: "insecure", def: "false", binding: bind(boolean, func(c *Config) *bool { return &c.Insecure }),
			help: "serve other machines without tokens, and let nodes talk over a network without a cluster secret: " +
				"everybody who reaches the node can read and change all data"},
		{name: "secure", def: "false", binding: bind(boolean, func(c *Config) *bool { return &c.Secure }),
			help: "require TLS and a token from every client, and listen on all interfaces by default; " +
				"the node makes its certificate from the cluster secret, unless tls-cert is set"},
		{name: "tls-cert", defDoc: "none", binding: bind(path, func(c *Config) *string { return &c.TLS.Cert }),
			help: "file with this node's certificate for clients, in PEM, followed by any intermediate certificates; " +
				"it, tls-key and tls-client-ca are read again when they change, and on SIGHUP"},
		{name: "tls-key", defDoc: "none", binding: bind(path, func(c *Config) *string { return &c.TLS.Key }),
			help: "file with the key of tls-cert, in PEM"},
		{name: "tls-client-ca", defDoc: "none", binding: bind(path, func(c *Config) *string { return &c.TLS.ClientCA }),
			help: "file with the CA certificates, in PEM, one of which must have signed a client's certificate; " +
				"without it clients need none", idle: withoutTLS},
		{name: "tls-names", defDoc: "none", idle: withoutAuthority,
			binding: bindList(certifiedHost, func(c *Config) *[]string { return &c.TLSNames }),
			help:    "further names and addresses for the certificate of a secure node, such as a load balancer's"},
		{name: "tls-min-version", def: "1.2",
			binding: bind(tlsVersion, func(c *Config) *uint16 { return &c.TLS.MinVersion }),
			help:    "oldest version of TLS for clients", idle: withoutTLS},
		{name: "tls-max-version", def: "1.3", binding: bind(tlsVersion, func(c *Config) *uint16 { return &c.TLS.MaxVersion }),
			help: "newest version of TLS for clients", idle: withoutTLS},
		{name: "tls-cipher-suites", defDoc: "all", binding: bindList(cipherSuite, func(c *Config) *[]uint16 { return &c.TLSCipherSuites }),
			help: "cipher suites that clients may use with TLS 1.2; all means those that Go considers secure. TLS 1.3 has no such choice", idle: withoutTLS},
		{name: "tls-client-crl", defDoc: "none", binding: bind(path, func(c *Config) *string { return &c.TLS.CRL }),
			help: "file with revocation lists, in PEM or DER, whose certificates can't connect; read again like tls-cert; needs tls-client-ca"},
		{name: "tls-client-names", defDoc: "all", binding: bindList(commonName, func(c *Config) *[]string { return &c.TLSClientNames }),
			help: "common names, one of which a client's certificate must have; needs tls-client-ca"},
		{name: "tls-client-hosts", defDoc: "all", binding: bindList(host, func(c *Config) *[]string { return &c.TLSClientHosts }),
			help: "names and addresses, for one of which a client's certificate must be valid; needs tls-client-ca"},
		{name: "snapshot-interval", def: "30s", binding: bind(duration(time.Second, 24*time.Hour), func(c *Config) *time.Duration { return &c.SnapshotInterval }),
			help: "how often to check whether a Raft snapshot is due"},
		{name: "snapshot-threshold", def: "16384", binding: bind(integer[uint64](16, math.MaxInt32), func(c *Config) *uint64 { return &c.SnapshotThreshold }),
			help: "entries of log after which a Raft snapshot is due"},
		{name: "snapshot-threshold-bytes", def: "64MiB", binding: bind(size[uint64](1<<20, 1<<40), func(c *Config) *uint64 { return &c.SnapshotThresholdBytes }),
			help: "bytes of log after which a Raft snapshot is due"},
		{name: "trailing-logs", def: "8192", binding: bind(integer[uint64](0, math.MaxInt32), func(c *Config) *uint64 { return &c.TrailingLogs }),
			help: "entries of log kept behind a Raft snapshot, for followers that lag; with 0 only the newest entry of the log stays"},
		{name: "trailing-logs-bytes", def: "32MiB", binding: bind(size[uint64](1<<20, 1<<40), func(c *Config) *uint64 { return &c.TrailingLogsBytes }),
			help: "bytes of log kept behind a Raft snapshot, if that is less than trailing-logs entries"},
		{name: "install-rate", def: "auto", binding: bind(orAuto(perSecond(size[uint64](1<<20, 1<<40))), func(c *Config) *uint64 { return &c.InstallRate }),
			help: "bytes per second at which the leader sends a snapshot to a new or lagging node; auto is as fast as the latency of clients allows, and at least 32MiB; raised to twice the write rate if that is higher"},
		{name: "max-key-bytes", def: "4096", cluster: true, binding: bind(size[uint64](kv.MaxKeyBytesFloor, kv.MaxKeyBytesBound), func(c *Config) *uint64 { return &c.MaxKeyBytes }),
			help: "longest key"},
		{name: "max-value-bytes", def: "8MiB", cluster: true, binding: bind(size[uint64](kv.MaxValueBytesFloor, kv.MaxValueBytesBound), func(c *Config) *uint64 { return &c.MaxValueBytes }),
			help: "biggest value"},
		{name: "max-request-bytes", def: "32MiB", cluster: true, binding: bind(size[uint64](kv.MaxRequestBytesFloor, kv.MaxRequestBytesBound), func(c *Config) *uint64 { return &c.MaxRequestBytes }),
			help: "biggest request body"},
		{name: "max-revision-keys", def: "100000", cluster: true,
			binding: bind(integer[uint64](kv.MaxRevisionKeysFloor, kv.MaxRevisionKeysBound), func(c *Config) *uint64 { return &c.MaxRevisionKeys }),
			help:    "most keys that one delete of a range removes; other writes and a lease may have a tenth, and at least 100000; the cluster takes the lowest value of its nodes; if it is not set, a starting node raises it to one key for each 512 bytes of its memory"},
		{name: "history-retention", def: "1h", cluster: true, binding: bind(duration(0, kv.HistoryRetentionBound), func(c *Config) *time.Duration { return &c.HistoryRetention }),
			help: "how long old revisions stay readable"},
		{name: "history-retention-bytes", def: "0", defDoc: "none", cluster: true,
			binding: bind(size[uint64](0, kv.HistoryBytesBound), func(c *Config) *uint64 { return &c.HistoryRetentionBytes }),
			help:    "how many bytes of old revisions stay readable; 0 is no limit"},
		{name: "undo-window", def: "24h", cluster: true, binding: bind(duration(0, kv.HistoryRetentionBound), func(c *Config) *time.Duration { return &c.UndoWindow }),
			help: "how long changes can be undone, also beyond history-retention and after etcd's clients have compacted them; deleted values stay on disk that long; " +
				"0 turns it off; if it is not set, a history-retention of less than 1h replaces it"},
		{name: "undo-window-bytes", def: "1GiB", cluster: true,
			binding: bind(size[uint64](kv.UndoWindowBytesFloor, kv.HistoryBytesBound), func(c *Config) *uint64 { return &c.UndoWindowBytes }),
			help:    "how many bytes of writes the undo window holds; it is shorter if more are written, or if a disk fills"},
		{name: "max-inflight-bytes", def: "64MiB", binding: bind(size[int64](1<<10, 1<<40), func(c *Config) *int64 { return &c.MaxInflightBytes }),
			help: "memory for request bodies and proposals in flight on this node; " +
				"responses get further shares of this size; " +
				"if it is not set, a starting node takes 1/8 of its memory beyond 64 MiB, up to 256 MiB, or 1/32"},
		{name: "max-connections", def: "16384", binding: bind(integer(1, math.MaxInt32), func(c *Config) *int { return &c.MaxConnections }),
			help: "open connections of all clients to this node; beyond it a connection gets 429 and is closed; " +
				"if it is not set, a starting node allows one for each 15 KiB of its memory, within its limit on open files"},
		{name: "allowed-hosts", defDoc: "own",
			binding: bindList(allowedHost, func(c *Config) *[]string { return &c.AllowedHosts }),
			help: "host names that this node serves besides its own names and IP addresses, or all; " +
				"without a list, it checks names only while it has neither tokens nor TLS"},
		{name: "cors-origins", defDoc: "none", binding: bindList(origin, func(c *Config) *[]string { return &c.CORSOrigins }),
			help: "origins, such as https://app.example, whose pages may use the API from a browser"},
		{name: "console", def: "true", binding: bind(boolean, func(c *Config) *bool { return &c.Console }),
			help: "serve the web console at /console/ of http-addr; it can do only what the API allows its user"},
		{name: "trusted-proxies", defDoc: "none", binding: bindList(ipNetwork, func(c *Config) *[]netip.Prefix { return &c.TrustedProxies }),
			help: "addresses and networks, such as 10.0.0.0/8, of the proxies whose X-Forwarded-For names the client for limits and the audit log"},
		{name: "limit-requests", def: "0", defDoc: "none", binding: bind(perSecond(integer(0, math.MaxInt32)), func(c *Config) *int { return &c.LimitRequests }),
			help: "requests a second that this node accepts from each token and each address; beyond it the response is 429. In all limits, an IPv6 /64 is one address"},
		{name: "limit-bytes", def: "0", defDoc: "none", binding: bind(perSecond(size[int64](0, 1<<40)), func(c *Config) *int64 { return &c.LimitBytes }),
			help: "bytes a second that each token and each address may send and receive here; beyond it requests get 429. Watches, exports, loads, backups and restores together get as much again, and slow down beyond it"},
		{name: "limit-watches", def: "0", defDoc: "none", binding: bind(integer(0, math.MaxInt32), func(c *Config) *int { return &c.LimitWatches }),
			help: "open watches of each token and each address on this node"},
		{name: "limit-connections", def: "0", defDoc: "none", binding: bind(integer(0, math.MaxInt32), func(c *Config) *int { return &c.LimitConnections }),
			help: "open connections of each address to this node; beyond it a connection gets 429 and is closed"},
		{name: "audit-log", defDoc: "none", binding: bind(logPath, func(c *Config) *string { return &c.AuditLog }),
			help: "file that gets a line of JSON for each write, each rejected request, each backup and each change of the cluster; - is standard output"},
		{name: "audit-keys", def: AuditPlain, binding: bind(oneOf(AuditPlain, AuditHash), func(c *Config) *string { return &c.AuditKeys }),
			help: "keys in the audit log: plain shows them, hash the SHA-256 of each key, prefix and cursor", idle: withoutAudit},
		{name: "replace-after", def: "30s", binding: bind(duration(time.Second, 24*time.Hour), func(c *Config) *time.Duration { return &c.ReplaceAfter }),
			help: "how long a server must be gone before a new one of its name replaces it from another address"},
		{name: "demote-dead-after", def: "0", defDoc: "never",
			binding: bind(duration(0, 365*24*time.Hour), func(c *Config) *time.Duration { return &c.DemoteDeadAfter }),
			help: "how long a voter must be gone before the leader takes its vote until it is back, " +
				"if at least three live voters remain; 0 is never"},
		{name: "remove-dead-after", def: "0", defDoc: "never", binding: bind(duration(0, 365*24*time.Hour), func(c *Config) *time.Duration { return &c.RemoveDeadAfter }),
			help: "how long a server must be gone before the leader removes it from the cluster, if at least three live voters remain; 0 is never"},
		{name: "hold-feature-level", def: "0", defDoc: "off",
			binding: bind(heldLevel, func(c *Config) *uint64 { return &c.HoldFeatureLevel }),
			help: "keep the cluster's feature level from rising above this one, for the trial of an upgrade: " +
				"with 5, the previous release can be put back"},
		{name: "scrub-interval", def: "24h", binding: bind(duration(time.Minute, 365*24*time.Hour), func(c *Config) *time.Duration { return &c.ScrubInterval }),
			help: "longest time between two scrubs, in which a node compares all of its data with its checksums and its digest, at 4 MiB a second at most"},
		{name: "backup-target", defDoc: "none", binding: bind(backupTarget, func(c *Config) *string { return &c.BackupTarget }),
			help: "where one node at a time keeps backups of the cluster: a directory that all nodes share, " +
				"or `s3://BUCKET/PREFIX`; the same on all nodes, as are the other backup settings"},
		{name: "backup-interval", def: "24h", binding: bind(duration(time.Minute, 365*24*time.Hour), func(c *Config) *time.Duration { return &c.BackupInterval }),
			help: "how often to make a full backup", idle: withoutTarget},
		{name: "backup-keep", def: "7", binding: bind(integer(1, math.MaxInt32), func(c *Config) *int { return &c.BackupKeep }),
			help: "how many of the newest backups are always kept; those of one interval count as one", idle: withoutTarget},
		{name: "backup-keep-for", def: "0s", binding: bind(duration(0, 100*365*24*time.Hour), func(c *Config) *time.Duration { return &c.BackupKeepFor }),
			help: "how long older backups are kept as well", idle: withoutTarget},
		{name: "backup-changes-interval", def: "5s", binding: bind(orOff(duration(0, 10*time.Minute)), func(c *Config) *time.Duration { return &c.BackupChangesInterval }),
			help: "how often the leader saves the newest changes, so that any moment can be restored; 0 saves only full backups", idle: withoutTarget},
		{name: "backup-key-file", defDoc: "none", binding: bind(path, func(c *Config) *string { return &c.BackupKeyFile }),
			help: "file with public keys of age, one a line, to which the backups are encrypted; " +
				"an encrypted store needs it, or an explicit none",
			idle: withoutTarget},
		{name: "slow-request", def: "1s", binding: bind(orOff(duration(0, 24*time.Hour)), func(c *Config) *time.Duration { return &c.SlowRequest }),
			help: "log requests that take longer than this, with the time of each step, one a second at most; 0 logs none"},
		{name: "ignore-advice", defDoc: "none",
			binding: bindList(adviceCode, func(c *Config) *[]string { return &c.IgnoreAdvice }),
			help:    "codes of the advice that this node does not report, such as no-backup, or all; see sett status"},
		{name: "debug-addr", defDoc: "none", binding: bind(optional(loopback), func(c *Config) *string { return &c.DebugAddr }),
			help: "where to serve Go's profiles (/debug/pprof/) and variables (/debug/vars), for this machine only"},
		{name: "log-level", def: "info", binding: bind(level, func(c *Config) *slog.Level { return &c.LogLevel }),
			help: "lowest level that is logged"},
		{name: "log-format", def: LogAuto, binding: bind(oneOf(LogAuto, LogText, LogJSON), func(c *Config) *string { return &c.LogFormat }),
			help: "auto is text on a terminal, else json"},
	}
}

const wholeFiles = "a file of the write-ahead log is removed as soon as tables have all its commits"

func badgerSettings() []setting {
	return []setting{
		{name: "badger.enabled", def: "true", binding: bind(onlyTrue("Badger is the only storage engine; for a node without a disk, set badger.memory_mode"), func(c *Config) *bool { return &c.Badger.enabled }),
			help: "must be true: Badger is the only storage engine"},
		{name: "badger.single_bucket_mode", def: "true", binding: bind(boolean, func(c *Config) *bool { return &c.Badger.singleBucket }),
			help: "has no effect: " + oneDatabase, idle: idleness{oneDatabase, always}},
		{name: "badger.path", defDoc: "state in data-dir", binding: bind(directory, func(c *Config) *string { return &c.Badger.Path }),
			help: "directory of the data store, one for each node; data-dir keeps the Raft log and the node's identity", idle: inMemory},
		{name: "badger.sync_writes", def: "false", binding: bind(boolean, func(c *Config) *bool { return &c.Badger.SyncWrites }),
			help: "fsync each commit of the data store as well; acknowledged writes are on disk either way, in the Raft log", idle: inMemory},
		{name: "badger.memory_mode", def: "false", binding: bind(boolean, func(c *Config) *bool { return &c.Badger.MemoryMode }),
			help: "keep data and Raft log in memory only (/dev/shm); a node that restarts gets its data from the others, and the cluster loses everything if a majority of the machines restarts"},
		{name: "badger.mem_table_size", def: "8MiB",
			binding: bind(size[int64](1, 128<<20), func(c *Config) *int64 { return &c.Badger.MemTableBytes }),
			help:    "size of a memtable and of a level 0 table; 128MiB at most, and less than 8MiB is raised to it"},
		{name: "badger.num_mem_tables", def: "2", binding: bind(integer(1, 32), func(c *Config) *int { return &c.Badger.NumMemTables }),
			help: "memtables in memory before writes wait"},
		{name: "badger.value_log_file_size", def: "64MiB", binding: bind(size[int64](1<<20, 2<<30-1), func(c *Config) *int64 { return &c.Badger.ValueLogFileBytes }),
			help: "size of a file of the data store's write-ahead log, used with sync_writes"},
		{name: "badger.value_log_max_entries", def: "1000000", binding: bind(integer[uint32](1000, math.MaxInt32), func(c *Config) *uint32 { return &c.Badger.ValueLogMaxEntries }),
			help: "entries of a file of the data store's write-ahead log"},
		{name: "badger.value_threshold", def: "1MiB", binding: bind(size[int64](1, 1<<20), func(c *Config) *int64 { return &c.Badger.ValueThreshold }),
			help: "has no effect: all values stay in the LSM tree, because Badger can lose those that leave it",
			idle: idleness{"values are stored in pieces that stay inside the LSM tree", always}},
		{name: "badger.num_level0_tables", def: "3", binding: bind(integer(1, 100), func(c *Config) *int { return &c.Badger.NumLevelZeroTables }),
			help: "level 0 tables at which compaction starts"},
		{name: "badger.num_level0_tables_stall", def: "8", binding: bind(integer(2, 200), func(c *Config) *int { return &c.Badger.NumLevelZeroTablesStall }),
			help: "level 0 tables at which writes wait, except during a big transaction; more than num_level0_tables"},
		{name: "badger.compression", def: "auto", binding: bind(oneOf("auto", "none", "snappy", "zstd"), func(c *Config) *string { return &c.Badger.Compression }),
			help: "compression of table blocks; auto is snappy for all but the newest 50 MiB or so"},
		{name: "badger.block_cache_size", def: "0", binding: bind(size[int64](0, 1<<40), func(c *Config) *int64 { return &c.Badger.BlockCacheBytes }),
			help: "memory of the caches of blocks, ranges and values; 0 is 16MiB; " +
				"the default is 1/64 of the memory, from 16MiB to 256MiB, of which blocks take at most 128MiB"},
		{name: "badger.index_cache_size", def: "0", binding: bind(size[int64](0, 1<<40), func(c *Config) *int64 { return &c.Badger.IndexCacheBytes }),
			help: "limit of the memory for the tables' bloom filters, about 2 bytes a key; 0 is no limit; without its filter, a table is read for keys that it lacks"},
		{name: "badger.encryption_key_file", defDoc: "none",
			binding: bind(path, func(c *Config) *string { return &c.Badger.EncryptionKeyFile }),
			help:    "file with the key that encrypts the data on disk: base64 of 16, 24 or 32 bytes; previous keys on further lines"},
		{name: "badger.value_log_gc_enabled", def: "true", binding: bind(boolean, func(c *Config) *bool { return &c.Badger.GCEnabled }),
			help: "reclaim the space of deleted data and of the data store's write-ahead log"},
		{name: "badger.value_log_gc_discard_ratio", def: "0.5", binding: bind(fraction, func(c *Config) *float64 { return &c.Badger.GCDiscardRatio }),
			help: "has no effect: " + wholeFiles, idle: idleness{wholeFiles, always}},
		{name: "badger.value_log_gc_interval_in_seconds", def: "60",
			binding: bind(seconds(duration(time.Second, 24*time.Hour)), func(c *Config) *time.Duration { return &c.Badger.GCInterval }),
			help:    "how often to run garbage collection", idle: withoutGC},
	}
}

const oneDatabase = "all keys are in one database, and a bucket is a prefix of keys"

// idleness is a condition under which a setting has no effect beside the others.
type idleness struct {
	reason string
	holds  func(*Config) bool
}

var (
	inMemory      = idleness{"badger.memory_mode is true", func(c *Config) bool { return c.Badger.MemoryMode }}
	withoutGC     = idleness{"badger.value_log_gc_enabled is false", func(c *Config) bool { return !c.Badger.GCEnabled }}
	withoutTLS    = idleness{"neither secure nor tls-cert is set", func(c *Config) bool { return !c.ServesTLS() }}
	withoutEtcd   = idleness{"etcd-addr is not set", func(c *Config) bool { return c.EtcdAddr == "" }}
	withoutAudit  = idleness{"audit-log is not set", func(c *Config) bool { return c.AuditLog == "" }}
	withoutTarget = idleness{"backup-target is not set", func(c *Config) bool { return c.BackupTarget == "" }}
)

func always(*Config) bool { return true }
