package config_test

import (
	"bytes"
	"crypto/tls"
	"encoding/base64"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"
	"pgregory.net/rapid"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/test/property"
)

// input holds the sources of one call of Load.
type input struct {
	args []string
	env  []string
	yaml string
}

// load runs Load with the input. It writes the YAML text to sett.yaml in a temporary directory and
// removes the directory's name from the error and the sources.
func load(t testing.TB, in input) (*config.Loaded, string, error) {
	t.Helper()
	dir := t.TempDir()
	args := in.args
	if in.yaml != "" {
		file := filepath.Join(dir, "sett.yaml")
		if err := os.WriteFile(file, []byte(in.yaml), 0o600); err != nil {
			t.Fatal(err)
		}
		args = append([]string{"--config", file}, args...)
	}
	fs := pflag.NewFlagSet("serve", pflag.ContinueOnError)
	config.AddFlags(fs)
	if err := fs.Parse(args); err != nil {
		t.Fatalf("parse %q: %v", args, err)
	}
	l, err := config.Load(config.Sources{Flags: fs, Environ: in.env})
	return l, dir + string(filepath.Separator), err
}

func mustLoad(t testing.TB, in input) *config.Loaded {
	t.Helper()
	l, _, err := load(t, in)
	if err != nil {
		t.Fatalf("load %+v: %v", in, err)
	}
	return l
}

// sourceOf returns the source of a setting as Print shows it.
func sourceOf(t testing.TB, l *config.Loaded, name string) string {
	t.Helper()
	var table bytes.Buffer
	if err := l.Print(&table); err != nil {
		t.Fatal(err)
	}
	for row := range strings.Lines(table.String()) {
		if cells := regexp.MustCompile(`  +`).Split(strings.TrimSpace(row), -1); cells[0] == name {
			return cells[2]
		}
	}
	t.Fatalf("%s is not in the table", name)
	return ""
}

func TestDefaults(t *testing.T) {
	l, err := config.Load(config.Sources{})
	if err != nil {
		t.Fatal(err)
	}
	c := l.Config
	host, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	checks := []struct {
		name      string
		got, want any
	}{
		{"id", c.ID, host},
		{"data-dir", c.DataDir, "./sett-data"},
		{"http-addr", c.HTTPAddr, "127.0.0.1:8080"},
		{"http-advertise", c.HTTPAdvertise, "127.0.0.1:8080"},
		{"raft-addr", c.RaftAddr, "127.0.0.1:7000"},
		{"raft-advertise", c.RaftAdvertise, "127.0.0.1:7000"},
		{"gossip-addr", c.GossipAddr, "127.0.0.1:7946"},
		{"gossip-advertise", c.GossipAdvertise, "127.0.0.1:7946"},
		{"bootstrap-expect", c.BootstrapExpect, 0},
		{"join", len(c.Join), 0},
		{"nonvoter", c.Nonvoter, false},
		{"cluster-name", c.ClusterName, "sett"},
		{"cluster-secret", len(c.ClusterSecrets), 0},
		{"cluster-secret-file", c.ClusterSecretFile, ""},
		{"insecure", c.Insecure, false},
		{"tls", c.TLS, config.TLS{MinVersion: tls.VersionTLS12, MaxVersion: tls.VersionTLS13}},
		{"max-key-bytes", c.MaxKeyBytes, uint64(4096)},
		{"max-value-bytes", c.MaxValueBytes, uint64(8 << 20)},
		{"max-request-bytes", c.MaxRequestBytes, uint64(32 << 20)},
		{"history-retention", c.HistoryRetention, time.Hour},
		{"undo-window", c.UndoWindow, 24 * time.Hour},
		{"history-retention-bytes", c.HistoryRetentionBytes, uint64(0)},
		{"max-inflight-bytes", c.MaxInflightBytes, int64(64 << 20)},
		{"limits", [4]int64{int64(c.LimitRequests), c.LimitBytes, int64(c.LimitWatches), int64(c.LimitConnections)}, [4]int64{}},
		{"audit-log", c.AuditLog, ""},
		{"audit-keys", c.AuditKeys, config.AuditPlain},
		{"allowed-hosts", len(c.AllowedHosts), 0},
		{"replace-after", c.ReplaceAfter, 30 * time.Second},
		{"remove-dead-after", c.RemoveDeadAfter, time.Duration(0)},
		{"scrub-interval", c.ScrubInterval, 24 * time.Hour},
		{"backup-target", c.BackupTarget, ""},
		{"backup-interval", c.BackupInterval, 24 * time.Hour},
		{"backup-keep", c.BackupKeep, 7},
		{"backup-keep-for", c.BackupKeepFor, time.Duration(0)},
		{"slow-request", c.SlowRequest, time.Second},
		{"debug-addr", c.DebugAddr, ""},
		{"log-level", c.LogLevel, slog.LevelInfo},
		{"log-format", c.LogFormat, config.LogAuto},
		{"sync_writes", c.Badger.SyncWrites, false},
		{"value_threshold", c.Badger.ValueThreshold, int64(1 << 20)},
		{"gc", c.Badger.GCEnabled, true},
		{"gc interval", c.Badger.GCInterval, time.Minute},
	}
	for _, tt := range checks {
		if tt.got != tt.want {
			t.Errorf("%s: %v, want %v", tt.name, tt.got, tt.want)
		}
	}
	// Badger allocates up to two more memtables than configured, of 1.3 times the size each. They
	// must leave most of a container of 512 MiB free.
	arena := c.Badger.MemTableBytes * 13 / 10 * int64(c.Badger.NumMemTables+2)
	if arena > 64<<20 {
		t.Errorf("memtables may take %d bytes, too much for a 512 MiB container", arena)
	}
}

