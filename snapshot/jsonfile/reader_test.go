package jsonfile

import (
	"bufio"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf16"

	"github.com/settkv/sett/test/long"
)

const (
	shop      = `{"key":"app/name","value":"shop"}` + "\n"
	etcdShop  = `{"key":"YXBwL25hbWU=","create_revision":2,"mod_revision":2,"version":1,"value":"c2hvcA=="}`
	etcdEmpty = `{"key":"YXBwL2VtcHR5","create_revision":3,"mod_revision":3,"version":1}`
	reordered = `{"key":"YQ==","value":"YQ==","create_revision":2,"mod_revision":2,"version":1}`
	// sorted is an entry of etcd or of Sett after jq -S.
	sorted = `{"create_revision":2,"key":"YXBwL25hbWU=","mod_revision":2,"value":"c2hvcA==","version":1}`
)

func etcdResponse(entries, rest string) string {
	return `{"header":{"cluster_id":16328044541634532734,"revision":5},"kvs":[` + entries + `]` + rest + "}\n"
}

// convert returns the lines for r, and the number of skipped entries or the error.
func convert(r io.Reader, o Options) (lines string, skipped uint64, err error) {
	d, err := Open(r, o)
	if err != nil {
		return "", 0, err
	}
	b, err := io.ReadAll(d)
	if err == nil {
		err = d.Err()
	}
	return string(b), d.Skipped(), err
}

// savedForms returns text as editors and shells save it.
func savedForms(text string) map[string]string {
	crlf := strings.ReplaceAll(text, "\n", "\r\n")
	var little, big []byte
	for _, u := range utf16.Encode([]rune("\uFEFF" + crlf)) {
		little, big = append(little, byte(u), byte(u>>8)), append(big, byte(u>>8), byte(u))
	}
	return map[string]string{
		"UTF-8": text, "CRLF and mark": "\uFEFF" + crlf, "UTF-16LE": string(little), "UTF-16BE": string(big),
	}
}

