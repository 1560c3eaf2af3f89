package etcdflags

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

const peerTLS = " --listen-peer-urls=https://10.0.0.1:2380 --peer-cert-file=p --peer-key-file=k --peer-trusted-ca-file=ca"

func translate(t *testing.T, line string, environ ...string) *Plan {
	t.Helper()
	p, err := Translate(strings.Fields(line), environ)
	if err != nil {
		t.Fatalf("%s: %v", line, err)
	}
	return p
}

func writeFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "etcd.yml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestFlagsOfKubeadm(t *testing.T) {
	p := translate(t, `--advertise-client-urls=https://10.0.0.1:2379 --cert-file=c --client-cert-auth=true --data-dir=/var/lib/etcd
		--experimental-initial-corrupt-check=true --experimental-watch-progress-notify-interval=5s --initial-advertise-peer-urls=https://a:2380
		--initial-cluster=a=https://a:2380,b=https://b:2380 --key-file=key --listen-client-urls=https://127.0.0.1:2379,https://10.0.0.1:2379
		--listen-metrics-urls=http://127.0.0.1:2381 -name a --peer-client-cert-auth --snapshot-count=10000 --trusted-ca-file=ca`+peerTLS)
	want := map[string]string{
		"id": "a", "data-dir": "/var/lib/etcd", "etcd-addr": "127.0.0.1:2379", "etcd-advertise": "10.0.0.1:2379", "probe-addr": "127.0.0.1:2381",
		"raft-addr": "10.0.0.1:2380", "gossip-addr": "10.0.0.1:2380", "raft-advertise": "a:2380", "gossip-advertise": "a:2380", "join": "b:2380",
		"bootstrap-expect": "2", "tls-cert": "c", "tls-key": "key", "tls-client-ca": "ca", "etcd-cert-login": "true", "etcd-progress-interval": "5s",
		"snapshot-threshold": "10000",
	}
	if !maps.Equal(p.Settings, want) {
		t.Errorf("got  %v\nwant %v", p.Settings, want)
	}
	if p.Sockets["etcd-addr"][1] != (Socket{Addr: "10.0.0.1:2379", TLS: true}) || p.PeerTLS.CA != "ca" || len(p.Notes) != 1 {
		t.Errorf("%+v", p)
	}
}

func TestSettings(t *testing.T) {
	for _, tt := range []struct{ line, variable, setting, want string }{
		{"", "ETCD_NAME=env", "id", "env"},
		{"--name flag", "ETCD_NAME=env", "id", "flag"},
		{"", "ETCD_VERSION=3.5.0", "etcd-addr", "localhost:2379"},
		{"--listen-peer-urls http://0.0.0.0:7", "", "raft-advertise", "localhost:7"},
		{"--advertise-client-urls http://0.0.0.0:7", "", "etcd-advertise", "localhost:7"},
		{"--initial-advertise-peer-urls http://[::]:7", "", "raft-advertise", "localhost:7"},
		{"--initial-cluster default=http://0.0.0.0:1,b=http://0.0.0.0:2", "", "join", "localhost:2"},
		{"--initial-cluster default=http://a:1,default=http://b:1", "", "bootstrap-expect", "1"},
		{"--initial-cluster default=http://a:1,b=http://b:1 --initial-cluster-state existing", "", "bootstrap-expect", "0"},
		{"--auto-compaction-retention 2", "", "history-retention", "2h"},
		{"--auto-compaction-retention 5m", "", "history-retention", "5m"},
		{"--auto-compaction-retention 0", "", "history-retention", ""},
		{"--auto-compaction-mode revision --auto-compaction-retention 1000", "", "history-retention", ""},
		{"--advertise-client-urls http://0.0.0.0:0", "", "etcd-advertise", ""},
		{"--listen-client-urls unix:///run/etcd,http://a:1", "", "etcd-addr", "a:1"},
		{"--cors *,https://a", "", "cors-origins", "https://a"},
		{"--host-whitelist a,b", "", "allowed-hosts", "a,b"},
		{"--host-whitelist a,*", "", "allowed-hosts", ""},
		{"--snapshot-count 3", "", "snapshot-threshold", "16"},
		{"--corrupt-check-time 0s", "", "scrub-interval", ""},
		{"--experimental-corrupt-check-time 4h", "", "scrub-interval", "4h"},
		{"--max-request-bytes 100000000", "", "max-value-bytes", "33554432"},
		{"--log-level panic --auto-tls=false --auth-token simple --auth-token-ttl 300 --host-whitelist *", "", "log-level", "error"},
	} {
		if got := translate(t, tt.line, tt.variable).Settings[tt.setting]; got != tt.want {
			t.Errorf("%s %s: %s is %q, want %q", tt.variable, tt.line, tt.setting, got, tt.want)
		}
	}
}

