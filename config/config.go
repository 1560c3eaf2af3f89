package config

import (
	"log/slog"
	"net/netip"
	"time"
)

// Log formats. LogAuto is text on a terminal, else JSON.
const (
	LogAuto = "auto"
	LogText = "text"
	LogJSON = "json"
)

// Forms of keys in the audit log.
const (
	AuditPlain = "plain"
	AuditHash  = "hash"
)

// Config holds all settings of one node. Load returns them validated and with defaults filled in,
// and Complete does the same for a Config that a program writes itself. Sizes are in bytes. Copies
// share the slices, so the slices must not be modified.
type Config struct {
	// ID is the name of the node for people and for the API.
	ID string
	// IDIsDefault is true if no source sets id, so that ID is the host name.
	IDIsDefault bool
	// DataDir is the directory of all durable data of the node.
	DataDir string

	// HTTPAddr, RaftAddr and GossipAddr are the addresses to listen on, as host:port. An empty
	// host means every interface, and port 0 picks a free port. The Advertise fields are the
	// addresses that others use to reach the node. They are never empty and never a wildcard.
	// If the listening port is 0, the advertised port is 0 too and means the port that was bound.
	HTTPAddr, HTTPAdvertise     string
	RaftAddr, RaftAdvertise     string
	GossipAddr, GossipAdvertise string
	// ProbeAddr is a further address to listen on, as host:port, for probes and metrics only. It may be empty.
	ProbeAddr string
	// EtcdAddr is the address to listen on for etcd's API, and EtcdAdvertise the one that clients use. Without EtcdAddr that API is off.
	EtcdAddr, EtcdAdvertise string
	// EtcdProgressInterval is the interval of the progress marks of etcd's watches.
	EtcdProgressInterval time.Duration
	// EtcdCertLogin lets the common name of a verified client certificate stand for the token of that name, on EtcdAddr.
	EtcdCertLogin bool

	// BootstrapExpect is the number of servers that form a new cluster once they see each
	// other. With 1 the node forms a cluster alone, with 0 it forms none. A node that holds Raft
	// state ignores it.
	BootstrapExpect int
	// Join lists other nodes by URL, host, or host:port of any port. The node retries them until it
	// reaches them.
	Join []string
	// Home, if not empty, names the node's place. With the same Home, a data directory may start at another address.
	Home string
	// Nonvoter is true if the node stays a read replica.
	Nonvoter bool
	// ClusterName is the gossip label. Gossip rejects nodes with another label.
	ClusterName string
	// ClusterSecrets and ClusterSecretFile are two ways to give the cluster secrets; see Secrets.
	ClusterSecrets    [][]byte
	ClusterSecretFile string
	// Insecure lets other machines in without protection: clients without tokens, and nodes without a cluster secret.
	// Tokens and a secret are still enforced if the cluster has them.
	Insecure bool
	// Secure makes the node require TLS and a token from every client. It needs a cluster secret.
	Secure bool
	// TLSNames are further names and addresses for the certificate that a secure node makes itself.
	TLSNames []string
	// TLS is for clients. Without a certificate and without Secure they use plain text.
	TLS TLS
	// TLSCipherSuites, if not empty, are the only cipher suites of TLS 1.2 for clients.
	TLSCipherSuites []uint16
	// TLSClientNames and TLSClientHosts, if not empty, admit only clients whose certificate has such a common name and such a host.
	TLSClientNames, TLSClientHosts []string
	// ProbeTLS makes ProbeAddr use TLS as the addresses for clients do.
	ProbeTLS bool

	// SnapshotInterval is the interval at which the node checks the thresholds. It takes a Raft
	// snapshot after SnapshotThreshold entries or SnapshotThresholdBytes of log, whichever comes
	// first. TrailingLogs is the number of log entries that are kept before the snapshot's index.
	SnapshotInterval       time.Duration
	SnapshotThreshold      uint64
	SnapshotThresholdBytes uint64
	TrailingLogs           uint64
	TrailingLogsBytes      uint64 // the most that TrailingLogs entries may have
	InstallRate            uint64 // bytes a second of a snapshot that is sent to another node; 0 is auto

	// These are the initial values of the replicated cluster settings. They count only when the
	// cluster is formed. HistoryRetentionBytes 0 means no bound.
	MaxKeyBytes           uint64
	MaxValueBytes         uint64
	MaxRequestBytes       uint64
	HistoryRetention      time.Duration
	HistoryRetentionBytes uint64
	// MaxRevisionKeys counts when the cluster reaches feature level 3, which takes the lowest value of its nodes.
	MaxRevisionKeys uint64
	// UndoWindow and UndoWindowBytes count when the cluster is formed. With UndoWindow 0 it has no window.
	UndoWindow      time.Duration
	UndoWindowBytes uint64

	// MaxInflightBytes bounds the request bodies and proposals that this node holds at the same time.
	MaxInflightBytes int64
	MaxConnections   int
	// AllowedHosts are the host names that the node serves besides its own names and IP addresses, or AllHosts. If it is
	// empty, the node checks names only while it has neither tokens nor TLS.
	AllowedHosts []string
	CORSOrigins  []string
	// Console makes the node serve the web console.
	Console bool
	// TrustedProxies are the networks of the proxies that may name the address of a client.
	TrustedProxies []netip.Prefix
	// The limits hold for each token and for each address, LimitConnections for addresses only; 0 means no limit.
	LimitRequests    int   // a second
	LimitBytes       int64 // a second
	LimitWatches     int
	LimitConnections int
	// AuditLog is the path of the file that gets a line for each write and each rejected request, "-" for standard output, or empty.
	AuditLog string
	// AuditKeys is AuditPlain, or AuditHash to have hashes instead of keys in the audit log.
	AuditKeys string
	// ReplaceAfter is how long a server must have been gone before a new server with the same name replaces it from
	// another address.
	ReplaceAfter time.Duration
	// RemoveDeadAfter is how long a server must have been gone before the leader removes it; 0 means never.
	RemoveDeadAfter time.Duration
	// DemoteDeadAfter is like RemoveDeadAfter, but the server only loses its vote until it is back.
	DemoteDeadAfter time.Duration
	// HoldFeatureLevel keeps the cluster's feature level from rising above it while this node is a member; 0 is off.
	HoldFeatureLevel uint64
	// ScrubInterval is the time between the starts of two scrubs. A scrub reads and verifies all data.
	ScrubInterval time.Duration

	// BackupTarget is the directory, or the s3:// address, of the scheduled backups. If it is empty, there are none. One is
	// made in each BackupInterval. It is deleted if there are BackupKeep newer ones and it is older than BackupKeepFor.
	BackupTarget   string
	BackupInterval time.Duration
	BackupKeep     int
	BackupKeepFor  time.Duration
	// BackupChangesInterval is how often the changes between those backups are saved. If it is 0, they are not.
	BackupChangesInterval time.Duration
	// BackupKeyFile has the public keys of age to which all these files are encrypted. If it is empty, they are not encrypted.
	BackupKeyFile string
	// PlainBackups allows an empty BackupKeyFile although the store is encrypted. It stands for backup-key-file: none.
	PlainBackups bool

	// DebugAddr is the loopback address, as host:port, at which the process serves Go's profiles and
	// variables. If it is empty, it serves none.
	DebugAddr string
	// SlowRequest is the time after which a request is logged as slow; 0 means never.
	SlowRequest time.Duration
	// IgnoreAdvice has the codes of the advice that the node leaves out of its findings, or "all".
	IgnoreAdvice []string

	// Badger tunes the data store.
	Badger Badger

	LogLevel slog.Level
	// LogFormat is LogAuto, LogText or LogJSON.
	LogFormat string

	// fromLoad is true once the defaults are filled in, so that a zero field means zero.
	fromLoad bool
	// derived has the advertised addresses that no source has set, for HTTP, Raft, gossip and etcd.
	derived [4]derivedAddr
}

