package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestTop(t *testing.T) {
	t.Parallel()
	const body = `{"seconds":2,"total":{"reads":1200.4,"writes":0.5,"bytes":2048},"prefixes":[{"name":"a/","reads":1200.4,"writes":0,"bytes":2000}],` +
		`"keys":[{"name_base64":"G/8=","reads":0,"writes":0.5,"bytes":48}],"clients":[]}` + "\n"
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if q := r.URL.Query(); r.URL.Path != "/v1/top" || q.Get("by") != "bytes" || q.Get("depth") != "3" || q.Get("limit") != "10" {
			t.Errorf("the request is %s", r.URL)
		}
		w.Header().Set("Sett-Node", "n1")
		fmt.Fprint(w, body)
	}))
	defer node.Close()
	env := []string{"SETT_ENDPOINTS=" + node.URL}
	for format, want := range map[string]string{
		"json": body,
		"raw":  "prefix\t1200\t0\t2000\t\"a/\"\n" + "key\t0\t0.5\t48\t\"\\x1b\\xff\"\n",
		"table": `1200 reads, 0.5 writes and 2.0KiB a second

READS/S  WRITES/S  BYTES/S  PREFIX
1200     0         2.0KiB   "a/"

READS/S  WRITES/S  BYTES/S  KEY
0        0.5       48B      "\x1b\xff"

READS/S  WRITES/S  BYTES/S  CLIENT
`,
	} {
		if r := sett(t, "", env, "top", "--by", "Bytes", "--depth", "3", "-o", format); r.code != exitDone || r.out != want {
			t.Errorf("%s: exit code %d, and\n%s", format, r.code, r.out)
		}
	}
	for _, flag := range []string{"--by size", "--depth 4", "--limit 0"} {
		if r := sett(t, "", env, strings.Fields("top "+flag)...); r.code != exitUsage || !strings.Contains(r.stderr, strings.Fields(flag)[0]) {
			t.Errorf("%s: %+v", flag, r)
		}
	}
}
