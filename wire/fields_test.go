package wire_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

func TestHugeObjectsAreRejectedBeforeTheyAreParsed(t *testing.T) {
	var b strings.Builder
	for i := range 20_000 {
		fmt.Fprintf(&b, `"%x":1,`, i)
	}
	fields := b.String() + `"z":1`
	limits, grow := kv.ClusterSettings{MaxKeyBytes: 100, MaxValueBytes: 1 << 20, MaxRequestBytes: 32 << 20}, func(int64) error { return nil }
	_, cond := wire.ParseTxn([]byte(`{"if":[{"key":"k","version":{`+fields+`}}]}`), limits, grow)
	_, _, line := new(wire.LineParser).Parse([]byte(`{"end":true,` + fields + `}`))
	headers := strings.ReplaceAll(fields, ":1", `:""`)
	call := new(wire.BatchLine).ParseCall([]byte(`{"method":"GET","path":"/v1/kv/k","headers":{` + headers + `}}`))
	for name, err := range map[string]error{"condition": cond, "line of a load": line, "call of a batch": call} {
		if err == nil || !strings.Contains(err.Error(), "more than 8192 fields") {
			t.Errorf("%s: %.200v", name, err)
		}
	}
	many := strings.Repeat(`{"get":{"key":"k"}},`, 20_000) + fmt.Sprintf(`{"put":{"key":"k","value":%q}}`, "{"+fields+"}")
	if txn, err := wire.ParseTxn([]byte(`{"then":[`+many+`]}`), limits, grow); err != nil || len(txn.Then) != 20_001 {
		t.Errorf("many small objects, and a value that is JSON: %v", err)
	}
}