func TestPrecedence(t *testing.T) {
	yaml := "raft-addr: 127.0.0.1:1\nbadger: {value_threshold: 300KiB}\n"
	env := []string{"SETT_RAFT_ADDR=127.0.0.1:2", "SETT_BADGER_VALUE_THRESHOLD=400000"}
	args := []string{"--raft-addr", "127.0.0.1:3", "--badger-value-threshold=500KB"}
	tests := []struct {
		name      string
		in        input
		addr      string
		threshold int64
		source    [2]string
	}{
		{"default", input{}, "127.0.0.1:7000", 1 << 20, [2]string{"default", "default"}},
		{"yaml", input{yaml: yaml}, "127.0.0.1:1", 300 << 10, [2]string{"yaml sett.yaml:1", "yaml sett.yaml:2"}},
		{"env over yaml", input{yaml: yaml, env: env}, "127.0.0.1:2", 400_000, [2]string{"env SETT_RAFT_ADDR", "env SETT_BADGER_VALUE_THRESHOLD"}},
		{"flag over env", input{yaml: yaml, env: env, args: args}, "127.0.0.1:3", 500_000, [2]string{"flag --raft-addr", "flag --badger-value-threshold"}},
		{"flag over yaml", input{yaml: yaml, args: args}, "127.0.0.1:3", 500_000, [2]string{"flag --raft-addr", "flag --badger-value-threshold"}},
		{"empty variable", input{yaml: yaml, env: []string{"SETT_RAFT_ADDR="}}, "127.0.0.1:1", 300 << 10, [2]string{"yaml sett.yaml:1", "yaml sett.yaml:2"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			l, dir, err := load(t, tt.in)
			if err != nil {
				t.Fatal(err)
			}
			if l.Config.RaftAddr != tt.addr || l.Config.Badger.ValueThreshold != tt.threshold {
				t.Errorf("got %s and %d, want %s and %d", l.Config.RaftAddr, l.Config.Badger.ValueThreshold, tt.addr, tt.threshold)
			}
			got := [2]string{sourceOf(t, l, "raft-addr"), sourceOf(t, l, "badger.value_threshold")}
			for i := range got {
				got[i] = strings.Replace(got[i], dir, "", 1)
			}
			if got != tt.source {
				t.Errorf("sources %q, want %q", got, tt.source)
			}
		})
	}
}

