package config_test

import (
	"os"
	"reflect"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/settkv/sett/config"
)

// everySource returns a value as a flag, as a variable and in YAML.
func everySource(name, value string, env ...string) []input {
	flag := strings.NewReplacer(".", "-", "_", "-").Replace(name)
	return []input{
		{args: []string{"--" + flag + "=" + value}, env: env},
		{env: append([]string{"SETT_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_")) + "=" + value + "\r"}, env...)},
		{yaml: name + ": '" + value + "'", env: env},
	}
}

func TestTypedValuesMeanThePlainOnes(t *testing.T) {
	t.Setenv("HOME", "/home/ann")
	for _, c := range [][3]string{
		{"backup-keep-for", "30d", "720h"}, {"history-retention-bytes", "1.5GiB", "1610612736"}, {"limit-bytes", "512M", "512000000"},
		{"backup-keep", "010", "10"}, {"max-connections", "1e+06", "1000000"}, {"nonvoter", "Yes", "true"},
		{"log-format", " JSON", "json"}, {"log-level", "WARNING", "warn"}, {"tls-min-version", "TLSv1.2", "1.2"},
		{"slow-request", "off", "0"}, {"limit-requests", "unlimited", "0"}, {"remove-dead-after", "Never", "0"},
		{"allowed-hosts", "*", "all"}, {"join", "a:1 b:2, c:3", "a:1,b:2,c:3"}, {"audit-log", "stdout", "-"}, {"audit-log", "off", "none"},
		{"trusted-proxies", "10.1.2.3/8, ::ffff:1.2.3.4", "10.0.0.0/8,1.2.3.4/32"}, {"cluster-secret", " " + key(1, 32) + " ", key(1, 32)},
		{"data-dir", "~/d", "/home/ann/d"}, {"data-dir", "$STATE/d", "/srv/d"}, {"data-dir", "${STATE}d", "/srvd"}, {"data-dir", `"/a b"`, "/a b"},
		{"badger.mem_table_size", "16 mib", "16777216"}, {"allowed-hosts", "[::1]", "::1"},
		{"install-rate", "8MiB/s", "8MiB"}, {"install-rate", "Auto", "auto"}, {"limit-bytes", "1 MB/s", "1M"}, {"limit-requests", "100/s", "100"},
		{"data-dir", "${STATE:-/x}/d", "/srv/d"}, {"data-dir", "${UNSET:-/x}/d", "/x/d"}, {"data-dir", "/d${UNSET:-}", "/d"},
	} {
		want := mustLoad(t, everySource(c[0], c[2])[0]).Config
		for _, in := range everySource(c[0], c[1], "STATE=/srv") {
			if got := mustLoad(t, in).Config; !reflect.DeepEqual(got, want) {
				t.Errorf("%+v:\ngot  %+v\nwant %+v", in, got, want)
			}
		}
	}
}

func TestDefaultsOfTheManualMeanTheDefault(t *testing.T) {
	page, err := os.ReadFile("../docs/reference/configuration.md")
	if err != nil {
		t.Fatal(err)
	}
	want, rows := mustLoad(t, input{}).Config, 0
	for line := range strings.Lines(strings.ReplaceAll(string(page), "`", "")) {
		cells := strings.Split(strings.TrimPrefix(line, "| "), " | ")
		if len(cells) != 4 || cells[0] == "setting" {
			continue
		}
		rows++
		for _, in := range everySource(cells[0], cells[2]) {
			if got := mustLoad(t, in).Config; !reflect.DeepEqual(got, want) {
				t.Errorf("%+v:\ngot  %+v\nwant %+v", in, got, want)
			}
		}
	}
	if rows < 60 {
		t.Errorf("found only %d settings in the manual", rows)
	}
	words := input{yaml: "audit-log: a\nallowed-hosts: a", args: []string{"--audit-log=none", "--allowed-hosts=own"}}
	if c := mustLoad(t, words).Config; !reflect.DeepEqual(c, want) {
		t.Errorf("the words do not override the file: %+v", c)
	}
}

func TestAmbiguousValuesAreRejected(t *testing.T) {
	for _, c := range [][3]string{
		{"backup-keep-for", "6M", "months"}, {"history-retention", "never", "want a duration"},
		{"limit-bytes", "1,5G", "want a size"},
		{"allowed-hosts", "all, a", "all alone"}, {"allowed-hosts", "none", "no client"}, {"allowed-hosts", "a:80", "without a scheme, a port"},
		{"audit-log", "true", "./true"}, {"data-dir", "none", "./none"}, {"data-dir", "/d/$UNSET", "$UNSET is not"}, {"data-dir", "/d/$(POD)", "$(POD) is not"},
		{"trailing-logs-bytes", "1M", "powers of 1000"},
		{"trusted-proxies", "all", "network"}, {"allowed-hosts", "false", "no client"},
		{"backup-target", "s3:/bucket", "s3://BUCKET"}, {"data-dir", "file:///d", "on this machine"}, {"data-dir", "-", "./-"},
		{"data-dir", "${A:-$B}", "is not"}, {"http-addr", "http://a:80", "without a scheme"}, {"http-addr", "*:80", "0.0.0.0"},
	} {
		for _, in := range everySource(c[0], c[1]) {
			if _, _, err := load(t, in); err == nil || !strings.Contains(err.Error(), c[2]) {
				t.Errorf("%+v: got %v, want %q", in, err, c[2])
			}
		}
	}
}