// TLS has the paths of the files with this node's certificate and key, and with the authorities whose certificates clients
// must show; without them clients show none. MinVersion is tls.VersionTLS12 or tls.VersionTLS13.
type TLS struct {
	Cert, Key, ClientCA string
	MinVersion          uint16
	// MaxVersion is the newest version; 0 means TLS 1.3.
	MaxVersion uint16
	// CRL is the path of a file with revocation lists, or empty.
	CRL string
}

// Badger is the tuning of the data store's Badger. Sizes are in bytes.
type Badger struct {
	// Path is the directory of the data store. If it is empty, the data store is in DataDir.
	Path string
	// These settings of a Badger plugin are accepted and change nothing.
	enabled, singleBucket bool

	// SyncWrites syncs every commit of the data store. Acknowledged writes are durable without
	// it, because the Raft log is always synced.
	SyncWrites bool
	// MemoryMode keeps the data store and the Raft log in memory only.
	MemoryMode bool
	// MemTableBytes is the size of a memtable, and of a level 0 table.
	MemTableBytes           int64
	NumMemTables            int
	NumLevelZeroTables      int
	NumLevelZeroTablesStall int
	ValueLogFileBytes       int64
	ValueLogMaxEntries      uint32
	// ValueThreshold has no effect.
	ValueThreshold int64
	// Compression is "auto", "none", "snappy" or "zstd".
	Compression string
	// BlockCacheBytes 0 means 16 MiB.
	BlockCacheBytes int64
	// MaxBlockBytes, unless it is 0, bounds the part of BlockCacheBytes that the blocks of tables take. It is no setting:
	// Loaded.FitMemory sets it together with a big default of BlockCacheBytes.
	MaxBlockBytes int64
	// IndexCacheBytes bounds the memory of the tables' bloom filters; 0 is no limit.
	IndexCacheBytes int64
	// EncryptionKeyFile is the path of the file with the keys that encrypt all databases (see ReadKeyFile), or empty.
	EncryptionKeyFile string
	GCEnabled         bool
	// GCDiscardRatio is between 0 and 1, and has no effect.
	GCDiscardRatio float64
	GCInterval     time.Duration
}