func TestConfigFileFromEnvironment(t *testing.T) {
	file := filepath.Join(t.TempDir(), "c.yaml")
	if err := os.WriteFile(file, []byte("id: from-file\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if l := mustLoad(t, input{env: []string{"SETT_CONFIG=" + file}}); l.Config.ID != "from-file" {
		t.Errorf("id %q", l.Config.ID)
	}
}

func key(b byte, n int) string { return base64.StdEncoding.EncodeToString(slices.Repeat([]byte{b}, n)) }

func TestLists(t *testing.T) {
	want := []string{"a:1", "b:2", "c:3"}
	for name, in := range map[string]input{
		"flag with commas":    {args: []string{"--join", "a:1, b:2,c:3"}},
		"repeated flag":       {args: []string{"--join", "a:1", "--join=b:2,c:3"}},
		"variable":            {env: []string{"SETT_JOIN=a:1,b:2,c:3"}},
		"yaml list":           {yaml: "join: [a:1, b:2, 'c:3']"},
		"yaml text":           {yaml: "join: a:1,b:2,c:3"},
		"flag replaces":       {yaml: "join: [x:9]", args: []string{"--join", "a:1,b:2,c:3"}},
		"yaml block and more": {yaml: "---\n# peers\njoin:\n- a:1\n- b:2\n- c:3\n"},
	} {
		t.Run(name, func(t *testing.T) {
			if l := mustLoad(t, in); !slices.Equal(l.Config.Join, want) {
				t.Errorf("join %q", l.Config.Join)
			}
		})
	}
	t.Run("emptied by a flag", func(t *testing.T) {
		if l := mustLoad(t, input{yaml: "join: [x:9]", args: []string{"--join="}}); len(l.Config.Join) != 0 {
			t.Errorf("join %q", l.Config.Join)
		}
	})
	t.Run("keys", func(t *testing.T) {
		l := mustLoad(t, input{args: []string{"--cluster-secret", key(1, 32) + "," + key(2, 48)}})
		if len(l.Config.ClusterSecrets) != 2 || len(l.Config.ClusterSecrets[0]) != 32 || l.Config.ClusterSecrets[1][0] != 2 {
			t.Errorf("keys %v", l.Config.ClusterSecrets)
		}
	})
}

func TestValues(t *testing.T) {
	l := mustLoad(t, input{
		args: []string{"--nonvoter", "--log-level=DEBUG", "--history-retention", "90"},
		env:  []string{"SETT_MAX_VALUE_BYTES=8mib", "SETT_MAX_INFLIGHT_BYTES=64MB", "SETT_REPLACE_AFTER=1m30s"},
		yaml: "max-request-bytes: 33554432\nbadger:\n  value_log_gc_interval_in_seconds: 120\n  value_log_gc_enabled: false\n  value_log_gc_discard_ratio: 0.7\n  memory_mode: false\n",
	})
	c := l.Config
	if !c.Nonvoter || c.LogLevel != slog.LevelDebug || c.HistoryRetention != 90*time.Second || c.UndoWindow != 90*time.Second || c.MaxValueBytes != 8<<20 ||
		c.MaxInflightBytes != 64_000_000 || c.ReplaceAfter != 90*time.Second || c.MaxRequestBytes != 32<<20 ||
		c.Badger.GCInterval != 2*time.Minute || c.Badger.GCEnabled || c.Badger.GCDiscardRatio != 0.7 {
		t.Errorf("%+v", c)
	}
}

func TestIgnoredVariables(t *testing.T) {
	env := []string{"HOME=/", "SETTLE=1", "SETT_PORT=tcp://10.0.0.1:8080", "SETT_PORT_8080_TCP_ADDR=10.0.0.1", "SETT_SERVICE_HOST=10.0.0.1", "SETT_SERVICE_PORT_HTTP=8080"}
	for _, name := range config.ClientVariables {
		env = append(env, name+"=x")
	}
	mustLoad(t, input{env: env})
}

func TestBadSettingsAreRejected(t *testing.T) {
	tests := []struct {
		name string
		in   input
		want string // the whole error, or its beginning if want ends in …
	}{
		{"unknown key", input{yaml: "id: a\nraft-adr: 10.0.0.1:1\n"}, `sett.yaml:2: unknown setting "raft-adr"; did you mean raft-addr?`},
		{"unknown nested key", input{yaml: "badger:\n  value_treshold: 1\n"}, `sett.yaml:2: unknown setting "badger.value_treshold"; did you mean badger.value_threshold?`},
		{"flag's name in YAML", input{yaml: "badger-value-threshold: 1MiB"},
			`sett.yaml:1: unknown setting "badger-value-threshold"; did you mean badger.value_threshold?`},
		{"underscores in YAML", input{yaml: "raft_addr: a:1"},
			`sett.yaml:1: unknown setting "raft_addr"; did you mean raft-addr?`},
		{"tls", input{yaml: "ssl-cert: x"}, `sett.yaml:1: unknown setting "ssl-cert"; did you mean tls-cert?`},
		{"key twice", input{yaml: "id: a\nid: b\n"}, `sett.yaml:2: setting "id" is there twice`},
		{"badger twice", input{yaml: "badger: {sync_writes: true}\nbadger: {sync_writes: false}\n"}, `sett.yaml:2: setting "badger.sync_writes" is there twice`},
		{"badger no mapping", input{yaml: "badger: 1"}, `sett.yaml:1: want a mapping of settings…`},
		{"list document", input{yaml: "- a\n- b\n"}, `sett.yaml:1: want a mapping of settings…`},
		{"two documents", input{yaml: "id: a\n---\nid: b\n"}, `sett.yaml: want one YAML document, found a second one`},
		{"broken YAML", input{yaml: "id: [a\n"}, `sett.yaml:1: a bracket is not closed`},
		{"list for a scalar", input{yaml: "id: [a, b]"}, `sett.yaml:1: setting "id" wants name, not a list…`},
		{"mapping for a list", input{yaml: "join: {a: 1}"}, `sett.yaml:1: setting "join" wants list of address, not a mapping…`},
		{"no value", input{yaml: "id: a\nraft-addr:\n"}, `sett.yaml:2: setting "raft-addr" has no value`},
		{"bad value in YAML", input{yaml: "nonvoter: maybe"}, `bad value "maybe" for nonvoter (yaml sett.yaml:1): want true or false`},
		{"bad value overridden", input{yaml: "nonvoter: maybe", args: []string{"--nonvoter"}}, `bad value "maybe" for nonvoter (yaml sett.yaml:1): want true or false`},
		{"unknown variable", input{env: []string{"SETT_RAFT_ADR=x"}}, `unknown setting SETT_RAFT_ADR in the environment; did you mean SETT_RAFT_ADDR?…`},
		{"bad variable", input{env: []string{"SETT_RAFT_ADDR=nowhere"}}, `bad value "nowhere" for raft-addr (env SETT_RAFT_ADDR): want host:port, for example 10.0.0.1:8080`},
		{"bad flag", input{args: []string{"--bootstrap-expect", "three"}}, `bad value "three" for bootstrap-expect (flag --bootstrap-expect): want a whole number from 0 to 99`},
		{"negative", input{args: []string{"--bootstrap-expect=-1"}}, `bad value "-1" for bootstrap-expect…`},
		{"port", input{args: []string{"--http-addr", "1.2.3.4:70000"}}, `bad value "1.2.3.4:70000" for http-addr (flag --http-addr): want host:port…`},
		{"open debug port", input{args: []string{"--debug-addr", "0.0.0.0:6060"}}, `bad value "0.0.0.0:6060" for debug-addr (flag --debug-addr): want a loopback address, for example 127.0.0.1:6060`},
		{"no port", input{args: []string{"--http-addr", "1.2.3.4"}}, `bad value "1.2.3.4" for http-addr…`},
		{"URL", input{args: []string{"--http-addr", "http://1.2.3.4:80"}}, `bad value "http://1.2.3.4:80" for http-addr…`},
		{"wildcard advertised", input{args: []string{"--http-advertise", "0.0.0.0:8080"}}, `bad value "0.0.0.0:8080" for http-advertise (flag --http-advertise): want an address that others can reach, not a wildcard`},
		{"wildcard joined", input{args: []string{"--join", "a:1,:7946"}}, `bad value "a:1,:7946" for join…`},
		{"id", input{args: []string{"--id", "a/b"}}, `bad value "a/b" for id (flag --id): want 1 to 128 letters, digits, dots, dashes or underscores`},
		{"long id", input{args: []string{"--id", strings.Repeat("a", 129)}}, `bad value…`},
		{"data-dir", input{args: []string{"--data-dir", ""}}, `bad value "" for data-dir (flag --data-dir): want a path, got nothing`},
		{"size", input{args: []string{"--max-key-bytes", "4 pages"}}, `bad value "4 pages" for max-key-bytes (flag --max-key-bytes): want a size such as 1048576, 8MiB or 64MB`},
		{"size range", input{args: []string{"--max-value-bytes", "1GiB"}}, `bad value "1GiB" for max-value-bytes (flag --max-value-bytes): want a size from 64 to 32MiB`},
		{"request floor", input{yaml: "max-request-bytes: 1\n"}, `bad value "1" for max-request-bytes (yaml sett.yaml:1): want a size from 1MiB to 64MiB`},
		{"key floor", input{args: []string{"--max-key-bytes", "63"}}, `bad value "63" for max-key-bytes (flag --max-key-bytes): want a size from 64 to 28KiB`},
		{"size overflow", input{args: []string{"--max-value-bytes", "99999999999TiB"}}, `bad value "99999999999TiB" for max-value-bytes…`},
		{"big memtable", input{yaml: "badger: {mem_table_size: 1GiB}"},
			`bad value "1GiB" for badger.mem_table_size (yaml sett.yaml:1): want a size from 1 to 128MiB`},
		{"duration", input{args: []string{"--replace-after", "soon"}}, `bad value "soon" for replace-after (flag --replace-after): want a duration such as 30s, 1h30m or 7d, or a number of seconds`},
		{"negative duration", input{args: []string{"--history-retention", "-1h"}}, `bad value "-1h" for history-retention (flag --history-retention): want a duration that is not negative`},
		{"duration range", input{args: []string{"--replace-after", "0"}}, `bad value "0" for replace-after (flag --replace-after): want a duration from 1s to 24h`},
		{"fraction", input{args: []string{"--badger-value-log-gc-discard-ratio", "1.5"}}, `bad value "1.5" for badger.value_log_gc_discard_ratio…`},
		{"log level", input{args: []string{"--log-level", "loud"}}, `bad value "loud" for log-level (flag --log-level): want one of debug, info, warn, error`},
		{"log format", input{args: []string{"--log-format", "xml"}}, `bad value "xml" for log-format (flag --log-format): want one of auto, text, json`},
		{"secret", input{args: []string{"--cluster-secret", "c2VjcmV0"}}, `bad value for cluster-secret (flag --cluster-secret): want at least 32 bytes in base64…`},
		{"two secrets", input{args: []string{"--cluster-secret", key(1, 32), "--cluster-secret-file", "x"}}, `cluster-secret-file (flag --cluster-secret-file) cannot go with cluster-secret…`},
		{"certificate without a key", input{args: []string{"--tls-cert", "x"}}, `tls-cert (flag --tls-cert) and tls-key go together: set both, or neither`},
		{"client authority alone", input{args: []string{"--tls-client-ca", "x"}}, `tls-client-ca (flag --tls-client-ca) needs tls-cert and tls-key`},
		{"newest TLS too old", input{args: []string{"--tls-max-version=1.2", "--tls-min-version=1.3"}},
			`tls-max-version (flag --tls-max-version) is lower than tls-min-version (flag --tls-min-version)…`},
		{"value beyond a request", input{args: []string{"--max-value-bytes=2MiB", "--max-request-bytes=1MiB"}},
			`max-value-bytes (flag --max-value-bytes) is more than a request can carry…`},
		{"wildcard host", input{args: []string{"--allowed-hosts=0.0.0.0"}},
			`allowed-hosts (flag --allowed-hosts) has a wildcard address…`},
		{"revocation alone", input{args: []string{"--tls-client-crl", "x"}}, `tls-client-crl (flag --tls-client-crl) needs tls-client-ca`},
		{"client names alone", input{args: []string{"--tls-client-names", "x"}}, `tls-client-names (flag --tls-client-names) needs tls-client-ca`},
		{"client hosts alone", input{args: []string{"--tls-client-hosts", "x"}}, `tls-client-hosts (flag --tls-client-hosts) needs tls-client-ca`},
		{"probes without a certificate", input{args: []string{"--probe-tls"}}, `probe-tls (flag --probe-tls) needs tls-cert and tls-key`},
		{"cipher suite", input{args: []string{"--tls-cipher-suites", "RC5"}}, `bad value "RC5" for tls-cipher-suites (flag --tls-cipher-suites): want names such as…`},
		{"old TLS", input{args: []string{"--tls-min-version", "1.1"}}, `bad value "1.1" for tls-min-version (flag --tls-min-version): want 1.2 or 1.3`},
		{"secure and alone", input{args: strings.Fields("--secure --cluster-secret-file f --bootstrap-expect 1 --join a,b")},
			"bootstrap-expect (flag --bootstrap-expect) is 1, so each node of join could form a cluster of its own: " +
				"remove it, and form a new cluster with sett init"},
		{"dead too soon", input{args: []string{"--remove-dead-after", "30s"}}, `remove-dead-after (flag --remove-dead-after) must be 0 or more than replace-after (30s)`},
		{"stall", input{args: []string{"--badger-num-level0-tables", "8"}}, `badger.num_level0_tables_stall (default) must be more than badger.num_level0_tables (8)`},
		{"tiny cache", input{args: []string{"--badger-index-cache-size", "10"}}, `badger.index_cache_size (flag --badger-index-cache-size) must be 0 or at least 16MiB…`},
		{"lone nonvoter", input{args: []string{"--nonvoter", "--bootstrap-expect=1"}}, `nonvoter (flag --nonvoter) cannot go with bootstrap-expect 1…`},
		{"no file", input{args: []string{"--config", "/nonexistent/sett.yaml"}}, `read the configuration file: open /nonexistent/sett.yaml: no such file or directory`},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			_, dir, err := load(t, tt.in)
			if err == nil {
				t.Fatalf("accepted, want %s", tt.want)
			}
			got := strings.ReplaceAll(err.Error(), dir, "")
			part, isPart := strings.CutSuffix(tt.want, "…")
			if isPart && !strings.HasPrefix(got, part) || !isPart && got != tt.want {
				t.Errorf("got  %s\nwant %s", got, tt.want)
			}
			if strings.Contains(got, "\n") {
				t.Errorf("more than one line: %q", got)
			}
			if strings.Contains(got, "c2VjcmV0") {
				t.Error("the message shows a secret")
			}
		})
	}
}

