package main

import (
	"os"
	"strings"
	"testing"

	"github.com/settkv/sett/test/check"
)

func TestNamesStayTextOnATerminal(t *testing.T) {
	t.Parallel()
	o := newOperator(t, t.TempDir())
	const key, value = "k/\x1b[2J\u009b\u202e\x7f\nforged/x", "\x1b[1mbold"
	if r := runNoted(t, "", o.env, "put", key, "v"); r.code != exitDone {
		t.Fatalf("%+v", r)
	}
	o.do("put styled "+value, "backup DIR/all")
	writeBackupFile(t, o.dir, "audit", []byte(`{"msg":"audit","token":"\u001b[2Jforged"}`))
	shown := func(line string) string {
		_, text := withTerminal(t, "", func(terminal *os.File) int {
			return (&app{out: terminal, err: terminal, environ: o.env}).run(t.Context(), o.args(line))
		})
		return string(text)
	}
	for _, line := range []string{
		"ls", "ls k/ --delimiter /", "get --prefix k/", "del --prefix k/ --dry-run", "changes", "undo 2 --dry-run",
		"usage k/", "audit DIR/audit", "restore DIR/\x1b[2Jforged",
	} {
		for _, output := range []string{"", " -o table", " -o json", " -o raw"} {
			got := shown(line + output)
			if strings.ContainsAny(got, "\x1b\u009b\u202e\x7f") || strings.Contains(got, "\nforged") ||
				!strings.Contains(got, "forged") && got != "v\r\n" {
				t.Errorf("%q shows %q", line+output, got)
			}
		}
	}
	if got := shown("get styled"); got != value {
		t.Errorf("the value is shown as %q", got)
	}
	if got := runNoted(t, "", o.env, "ls", "k/").out; got != key+"\n" {
		t.Errorf("a pipe gets %q", got)
	}
}

func TestScreenJoinsSplitCharacters(t *testing.T) {
	var got strings.Builder
	s := &screen{terminal: &got}
	for _, b := range []byte("ü€\t\u009b\x9b\xe2\r\n") {
		_, err := s.Write([]byte{b})
		check.Must(t, err)
	}
	if want := "ü€\t" + `\u009b\x9b\xe2\u000d` + "\n"; got.String() != want {
		t.Errorf("got %q, want %q", got.String(), want)
	}
}
