package wire

import (
	"net/http"
	"reflect"
	"slices"
	"testing"
)

func batchLines() (lines [][]byte) {
	for _, h := range []http.Header{nil, {"Etag": {"1"}, "Content-Type": {"é"}}, {"Etag": {`"17"`}}, {"Etag": {"a"}, "Etah": {""}}} {
		for _, body := range []string{"", "text", `{"a":"\n"},"body":"`, "\xff\x00"} {
			l := BatchLine{Method: "PUT", Path: "/v1/kv/k?ttl=1s", Call: 10, Status: 200, Body: []byte(body)}
			l.Headers = l.Headers.Append(h)
			lines = append(lines, l.AppendCall(nil), l.AppendResult(nil))
		}
	}
	return lines
}

// checkCut fails if the cutter accepts line and the JSON library does not read the same. It reports whether the cutter accepted it.
func checkCut(t *testing.T, line []byte) bool {
	t.Helper()
	same := func(a, b BatchLine) bool {
		inA, inB := a.Headers.Header(), b.Headers.Header()
		a.Headers, b.Headers = nil, nil
		return reflect.DeepEqual(a, b) && reflect.DeepEqual(inA, inB)
	}
	var call, result, want BatchLine
	isCall, isResult := call.cutCall(line), result.cutResult(line)
	if err := want.unmarshalCall(line); isCall && (err != nil || !same(call, want)) {
		t.Fatalf("%q: cut as %+v, but the library reads %+v, %v", line, call, want, err)
	}
	if err := want.unmarshalResult(line); isResult && (err != nil || !same(result, want)) {
		t.Fatalf("%q: cut as %+v, but the library reads %+v, %v", line, result, want, err)
	}
	return isCall || isResult
}

func TestCutterAgreesWithTheJSONLibrary(t *testing.T) {
	t.Parallel()
	for _, line := range batchLines() {
		if !checkCut(t, line) {
			t.Errorf("%q was left to the library", line)
		}
		for i := range line {
			checkCut(t, line[:i])
			checkCut(t, slices.Concat(line[:i], line[i+1:]))
			for _, c := range []byte("\"\\,:}0g\r\xff") {
				checkCut(t, slices.Concat(line[:i], []byte{c}, line[i:]))
				checkCut(t, slices.Concat(line[:i], []byte{c}, line[i+1:]))
			}
		}
	}
}

func FuzzCutter(f *testing.F) {
	for _, line := range batchLines() {
		f.Add(line)
	}
	f.Fuzz(func(t *testing.T, line []byte) { checkCut(t, line) })
}
