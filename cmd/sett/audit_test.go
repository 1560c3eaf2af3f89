package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestAuditCommand(t *testing.T) {
	now := time.Now().UTC().Format(time.RFC3339Nano)
	lines := []string{
		`{"time":"2026-01-02T03:04:05.6Z","level":"INFO","msg":"audit","node":"n1","address":"10.0.0.1","method":"PUT","target":"/v1/kv/k","status":201,"outcome":"done","token":"shop","revision":7}`,
		`{"time":"2026-01-02T03:04:06Z","level":"INFO","msg":"node started"}`,
		`time=2026-01-02T03:04:07Z level=INFO msg="a line of text"`,
		`{"time":"2026-01-03T00:00:00Z","level":"INFO","msg":"audit","address":"10.0.0.2","method":"GET","target":"/v1/kv","status":401,"outcome":"refused","query":"prefix=a"}`,
		`{"time":"` + now + `","level":"INFO","msg":"audit","address":"::1","method":"GET","target":"/v1/kv/s","status":403,"outcome":"refused","token":"shop"}`,
	}
	log := strings.Join(lines, "\n") + "\n"
	file := filepath.Join(t.TempDir(), "audit")
	if err := os.WriteFile(file, []byte(log), 0o600); err != nil {
		t.Fatal(err)
	}
	first := "2026-01-02T03:04:05Z\tshop\t10.0.0.1\tPUT\t201\tdone\t7\t/v1/kv/k\n"
	second := "2026-01-03T00:00:00Z\t-\t10.0.0.2\tGET\t401\trefused\t-\t/v1/kv?prefix=a\n"
	third := now[:19] + "Z\tshop\t::1\tGET\t403\trefused\t-\t/v1/kv/s\n"
	for args, want := range map[string]string{
		"audit --output raw":                                   first + second + third,
		"audit --output raw " + file:                           first + second + third,
		"audit --output raw --token shop":                      first + third,
		"audit --output raw --refused":                         second + third,
		"audit --output raw --since 1h":                        third,
		"audit --output raw --since 2026-01-03T01:00:00+01:00": second + third,
		"audit --output json --token shop --refused":           lines[4] + "\n",
	} {
		if r := sett(t, log, nil, strings.Fields(args)...); r.code != 0 || r.out != want {
			t.Errorf("%s: %+v, want\n%s", args, r, want)
		}
	}
	if r := sett(t, log, nil, "audit"); r.code != 0 || strings.Count(r.out, "\n") != 4 || !strings.HasPrefix(r.out, "TIME ") {
		t.Errorf("%+v", r)
	}
	if r := sett(t, "", nil, "audit", ""); r.code != exitUsage {
		t.Errorf("an empty FILE: %+v", r)
	}
	for args, want := range map[string]int{"audit --since yesterday": 2, "audit --output xml": 2, "audit --token=": 2, "audit /nonexistent": 1} {
		if r := sett(t, log, nil, strings.Fields(args)...); r.code != want || r.stderr == "" {
			t.Errorf("%s: %+v, want exit code %d", args, r, want)
		}
	}
	if r := sett(t, "something else\n", nil, "audit"); r.code != 1 || !strings.Contains(r.stderr, "audit-log") {
		t.Errorf("a file that is no audit log: %+v", r)
	}
}

func TestAuditReadsALogThatWasSavedOnWindows(t *testing.T) {
	t.Parallel()
	log := "\ufeff" + `{"msg":"audit","target":"/v1/kv/shop/a"}` + "\r\n" +
		`{"msg":"audit","target":"/v1/kv","query":"key=shop/a"}` + "\r\n"
	if r := sett(t, log, nil, "audit"); strings.Count(r.out, "shop/a") != 2 {
		t.Errorf("%+v", r)
	}
}