func TestOddButHarmlessSettingsGiveNoWarning(t *testing.T) {
	l := mustLoad(t, input{args: []string{"--badger-value-threshold=32", "--max-inflight-bytes=1MiB", "--max-request-bytes=2MiB", "--badger-memory-mode", "--bootstrap-expect=1"}})
	if l.Config.MaxInflightBytes != 1<<20 || len(l.Warnings) != 0 {
		t.Errorf("warnings %q", l.Warnings)
	}
}

func TestOpenPortsNeedASecret(t *testing.T) {
	secret := []string{"--cluster-secret", key(1, 32)}
	for _, c := range []struct {
		addr, value string
		more        []string
		ok          bool
	}{
		{"raft-addr", "0.0.0.0:7000", nil, false}, {"raft-addr", "[::]:7000", nil, false}, {"gossip-addr", "10.0.0.1:7946", nil, false}, {"gossip-addr", "node1:7946", nil, false},
		{"raft-addr", "localhost:1", nil, true}, {"gossip-addr", "[::1]:1", nil, true},
		{"raft-addr", ":7000", secret, true}, {"gossip-addr", ":7946", []string{"--cluster-secret-file", "f"}, true}, {"gossip-addr", ":7946", []string{"--insecure"}, true},
	} {
		_, _, err := load(t, input{args: append([]string{"--" + c.addr, c.value}, c.more...)})
		if c.ok && err == nil {
			continue
		}
		if c.ok || err == nil || !strings.HasPrefix(err.Error(), c.addr+" (flag --"+c.addr+")") || !strings.Contains(err.Error(), "`sett secret new --file ") ||
			!strings.Contains(err.Error(), "insecure") {
			t.Errorf("%s %s %q: %v", c.addr, c.value, c.more, err)
		}
	}
}

