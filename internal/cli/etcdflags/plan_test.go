package etcdflags

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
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
	}
	if !maps.Equal(p.Settings, want) {
		t.Errorf("got  %v\nwant %v", p.Settings, want)
	}
	if !slices.Equal(p.Also["127.0.0.1:2379"], []string{"10.0.0.1:2379"}) || p.PeerTLS.CA != "ca" || len(p.Notes) != 2 {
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
		"--client-crl-file f":               "--client-crl-file is not supported",
		"--cert-file c --key-file k":        "--cert-file would protect nothing",
		"--client-cert-auth":                "--client-cert-auth would protect nothing",
		"--peer-cert-allowed-cn etcd":       "--peer-cert-allowed-cn would protect nothing",
		"--listen-client-urls https://a:1":  "needs --cert-file and --key-file",
		"--listen-client-urls a:1":          "want http://HOST:PORT",
		"--listen-client-urls ,":            "want at least one URL",
		"--listen-metrics-urls https://a:1": "--listen-metrics-urls with https",
		"--initial-cluster a=http://a:1":    `no member "default"`,
		"--initial-cluster-state old":       "want new or existing",
		"--auto-compaction-retention soon":  "--auto-compaction-retention",

		"--listen-peer-urls https://a:1,http://b:1":                                      "mixes http and https",
		"--listen-client-urls https://a:1 --cert-file c --key-file k --client-cert-auth": "needs --trusted-ca-file",
		peerTLS + " --peer-trusted-ca-file= --peer-cert-allowed-cn a":                    "need --peer-trusted-ca-file",
		peerTLS + " --initial-cluster default=http://a:1":                                "both be https",
		"--config-file " + writeFile(t, "name: a") + " --client-cert-auth":               "--client-cert-auth would have no effect",
		"--config-file " + writeFile(t, "title: a"):                                      `"title" is not a setting`,
		"--config-file " + writeFile(t, "client-transport-security: {allowed-cn: [a]}"):  "is not supported",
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