func TestInputsAreConverted(t *testing.T) {
	for name, c := range map[string]struct {
		in, want string
		skipped  uint64
		o        Options
	}{
		"claim and delay": {
			in: etcdResponse(`{"key":"cS9faGVsZC9h","version":1,"value":"dw=="},`+
				`{"key":"cS9faWRsZS9i","version":1},`+etcdShop, ""),
			want: "\n\n" + shop, skipped: 2, o: Options{Force: true},
		},
		"lines":               {in: shop + "\n" + shop, want: shop + "\n" + shop},
		"array":               {in: `[{"key":"app/name","value":"shop"}, {"delete":"é😀"}]`, want: shop + `{"delete":"é😀"}` + "\n"},
		"indented":            {in: "{\n \"key\": \"app/name\",\n \"value\": \"shop\"\n}\n", want: shop},
		"one line":            {in: `{"key":"app/name","value":"shop"}{"key":"app/name","value":"shop"}`, want: shop + shop},
		"page":                {in: `{"revision":3,"items":[{"key":"a","value":"c2hvcA=="}],"count":1,"more":false}`, want: `{"key":"a","value":"c2hvcA=="}` + "\n"},
		"array of PowerShell": {in: `{"value":[{"key":"app/name","flags":0,"value":"c2hvcA=="}],"Count":1}`, want: shop},
		"field in begin":      {in: `{"begin":true,"flags":1}`, want: `{"begin":true,"flags":1}`},
		"indented export": {
			in:   "{\n\"begin\": true, \"n\": [\n1]}\n" + shop + "{\n\"end\": true}",
			want: `{"begin":true,"n":[1]}` + "\n" + shop + `{"end":true}` + "\n",
		},
		"consul": {
			in: "[\n\t{\n\t\t\"key\": \"app/\",\n\t\t\"flags\": 42,\n\t\t\"value\": \"\"\n\t},\n" +
				`{"key":"b","flags":0,"value":"shop"}]`,
			want: `{"key":"app/","value":""}` + "\n" + `{"key":"b","value_base64":"shop"}` + "\n",
			o:    Options{Force: true},
		},
		"consul lines":     {in: `{"flags":0,"key":"app/name","value":"c2hvcA=="}` + "\n", want: shop},
		"consul namespace": {in: `[{"key":"app/name","flags":0,"value":"c2hvcA==","namespace":"team"}]`, want: shop},
		"consul over HTTP": {
			in: `[{"LockIndex":0,"Key":"app/","Flags":0,"Value":null,"CreateIndex":1,"ModifyIndex":1},` +
				`{"Key":"app/name","Value":"c2hvcA==","Session":"adf4"}]`,
			want: `{"key":"app/","value":""}` + "\n" + shop,
			o:    Options{Force: true},
		},
		"etcd": {
			in:      etcdResponse(etcdEmpty+","+etcdShop+`,{"key":"Yv8=","value":"/wAB","lease":"3789113539794052360"}`, `,"count":3`),
			want:    `{"key":"app/empty","value":""}` + "\n" + shop + "\n",
			skipped: 1,
		},
		"etcd sorted":     {in: `{"count":1,"header":{},"kvs":[` + sorted + `]}`, want: shop},
		"etcd pages":      {in: etcdResponse(etcdShop, `,"more":true,"count":2`) + etcdResponse(etcdShop, `,"count":1`), want: shop + shop},
		"etcd lines":      {in: etcdEmpty + "\n" + etcdShop + "\n", want: `{"key":"app/empty","value":""}` + "\n" + shop},
		"etcd, partial":   {in: etcdResponse(etcdShop, `,"more":true`), o: Options{Partial: true}, want: shop},
		"array, partial":  {in: `[` + shop + `,{"key":"b`, o: Options{Partial: true}, want: shop},
		"named consul":    {in: `[{"key":"app/name","value":"c2hvcA=="}]`, o: Options{Format: Consul}, want: shop},
		"named etcd":      {in: sorted, o: Options{Format: Etcd}, want: shop},
		"named sett":      {in: sorted, o: Options{Format: Sett}, want: `{"create_revision":2,"key":"YXBwL25hbWU=","value":"c2hvcA==","version":1}` + "\n"},
		"base64 and text": {in: `[{"key":"a","value":"c2hvcA=="},{"key":"b","value":"1"}]`, want: `{"key":"a","value":"c2hvcA=="}` + "\n" + `{"key":"b","value":"1"}` + "\n"},
		"base64 in a listing of Sett": {
			in:   `{"key":"user","value":"YQ==","create_revision":2,"mod_revision":2,"version":1}`,
			want: `{"key":"user","value":"YQ==","create_revision":2,"mod_revision":2,"version":1}`,
		},
	} {
		for form, in := range savedForms(c.in) {
			for _, r := range []io.Reader{strings.NewReader(in), iotest.DataErrReader(strings.NewReader(in))} {
				got, skipped, err := convert(r, c.o)
				if err != nil || strings.ReplaceAll(got, "\r\n", "\n") != c.want || skipped != c.skipped {
					t.Errorf("%s, %s: got %q, %d skipped, %v", name, form, got, skipped, err)
				}
			}
		}
	}
}