func TestPrint(t *testing.T) {
	key := base64.StdEncoding.EncodeToString(make([]byte, 32))
	l := mustLoad(t, input{args: []string{"--id", "n1", "--cluster-secret", key, "--badger-value-log-gc-enabled=false"}, env: []string{"SETT_JOIN=a:1,b:2"}, yaml: "max-value-bytes: 4MiB\nbadger: {value_threshold: 16}\n"})
	var b strings.Builder
	if err := l.Print(&b); err != nil {
		t.Fatal(err)
	}
	out := b.String()
	if strings.Contains(out, key) {
		t.Error("the secret is shown")
	}
	var rows []string
	for line := range strings.Lines(out) {
		rows = append(rows, strings.Join(strings.Fields(line), " "))
	}
	for _, want := range []string{
		"id n1 flag --id",
		"cluster-secret (redacted) flag --cluster-secret",
		"join a:1,b:2 env SETT_JOIN",
		"raft-addr 127.0.0.1:7000 default",
		"history-retention 1h default",
		"badger.mem_table_size 8388608 (8MiB) default",
		"badger.value_log_gc_interval_in_seconds 60 default no effect: badger.value_log_gc_enabled is false",
	} {
		if !slices.Contains(rows, want) {
			t.Errorf("no row %q in\n%s", want, out)
		}
	}
	if !strings.Contains(out, "sett.yaml:1") || !strings.Contains(out, "sett.yaml:2") {
		t.Errorf("sources of the file are missing in\n%s", out)
	}
}

