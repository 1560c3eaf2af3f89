package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"
)

// writeStep is a command line with its input, and what it must print.
type writeStep struct {
	line, in string
	code     int
	// out is a part of standard output. stderr is a part of standard error, which must be empty if stderr is.
	out, stderr string
}

// runWriteSteps runs each step against a new node. FILE in a line is a file that has the step's input.
func runWriteSteps(t *testing.T, steps []writeStep) {
	t.Helper()
	_, addr := serveNode(t, t.TempDir())
	file := filepath.Join(t.TempDir(), "input")
	for _, s := range steps {
		if err := os.WriteFile(file, []byte(s.in), 0o600); err != nil {
			t.Fatal(err)
		}
		args := strings.Split(s.line, " ")
		for i := range args {
			args[i] = strings.ReplaceAll(args[i], "FILE", file)
		}
		var out, stderr bytes.Buffer
		a := &app{in: strings.NewReader(s.in), out: &out, err: &stderr, environ: []string{"SETT_ENDPOINTS=http://" + addr, "SETT_TIMEOUT=30s"}}
		code := a.run(t.Context(), args)
		if code != s.code || !strings.Contains(out.String(), s.out) || !strings.Contains(stderr.String(), s.stderr) || s.stderr == "" && stderr.Len() > 0 {
			t.Errorf("sett %s: exit code %d, output %.200q, errors %q; want %d, %q, %q", s.line, code, &out, &stderr, s.code, s.out, s.stderr)
		}
	}
}

// powerShellText returns text as Windows PowerShell saves it.
func powerShellText(text string) string {
	var b []byte
	for _, u := range utf16.Encode([]rune("\uFEFF" + strings.ReplaceAll(text, "\n", "\r\n"))) {
		b = append(b, byte(u), byte(u>>8))
	}
	return string(b)
}

func TestCommandsReadTheirFiles(t *testing.T) {
	t.Parallel()
	const (
		cut    = `{"begin":true}` + "\n" + `{"key":"cut","value":"é"}` + "\n"
		policy = `{"prefixes":[{"prefix":"é/","rights":["read"]}]}`
	)
	long := "[" + strings.Repeat(fmt.Sprintf(`{"key":"long","value":%q},`, strings.Repeat(".", 300_000)), 5) + `{"key":"bad"}]`
	runWriteSteps(t, []writeStep{
		{line: "import --force FILE", in: powerShellText(`[{"key":"a","flags":1,"value":"c2hvcA=="}]`), out: "loaded 1 "},
		{line: "get a", out: "shop"},
		{line: "import -", in: `[{"key":"a","value":"dHdv"}]`, code: 1, stderr: "--format"},
		{line: "import - --format Consul", in: `[{"key":"a","value":"dHdv"}]`, out: "loaded 1 "},
		{line: "get a", out: "two"},
		{line: "import --format etcd", in: "\x1f\x8b\x08\x00\x00", code: 1, stderr: "decompress"},
		{line: "import", in: `{"key":"Yg==","value":"Yg=="}`, code: 1, stderr: "may be base64"},
		{line: "incr n -1e3", out: "-1000"},
		{line: "import --format csv", code: 2, stderr: "--format"},
		{line: "import --format sett", in: `{"key":"YQ==","create_revision":2,"mod_revision":2,"value":"YQ=="}`, out: "loaded 1 "},
		{line: "get YQ==", out: "YQ=="},
		{line: "import", in: `[{"delete":"a"},{"key":"a","value":"","expires_at":"2999-01-01T00:00:00Z"}]`, code: 1, stderr: "entry 2: "},

		{line: "import FILE", in: long, code: 1, stderr: "nothing was loaded"},
		{line: "get long", code: 3, stderr: "no such key"},
		{line: "import", in: long, code: 1, stderr: "entries loaded: 4"},

		{line: "import FILE", in: powerShellText(cut), code: 1, stderr: "--partial"},
		{line: "import FILE", in: "\uFEFF\n" + cut, code: 1, stderr: "--partial"},
		{line: "get cut", code: 3, stderr: "no such key"},
		{line: "import", in: powerShellText(cut), code: 1, stderr: "--partial"},
		{line: "del cut"},
		{line: "import FILE", in: powerShellText(cut + `{"end":true,"count":1}` + "\n"), out: "loaded 1 "},
		{line: "import FILE", in: cut + `{"end":true,"count":1,}`, code: 1, stderr: "line 3: "},
		{line: "get cut", out: "é"},

		{line: "txn FILE", in: powerShellText(`{"then":[{"get":{"key":"cut"}}]}`), out: `"value":"é"`},
		{line: "txn -", in: "\uFEFF" + `{"then":[{"get":{"key":"cut"}}]}`, out: `"value":"é"`},
		{line: "txn FILE -f FILE", code: 2, stderr: "--file"},

		{line: "policy put p -f FILE", in: powerShellText(policy)},
		{line: "policy get p", out: `"é/"`},
		{line: "policy put q -f -", in: `{"policies":[{"name":"p","prefixes":[],"cluster":["debug"]}]}`},
		{line: "policy get q", out: "debug"},
		{line: "policy put q -f -", in: `{"prefixes":[{"prefix":"a","rights":["READ"]}],"cluster":["Debug"]}`},
		{line: "policy get q", out: "read"},
		{line: "policy put q -f -", in: `{"prefixs":[]}`, code: 2, stderr: "prefixs"},

		{line: "put raw -f FILE", in: powerShellText("a\n")},
		{line: "append raw -f -", in: "b\r\n"},
		{line: "get raw", out: powerShellText("a\n") + "b\r\n"},
	})
}