func TestDataUnderALiteralNameStaysInUse(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, dir := range []string{"~/d", "$HOME/d", "d\r", `"d"`} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		l := mustLoad(t, input{env: []string{"SETT_DATA_DIR=" + dir, "HOME=/home/ann"}})
		if l.Config.DataDir != dir || len(l.Warnings) != 1 {
			t.Errorf("%q: got %q with warnings %q", dir, l.Config.DataDir, l.Warnings)
		}
	}
}

func TestNewFileBelowALiteralName(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, dir := range []string{"a$b", "$HOME"} {
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	// The second is what remains after a user has moved the data to the home directory.
	for path, want := range map[string]string{"a$b/d/e": "a$b/d/e", "$HOME/d": "/home/ann/d"} {
		if got := mustLoad(t, input{env: []string{"SETT_DATA_DIR=" + path, "HOME=/home/ann"}}).Config.DataDir; got != want {
			t.Errorf("%s: got %s, want %s", path, got, want)
		}
	}
}

func TestEmptyStandardInputIsNoConfiguration(t *testing.T) {
	empty, err := os.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}
	defer empty.Close()
	defer func(f *os.File) { os.Stdin = f }(os.Stdin)
	os.Stdin = empty
	if _, _, err := load(t, input{args: []string{"--config=-"}}); err == nil || !strings.Contains(err.Error(), "is empty") {
		t.Errorf("got %v", err)
	}
}

