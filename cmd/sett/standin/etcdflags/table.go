package etcdflags

import (
	"maps"
	"slices"
	"strings"

	"github.com/settkv/sett/kv/input"
)

// treatment says what the stand-in does with a flag.
type treatment int

const (
	translated treatment = iota
	protecting           // translated, and must never be dropped
	ignored              // logged
	refused              // an error, unless the value asks for nothing
)

// row describes flags with the same treatment.
type row struct {
	// names are separated by blanks. A name that ends in ? is a boolean's.
	names     string
	treatment treatment
	// why tells the operator what holds instead.
	why string
	// harmless lists the values with which a refused or protecting flag asks for nothing, besides zero and false.
	harmless []string
}

// table has the flags of etcd 3.4 to 3.7. Each may also have the prefix "experimental-", as many had in some version.
var table = []row{
	{names: "name data-dir config-file version? listen-client-urls listen-client-http-urls advertise-client-urls listen-peer-urls " +
		"initial-advertise-peer-urls listen-metrics-urls initial-cluster initial-cluster-state initial-cluster-token " +
		"max-request-bytes self-signed-cert-validity auto-compaction-mode " +
		"auto-compaction-retention watch-progress-notify-interval warning-unary-request-duration log-level debug? log-format log-outputs log-output"},
	{names: "auto-tls? peer-auto-tls? cert-file key-file trusted-ca-file client-cert-auth? tls-min-version peer-cert-file peer-key-file peer-client-cert-file " +
		"peer-client-key-file peer-trusted-ca-file peer-client-cert-auth? peer-cert-allowed-cn peer-cert-allowed-hostname", treatment: protecting},
	{names: "tls-max-version cipher-suites client-crl-file peer-crl-file client-cert-allowed-cn client-cert-allowed-hostname", treatment: protecting},
	{names: "host-whitelist", treatment: protecting, harmless: []string{"*"}},
	{names: "cors election-timeout enable-pprof? snapshot-count snapshot-catchup-entries corrupt-check-time"},

	{names: "auth-token auth-token-ttl bcrypt-cost", treatment: protecting},
	{names: "force-new-cluster? strict-reconfig-check? wal-dir"},
	{names: "discovery discovery-srv discovery-token discovery-endpoints", treatment: refused, why: "list the members in --initial-cluster"},
	{names: "proxy", treatment: refused, harmless: []string{"off"}, why: "Sett has no proxy mode; run a read replica"},

	{names: "quota-backend-bytes max-txn-ops metrics"},
	{names: "max-concurrent-streams max-learners enable-grpc-gateway?"},
	{names: "grpc-keepalive-min-time grpc-keepalive-interval grpc-keepalive-timeout"},
	{names: "enable-v2? enable-v2v3", treatment: ignored, why: "Sett lacks etcd's v2 API, so its clients will fail"},
	{names: "enable-log-rotation? log-rotation-config-json", treatment: ignored,
		why: "Sett rotates no log file; log to standard error, or use logrotate with copytruncate"},
	{names: "heartbeat-interval initial-election-tick-advance? pre-vote? raft-read-timeout raft-write-timeout " +
		"socket-reuse-port? socket-reuse-address? " +
		"peer-skip-client-san-verification? enable-lease-checkpoint? enable-lease-checkpoint-persist? downgrade-check-time",
		treatment: ignored, why: "Sett has its own rules for elections, leases and connections"},
	{names: "max-snapshots max-wals backend-bbolt-freelist-type backend-batch-interval " +
		"backend-batch-limit compaction-batch-limit compaction-sleep-interval bootstrap-defrag-threshold-megabytes memory-mlock? unsafe-no-fsync? " +
		"txn-mode-write-with-shared-buffer? stop-grpc-service-on-defrag?", treatment: ignored, why: "Sett has its own storage, all of it in --data-dir"},
	{names: "initial-corrupt-check? compact-hash-check-enabled? compact-hash-check-time", treatment: ignored,
		why: "Sett always verifies its data, and compares it between nodes"},
	{names: "logger log-package-levels warning-apply-duration " +
		"enable-distributed-tracing? distributed-tracing-address distributed-tracing-service-name distributed-tracing-instance-id " +
		"distributed-tracing-sampling-rate", treatment: ignored, why: "Sett has its own logs and metrics, and the OTEL_ variables configure its traces"},
	{names: "v2-deprecation feature-gates client-cert-file " +
		"client-key-file discovery-fallback discovery-proxy discovery-srv-name discovery-dial-timeout discovery-request-timeout " +
		"discovery-keepalive-time discovery-keepalive-timeout discovery-insecure-transport? discovery-insecure-skip-tls-verify? discovery-cert " +
		"discovery-key discovery-cacert discovery-user discovery-password proxy-failure-wait proxy-refresh-interval proxy-dial-timeout " +
		"proxy-write-timeout proxy-read-timeout wait-cluster-ready-timeout", treatment: ignored, why: "Sett has no such option"},
}

// spec is one flag of the table.
type spec struct {
	*row
	name    string
	boolean bool
}

// specs returns the flags by each of their spellings.
func specs() map[string]spec {
	all := map[string]spec{}
	for i := range table {
		for name := range strings.FieldsSeq(table[i].names) {
			s := spec{row: &table[i]}
			s.name, s.boolean = strings.CutSuffix(name, "?")
			all[s.name], all["experimental-"+s.name] = s, s
		}
	}
	return all
}

// nearest returns the flag that typed most likely means, if one is similar enough.
func nearest(typed string, known map[string]spec) (best spec, ok bool) {
	typed = strings.TrimPrefix(strings.NewReplacer("_", "-", ".", "-", " ", "-").Replace(strings.ToLower(typed)), "etcd-")
	typed = strings.TrimPrefix(strings.TrimLeft(typed, "-"), "experimental-")
	best, ok = known[input.Closest(typed, slices.Sorted(maps.Keys(known)))]
	return best, ok
}

// asksNothing reports whether a flag with this value is as good as none.
func (s spec) asksNothing(value string) bool {
	return value == "" || value == "0" || value == "false" || slices.Contains(s.harmless, value)
}