func TestBadInputYieldsNoLineAndNamesTheCause(t *testing.T) {
	for in, want := range map[string]string{
		`[{"key":"a","value":"c2hvcA=="},{"key":"b","value":""}]`: "--format consul",
		`[{"key":"a","value":"YWJj"}]`:                            "--format consul",
		sorted:                                                    "--format etcd",
		etcdResponse(etcdEmpty, ""):                               "--keys-only",
		etcdResponse(etcdShop, `,"more":true`):                    "--partial",
		etcdResponse(`{"key":"a/b","value":"YQ=="}`, ""):          `the key "a/b" is not base64`,
		`{"header":{},"count":"4"}`:                               "--count-only",
		"[" + shop + "]" + etcdResponse(etcdShop, ""):             "its value may be text",
		`[{"key":"a","value":"1"}]` + etcdResponse(etcdShop, ""):  "response of etcd",
		`[{"key":"a","flags":0,"value":""},` + shop + "]":         "its value may be text",
		"[" + shop:                                     "ends too early",
		"{\n\"begin\":true}" + shop:                    "no end",
		"[" + shop + ",\n]":                            "line 2: the JSON is malformed",
		"[" + shop + `,{"key":"b","key":"c"}]`:         `line 2: an object has the field "key" twice`,
		"[" + shop + `,{"key":"b","valu":"c"}]`:        `entry 2, which ends in line 2: the JSON has an unknown field "valu"`,
		`[{"key":"a","value":5}]`:                      "double quotes",
		`[{"key":"a","value":"` + "\xe9" + `"}]`:       "invalid UTF-8",
		"[" + reordered + "]":                          "--format etcd",
		`{"a":"1"}`:                                    "to_entries",
		`{"value":[` + shop + `],"key":"a"}`:           `no field "key"`,
		"cl\xe9;valeur\r\n":                            "not CSV",
		"ключ;значение\r\n":                            "not CSV",
		`["a"]`:                                        "want an object",
		"{\n" + `"a":"1"}`:                             "to_entries",
		`{"items":[],"common_prefixes":["a/"]}`:        "common_prefixes",
		`[{"key":"a","flags":0,"value":"plain text"}]`: `the value of the key "a" is not base64`,
		`[{"key":"a","flags":0,"valeu":"YQ=="}]`:       `no field "valeu"`,
		`[{"flags":0,"value":"YQ=="}]`:                 "the key is empty",
		"app/name\nshop\n":                             "-w json",
		"\x1f\x8b\x08\x00\x00":                         "decompress",
		`[{"key":"a","flags":0,"value":"","namespace":"x"},{"key":"a","flags":0,"value":"","namespace":"y"}]`: "another namespace",

		"":                                    "is empty",
		"[]\n":                                "is empty",
		`{"header":{"revision":5}}`:           "--prefix",
		`{"key":"a","value":"c2hvcA=="}`:      "--format consul",
		reordered:                             "--format etcd",
		`[{"key":"a","flags":42,"value":""}]`: "--force",
		`[{"Key":"a","Flags":0,"Value":"","Session":"adf4"}]`:  "--force",
		etcdResponse(`{"key":"cS9faWRsZS9i","version":1}`, ""): "delay of a job",
	} {
		if got, _, err := convert(strings.NewReader(in), Options{}); got != "" || err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %q, %v; want an error with %q", in, got, err, want)
		}
	}
}

// endless repeats a text, and counts the bytes that were read.
type endless struct {
	text string
	read int
}

func (e *endless) Read(p []byte) (int, error) {
	n := copy(p, e.text[e.read%len(e.text):])
	e.read += n
	return n, nil
}

func TestConversionStreams(t *testing.T) {
	entries := &endless{text: fmt.Sprintf(`{"key":"YQ==","value":%q},`, strings.Repeat("YWJj", 1000))}
	d, err := Open(io.MultiReader(strings.NewReader(`{"kvs":[`), entries), Options{})
	if err != nil {
		t.Fatal(err)
	}
	if n, err := io.CopyN(io.Discard, d, 3*chunkBytes); err != nil || entries.read > 6*chunkBytes {
		t.Errorf("%d bytes of lines took %d bytes of input: %v", n, entries.read, err)
	}
}

func TestEntryIsBounded(t *testing.T) {
	long.NoRace(t)
	s := newScanner(io.MultiReader(strings.NewReader(`[{"key":"`), io.LimitReader(&endless{text: strings.Repeat("k", 1<<20)}, maxEntryBytes+1<<20)))
	if _, err := s.next(); err == nil || !strings.Contains(s.explain(err).Error(), "longer than 64 MiB") {
		t.Errorf("got %v", err)
	}
}

// stalled fails the test if it is read. It stands for a writer that has not written its next line yet.
type stalled struct{ t *testing.T }

func (s stalled) Read([]byte) (int, error) {
	s.t.Error("the first line was held back until more input arrived")
	return 0, io.EOF
}

func TestLinesOfASlowWriterAreNotDelayed(t *testing.T) {
	d, err := Open(io.MultiReader(strings.NewReader(shop), stalled{t}), Options{})
	if err != nil {
		t.Fatal(err)
	}
	if line, err := bufio.NewReader(d).ReadString('\n'); line != shop {
		t.Errorf("got %q, %v", line, err)
	}
}