func TestErrorsNameTheFlag(t *testing.T) {
	for line, want := range map[string]string{
		"--no-such-flag":                    "no-such-flag",
		"--client-cert-auth true":           `"true" is not a flag`,
		"--peer-auto-tls":                   "--peer-auto-tls would protect nothing",
		"--client-crl-file f":               "--client-crl-file would protect nothing",
		"--cert-file c --key-file k":        "--cert-file would protect nothing",
		"--client-cert-auth":                "--client-cert-auth would protect nothing",
		"--peer-cert-allowed-cn etcd":       "--peer-cert-allowed-cn would protect nothing",
		"--listen-client-urls https://a:1":  "needs --cert-file and --key-file",
		"--listen-client-urls a:1":          "want http://HOST:PORT",
		"--listen-client-urls ,":            "want at least one URL",
		"--listen-metrics-urls https://a:1": "--listen-metrics-urls has an https URL",
		"--initial-cluster a=http://a:1":    `no member "default"`,
		"--initial-cluster-state old":       "want new or existing",
		"--auto-compaction-retention soon":  "--auto-compaction-retention",

		"--listen-peer-urls https://a:1,http://b:1":                                      "needs --peer-cert-file",
		"--listen-client-urls https://a:1 --cert-file c --key-file k --client-cert-auth": "needs --trusted-ca-file",
		peerTLS + " --peer-trusted-ca-file= --peer-cert-allowed-cn a":                    "needs --peer-trusted-ca-file",
		peerTLS + " --initial-cluster default=http://a:1":                                "both be https",
		"--config-file " + writeFile(t, "name: a") + " --client-cert-auth":               "--client-cert-auth would have no effect",
		peerTLS + " --peer-trusted-ca-file= --peer-crl-file f":                           "needs --peer-trusted-ca-file",
		peerTLS + " --peer-cert-file= --peer-key-file= --peer-auto-tls":                  "verifies nobody",
		"--peer-auto-tls --listen-peer-urls https://a:0":                                 "need a fixed port",
		"--listen-peer-urls unix:///run/peer":                                            "needs a name such as",
		"--listen-peer-urls unix://a:1,http://a:1":                                       "mixes TCP and Unix",
		"--auto-tls --listen-client-urls http://a:1,https://a:1":                         "a port of its own",
		"--data_dir d":     "did you mean --data-dir?",
		"gateway start":    "no `etcd gateway`",
		"grpc-proxy start": "no `etcd grpc-proxy`",
	} {
		p, err := Translate(strings.Fields(line), nil)
		if err == nil {
			err = errors.Join(p.Stale...)
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", line, err, want)
		}
	}
	for _, variable := range []string{"ETCD_AUTO_TLS=1", "ETCD_ROOT_PASSWORD_FILE=f"} {
		if _, err := Translate(nil, []string{variable}); err == nil {
			t.Errorf("%s may ask for a protection that is not given", variable)
		}
	}
}

func TestFileReplacesFlags(t *testing.T) {
	p := translate(t, "--data-dir flag", "ETCD_CONFIG_FILE="+writeFile(t, `
name: file
wal-dir:
proxy: 'off'
log-outputs: [stdout, default]
watch-progress-notify-interval: 1000000000
listen-peer-urls: https://a:1
client-transport-security:
  auto-tls: false
peer-transport-security:
  cert-file: c
  key-file: k
  trusted-ca-file: ca
  allowed-cn: [x, y]
`))
	if s := p.Settings; s["id"] != "file" || s["data-dir"] != "" || s["etcd-progress-interval"] != "1000000000ns" || len(p.Notes) != 1 ||
		!slices.Equal(p.PeerTLS.CommonNames, []string{"x", "y"}) || !slices.Equal(p.LogOutputs, []string{"stdout", "stderr"}) {
		t.Errorf("%+v", p)
	}
}

func TestClusterToken(t *testing.T) {
	for line, want := range map[string]string{
		"":                                 "etcd-cluster",
		"--initial-cluster-token t":        "t",
		"--initial-cluster-state existing": "",
		"--initial-cluster-state existing --initial-cluster-token t": "t",
	} {
		if p := translate(t, line); p.ClusterToken != want || len(p.Notes) > 0 {
			t.Errorf("%s: got %q and the notes %q, want %q", line, p.ClusterToken, p.Notes, want)
		}
	}
}