func TestEmptyFile(t *testing.T) {
	for _, text := range []string{"\n", "# nothing\n", "badger:\n", "join:\n"} {
		mustLoad(t, input{yaml: text})
	}
}

// Renaming a setting is a breaking change for users.
func TestNames(t *testing.T) {
	want := strings.Fields(`config
		id data-dir http-addr http-advertise etcd-addr etcd-advertise etcd-cert-login etcd-progress-interval probe-addr trusted-proxies raft-addr raft-advertise gossip-addr gossip-advertise bootstrap-expect join nonvoter
		cluster-name cluster-secret cluster-secret-file insecure tls-cert tls-key tls-client-ca tls-min-version
		secure tls-names demote-dead-after home
		tls-max-version tls-cipher-suites tls-client-crl tls-client-names tls-client-hosts probe-tls backup-target backup-interval backup-keep backup-keep-for backup-changes-interval backup-key-file slow-request debug-addr snapshot-interval snapshot-threshold snapshot-threshold-bytes trailing-logs trailing-logs-bytes install-rate max-key-bytes
		max-value-bytes max-request-bytes max-revision-keys history-retention history-retention-bytes undo-window undo-window-bytes max-inflight-bytes max-connections allowed-hosts cors-origins console limit-requests limit-bytes limit-watches limit-connections audit-log audit-keys replace-after remove-dead-after scrub-interval log-level log-format
		hold-feature-level
		badger-enabled badger-single-bucket-mode badger-path badger-sync-writes
		badger-memory-mode badger-mem-table-size badger-num-mem-tables badger-value-log-file-size
		badger-value-log-max-entries badger-value-threshold badger-num-level0-tables badger-num-level0-tables-stall badger-compression
		badger-block-cache-size badger-index-cache-size badger-encryption-key-file badger-value-log-gc-enabled
		ignore-advice
		badger-value-log-gc-discard-ratio badger-value-log-gc-interval-in-seconds`)
	fs := pflag.NewFlagSet("serve", pflag.ContinueOnError)
	config.AddFlags(fs)
	var got []string
	fs.VisitAll(func(f *pflag.Flag) { got = append(got, f.Name) })
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("flags %q\nwant %q", got, want)
	}
}

