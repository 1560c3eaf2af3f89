package wire

import (
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/kv"
)

func TestSettingsTakeUnits(t *testing.T) {
	got, err := ParseSettings([]byte(`{"history_retention":"7d","history_retention_bytes":"none","max_value_bytes":"1.5MiB","max_key_bytes":100}`))
	want := kv.ClusterSettings{HistoryRetention: 7 * 24 * time.Hour, MaxValueBytes: 3 << 19, MaxKeyBytes: 100}
	if err != nil || got.Apply(kv.ClusterSettings{HistoryRetentionBytes: 1}) != want {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestQuotaTakesUnits(t *testing.T) {
	var q Quota
	if err := Parse([]byte(`{"prefix":"a/","keys":5,"bytes":"1GiB"}`), &q); err != nil || q.Quota != (kv.Quota{Keys: 5, Bytes: 1 << 30}) {
		t.Errorf("got %+v, %v", q, err)
	}
	for body, want := range map[string]string{`{"bytes":"1,5G"}`: `at "/bytes": "1,5G"`, `{"byte":1}`: `unknown field "/byte"`, `{"bytes":null}`: "null"} {
		if err := Parse([]byte(body), &q); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", body, err, want)
		}
	}
}

func TestTTLTakesUnitsAndNever(t *testing.T) {
	for body, want := range map[string]time.Duration{`"7D"`: 7 * 24 * time.Hour, `1e3`: 1000 * time.Second, `"never"`: 0} {
		got := TTL(1)
		if err := Parse([]byte(body), &got); err != nil || time.Duration(got) != want {
			t.Errorf("%s: got %v, %v", body, got, err)
		}
	}
}