func TestStoredAddressHoldsUnlessTheMemberMoves(t *testing.T) {
	for _, tt := range []struct {
		flags, stored string
		want          bool
	}{
		{"http://0.0.0.0:1", "10.0.0.1:1", true},
		{"http://10.0.0.1:1", "one.example:1", true},
		{"http://127.0.0.1:1,http://10.0.0.1:1", "10.0.0.1:1", true},
		{"http://10.0.0.1:1 --initial-advertise-peer-urls http://10.0.0.2:1", "10.0.0.1:1", true},
		{"http://10.0.0.1:1,http://10.0.0.2:1 --initial-advertise-peer-urls http://10.0.0.2:1", "10.0.0.1:1", false},
		{"http://0.0.0.0:2", "10.0.0.1:1", false},
		{"http://10.0.0.2:1", "10.0.0.1:1", false},
		{"http://10.0.0.2:1", "localhost:1", false},
		{"http://two.example:1", "one.example:1", false},
		{"http://0.0.0.0:1 --initial-advertise-peer-urls http://10.0.0.2:1", "10.0.0.1:1", false},
	} {
		if got := translate(t, "--listen-peer-urls "+tt.flags).KeepsAddr(tt.stored); got != tt.want {
			t.Errorf("%+v: got %v", tt, got)
		}
	}
}

func TestMistakesInTheFileHaveTheirLine(t *testing.T) {
	for text, want := range map[string]string{
		"name: a\ndata_dir: d":                                    `:2: unknown setting "data_dir"; did you mean data-dir?`,
		"name: a\nname: b":                                        `line 2: mapping key "name" already defined at line 1`,
		"name: a\n\tdata-dir: d":                                  ":2: the line is indented with a tab",
		"name=a":                                                  ":1: want \"name: value\"",
		"name: !env NAME":                                         ":1: bad value for name: the YAML tag",
		"name: {a: b}":                                            ":1: bad value for name: want a value",
		"\nlisten-client-urls: a:1":                               `:2: bad value "a:1" for --listen-client-urls`,
		"peer-transport-security:\n  certfile: c":                 `:2: unknown setting "certfile"; did you mean cert-file?`,
		"peer-transport-security:\n  name: a":                     ":2: unknown setting \"name\": it is not part of",
		"client-transport-security:\n  verify: true":              ":2: unknown setting \"verify\": client-transport-security has",
		"client-transport-security:\n  allowed-cn: a":             ":2: --client-cert-allowed-cn would protect nothing",
		"peer-transport-securty: {auto-tls: true}":                "did you mean peer-transport-security",
		"tls: {cert-file: c}":                                     ":1: unknown setting \"tls\" has settings of TLS",
		"client-transport-security: {cert-file: c}\ncert-file: c": ":2: setting \"cert-file\" is also set in",
	} {
		if _, err := Translate([]string{"--config-file", writeFile(t, text)}, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

func TestUnknownKeyInTheFileIsLogged(t *testing.T) {
	p := translate(t, "--config-file "+writeFile(t, "x: &x {auto-tls: true}\nName: a\nlisten-peer-urls: https://a:1\npeer-transport-security: {<<: *x}"))
	if len(p.Notes) != 1 || !strings.HasSuffix(p.Notes[0], `:1: unknown setting "x" is ignored`) || p.PeerAutoTLS == nil || !strings.HasSuffix(p.Origins["id"], "etcd.yml:2") {
		t.Errorf("%+v", p)
	}
}

func TestPeersTakePlainTextOnlyWithAnHTTPURL(t *testing.T) {
	for urls, want := range map[string]bool{
		"https://a:1":            false,
		"https://a:1,http://a:1": true,
		"https://a:1,http://a:2": true,
		"https://a:1,http://localhost:2 --initial-advertise-peer-urls https://a:1": false,
		"https://a:1 --initial-advertise-peer-urls http://a:1":                     false,
	} {
		if p := translate(t, peerTLS+" --listen-peer-urls "+urls); p.PlainPeers != want {
			t.Errorf("%s: %+v", urls, p)
		}
	}
}

func TestElectionTimeoutAndRevisions(t *testing.T) {
	p := translate(t, "--election-timeout 5000 --auto-compaction-mode revision --auto-compaction-retention 1000")
	if p.ElectionTimeout != 5*time.Second || p.KeepRevisions != 1000 {
		t.Errorf("%+v", p)
	}
}

func TestAllMistakesAreReported(t *testing.T) {
	file := writeFile(t, "data-dr: a\nenable-pprof: perhaps\nproxy: readonly\n")
	for line, want := range map[string][]string{
		"---a --naem a --debug yes --proxy on --bcrypt-cost x --max-txn-ops y --name": {
			"ETCD_PRE_VOTE", "---a", "--naem", `"yes"`, "-name", "--proxy", "--bcrypt-cost", "--max-txn-ops",
		},
		"--auto-tls --config-file " + file: {"ETCD_PRE_VOTE", ":1:", ":2:", "--auto-tls", ":3:"},
	} {
		p, err := Translate(strings.Fields(line), []string{"ETCD_PRE_VOTE=perhaps"})
		if p == nil || err == nil || !slices.EqualFunc(strings.Split(err.Error(), "\n"), want, strings.Contains) {
			t.Errorf("%s: want a plan and errors about %q, got:\n%v", line, want, err)
		}
	}
}