func TestSizesAndDurationsRoundTrip(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		n := rapid.Uint64Range(0, 1<<40).Draw(t, "n")
		unit := rapid.SampledFrom([]struct {
			suffix string
			bytes  uint64
		}{{"", 1}, {"B", 1}, {"KiB", 1 << 10}, {"kb", 1000}, {"Mi", 1 << 20}, {" MB", 1e6}}).Draw(t, "unit")
		got, err := config.ParseSize(strconv.FormatUint(n, 10) + unit.suffix)
		if err != nil || got != n*unit.bytes {
			t.Fatalf("%d%s: %d, %v", n, unit.suffix, got, err)
		}
		d := time.Duration(rapid.Int64Range(0, int64(1000*time.Hour)).Draw(t, "d"))
		if back, err := config.ParseDuration(d.String()); err != nil || back != d {
			t.Fatalf("%s: %s, %v", d, back, err)
		}
	})
}

func TestDurationAsNumberOfSeconds(t *testing.T) {
	for text, want := range map[string]time.Duration{"0": 0, "1.5": 1500 * time.Millisecond, "1e3": 1000 * time.Second, "+5": 5 * time.Second, "9e9": 9e9 * time.Second} {
		if got, err := config.ParseDuration(text); err != nil || got != want {
			t.Errorf("%s: %s, %v", text, got, err)
		}
	}
	for _, text := range []string{"", "-1", "1e10", "NaN", "Inf"} {
		if got, err := config.ParseDuration(text); err == nil {
			t.Errorf("%q was accepted as %s", text, got)
		}
	}
}
