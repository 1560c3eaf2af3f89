package httpapi

import (
	"bytes"
	"encoding/json"
	"errors"
	"testing"
	"time"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/jsonfile"
	"github.com/settkv/sett/wire"
)

// FuzzBulkLines checks the parser's counts, and compares ordinary puts with encoding/json.
func FuzzBulkLines(f *testing.F) {
	f.Add([]byte(`{"begin":true}` + "\n" + `{"key":"a","value":"1","ttl":"30s"}` + "\n" + `{"delete":"b"}` + "\n" + `{"end":true,"count":2}`))
	f.Add([]byte(`{"key_base64":"/w==","value_base64":"AP8=","expires_at":"2030-01-02T03:04:05Z","create_revision":2,"mod_revision":3,"version":3}`))
	f.Add([]byte("\r\n \n{\"error\":{}}\n"))
	limits := kv.ClusterSettings{MaxKeyBytes: 64, MaxValueBytes: 1000}
	now := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	f.Fuzz(func(t *testing.T, data []byte) {
		p := jsonfile.LineParser{JSON: wire.LineParser{Limits: limits}, Now: now}
		err := p.Parse(data)
		if uint64(len(p.Ops)) > p.Applied || p.Applied > p.Lines || p.Lines > uint64(bytes.Count(data, []byte("\n")))+1 {
			t.Fatalf("%d operations, %d applied, %d lines", len(p.Ops), p.Applied, p.Lines)
		}
		if err != nil {
			var e *kv.Error
			if !errors.As(err, &e) || (e.Code != kv.CodeInvalidArgument && e.Code != kv.CodeTooLarge) {
				t.Fatalf("error %v", err)
			}
		}
		for _, op := range p.Ops {
			if op.Key == "" || len(op.Key) > 64 || len(op.Value) > 1000 || op.TTL < 0 || op.TTL > kv.MaxTTL || (op.Kind != kv.OpPut && op.Kind != kv.OpDelete) {
				t.Fatalf("operation %+v", op)
			}
		}
		// A single line that encoding/json reads as a plain put must give the same put.
		var plain map[string]string
		if err == nil && len(p.Ops) == 1 && p.Lines == 1 && json.Unmarshal(data, &plain) == nil && len(plain) == 2 {
			v, ok := plain["value"]
			if ok && (string(p.Ops[0].Value) != v || p.Ops[0].Key != plain["key"]) && plain["key"] != "" {
				t.Fatalf("%q: %+v", data, p.Ops[0])
			}
		}
	})
}
