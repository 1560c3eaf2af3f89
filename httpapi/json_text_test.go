package httpapi_test

import (
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/settkv/sett/kv"
)

// asUTF16 returns text as Windows PowerShell saves it.
func asUTF16(text string) string {
	var b []byte
	for _, u := range utf16.Encode([]rune("\uFEFF" + strings.ReplaceAll(text, "\n", "\r\n"))) {
		b = append(b, byte(u), byte(u>>8))
	}
	return string(b)
}

func TestJSONBodiesMayBeWindowsText(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	lines := []string{"Content-Type: application/x-ndjson"}
	for _, save := range []func(string) string{asUTF16, func(s string) string { return "\uFEFF" + s }} {
		runSteps(t, f, []step{
			{req: "POST /v1/txn", body: save("{\n" + `"then":[{"put":{"key":"a","value":"é😀\r\n"}}]}`), status: 200},
			{req: "GET /v1/kv/a", status: 200, want: body("é😀\r\n")},
			{req: "POST /v1/kv", headers: lines, body: save("\n" + `{"begin":true}` + "\n" + `{"key":"a","value":"€"}` + "\n\uFEFF" + `{"end":true,"count":1}`), status: 200},
			{req: "GET /v1/kv/a", status: 200, want: body("€")},
			{req: "PUT /v1/auth/policies/p", body: save(`{"prefixes":[],"cluster":["debug"]}` + "\n"), status: 204},
			{req: "PUT /v1/kv/a", body: save("{}\n"), status: 204},
			{req: "GET /v1/kv/a", status: 200, want: body(save("{}\n"))},
		})
	}
}

func TestBulkLoadRejectsForeignFiles(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	const etcd = `{"key":"YQ==","create_revision":2,"mod_revision":2,"version":1,"value":"c2hvcA=="}`
	for text, want := range map[string]string{
		etcd:                                 "etcd",
		`{"header":{},"kvs":[` + etcd + `]}`: `unknown field "header"`,
		`{"header":{},"count":"1"}`:          `bad value at "/count"`,
		`{"key":"a","flags":0,"value":""}`:   `unknown field "flags"`,
		"[\n]":                               "it takes an object",
		"{\n}":                               "line 1: the JSON ends too early",
		`{"delete":"a"}{"delete":"b"}`:       "after top-level value",
	} {
		if p := wantProblem(t, f.load(t, text), 400, kv.CodeInvalidArgument); !strings.Contains(p.Detail, want) || *p.Applied != 0 {
			t.Errorf("%s: %+v", text, p)
		}
	}
	if w := f.load(t, `{"begin":true}`+"\n"+etcd); w.Code != 200 || f.store.value("YQ==") != "c2hvcA==" {
		t.Errorf("after a begin line: %d %s", w.Code, w.Body)
	}
}