func TestDefaultVariablesRankBelowTheFile(t *testing.T) {
	t.Chdir(t.TempDir())
	env := []string{"SETT_DEFAULT_DATA_DIR=image"}
	for want, in := range map[string]input{
		"image": {env: env}, "file": {env: env, yaml: "data-dir: file"}, "env": {env: append(env, "SETT_DATA_DIR=env"), yaml: "data-dir: file"},
	} {
		if got := mustLoad(t, in).Config.DataDir; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	if err := os.MkdirAll("image/raft", 0o700); err != nil {
		t.Fatal(err)
	}
	if _, _, err := load(t, input{env: env, yaml: "data-dir: file"}); err == nil || !strings.Contains(err.Error(), "image holds one") {
		t.Errorf("a node would start without its data: %v", err)
	}
	mustLoad(t, input{env: env, yaml: "data-dir: ./image"})
}

func TestVariablesOfEveryServiceAreIgnored(t *testing.T) {
	for _, service := range []string{"SETT", "SETT_LB", "SETT_0", "SETT_HTTP", "SETT_DEFAULT", "SETT_RAFT_ADDR"} {
		var env []string
		for _, v := range []string{"SERVICE_HOST=10.0.0.1", "SERVICE_PORT=80", "SERVICE_PORT_HTTP_API=80", "PORT=udp://10.0.0.1:80", "PORT_80_TCP=tcp://10.0.0.1:80", "PORT_80_SCTP_ADDR=10.0.0.1"} {
			env = append(env, service+"_"+v)
		}
		mustLoad(t, input{env: env})
	}
	for variable, want := range map[string]string{
		"SETT_HTTP_PORT=80": "sett serve --help", "SETT_ENDPOINT=a": "SETT_ENDPOINTS?",
		"SETT_DEFAULT_DATADIR=a": "SETT_DEFAULT_DATA_DIR?",
		"SETT_SECRET_FILE=a":     "sett serve --help",
	} {
		if _, _, err := load(t, input{env: []string{variable}}); err == nil || !strings.HasSuffix(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", variable, err, want)
		}
	}
}

func TestYAMLErrorsNameTheLineAndTheCause(t *testing.T) {
	for text, want := range map[string]string{
		"badger:\n\tsync_writes: true":           "3: the line is indented with a tab",
		"http-addr: [::1]:80":                    "2: an IPv6 address",
		"join:\n- a:1\n- [::1]:80":               "4: an IPv6 address",
		"join: [\n a:1,\n b:2]\nnonvoter:true":   "5: want a space after the colon",
		"nonvoter = true\ninsecure: true":        "2: want \"name: value\", with a colon instead of =",
		"nonvoter true\ninsecure: true":          "2: want \"name: value\", with a colon after",
		"badger:\n\u00a0 path: a\n  b: c":        "3: the line has a no-break space",
		"badger:\n  path:\u00a0a\n  b: c":        "3: the line has a no-break space",
		"  nonvoter: true":                       "2: the line is indented wrongly",
		"badger:\n   path: a\n  enabled: true":   "4: the line is indented wrongly",
		"join:\n  -a:1\n  -b:2":                  "put a space after each",
		"allowed-hosts:\n- a\n  - b":             "indent all dashes alike",
		"```":                                    "2: the line is the fence",
		"audit-log: -":                           "2: a value that is - or begins with *",
		"allowed-hosts: *":                       "2: a value that is - or begins with *",
		`data-dir: "C:\data"`:                    "2: a backslash in double quotes",
		"data-dir: \"a\nnonvoter: true":          "2: a quote is not closed",
		"data-dir: a: b":                         "2: want one setting in a line",
		"# caf\xe9":                              "2: the line is not UTF-8",
		"data-dir: ~":                            "2: setting \"data-dir\" has no value: ~ is null",
		"data-dir: !env DIR":                     "2: setting \"data-dir\" has the YAML tag !env",
		"badger:\nsync_writes: true":             "3: unknown setting \"sync_writes\"",
		"badger:\n  log-level: info":             `3: unknown setting "badger.log-level"; did you mean log-level?`,
		"badger:\n\u00a0\u00a0sync_writes: true": `unknown setting "\u00a0\u00a0sync_writes"`,
		"badger.path: a\nbadger: {path: b}":      "3: setting \"badger.path\" is there twice",
		"Data_Dir: a":                            "did you mean data-dir?",
		"jion: a:1":                              "did you mean join?",
		"tls:\n  cert: a":                        `2: unknown setting "tls"`,
		`data-dir: "C:\temp"`:                    "single quotes",
	} {
		if _, _, err := load(t, input{yaml: "id: a\n" + text + "\n"}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q:\ngot  %v\nwant %s", text, err, want)
		}
	}
}

// windowsForms returns text as editors and shells on Windows save it.
func windowsForms(text string) []string {
	crlf := strings.ReplaceAll(text, "\n", "\r\n")
	wide := []byte{0xff, 0xfe}
	for _, unit := range utf16.Encode([]rune(crlf)) {
		wide = append(wide, byte(unit), byte(unit>>8))
	}
	return []string{crlf, "\uFEFF" + crlf, string(wide)}
}

func TestFileIsTheSameInEveryForm(t *testing.T) {
	const text = "id: a\ndata-dir: /é\njoin:\n- a:1\nbadger:\n  compression: zstd\n"
	want := mustLoad(t, input{yaml: text}).Config
	for _, form := range append(windowsForms(text), "---\n"+text+"---\n") {
		if got := mustLoad(t, input{yaml: form}).Config; !reflect.DeepEqual(got, want) {
			t.Errorf("%q: %+v", form, got)
		}
	}
}

func TestOnlyOneFileIsStandardInput(t *testing.T) {
	mustLoad(t, input{args: []string{"--tls-cert=-", "--tls-key=-"}})
	_, _, err := load(t, input{args: []string{"--cluster-secret-file=-", "--badger-encryption-key-file=-"}})
	if err == nil || !strings.Contains(err.Error(), "cannot both be standard input") {
		t.Errorf("got %v", err)
	}
}

func TestKeyFileIsTheSameInEveryForm(t *testing.T) {
	t.Chdir(t.TempDir())
	read := func(text string) [][]byte {
		t.Helper()
		if err := os.WriteFile("key", []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		keys, err := config.ReadKeyFile("key")
		if err != nil {
			t.Errorf("%q: %v", text, err)
		}
		return keys
	}
	for _, text := range []string{key(1, 32) + "\n" + key(2, 16), strings.Repeat("raw!", 8)} {
		want := read(text)
		for _, form := range append(windowsForms(text+"\n"), " "+text+" \n") {
			if got := read(form); !reflect.DeepEqual(got, want) {
				t.Errorf("%q: got %q, want %q", form, got, want)
			}
		}
	}
	// Data may be encrypted with all bytes of these files, because they have the length of a raw key.
	for _, text := range []string{"fifteen letters\n", "fourteen chars\r\n", "\uFEFF" + key(1, 16) + " \r\n\r\n", windowsForms("thirteen char\n")[2], " sixteen letters!      \n"} {
		if got := read(text); len(got) != 1 || string(got[0]) != text {
			t.Errorf("%q: got %q", text, got)
		}
	}
}

func TestWrappedSecretInAVariableIsOneSecret(t *testing.T) {
	long := key(1, 64)
	for value, want := range map[string]int{long[:64] + "\n" + long[64:] + "\n": 1, key(1, 32) + "\r\n" + key(2, 32): 2} {
		if got := mustLoad(t, input{env: []string{"SETT_CLUSTER_SECRET=" + value}}).Config.ClusterSecrets; len(got) != want {
			t.Errorf("%q: %d secrets, want %d", value, len(got), want)
		}
	}
}
