package etcdflags

import (
	"strings"
	"testing"

	"github.com/settkv/sett/httpapi/etcdapi"
)

func TestFlagsOfTheAPI(t *testing.T) {
	type api struct {
		etcdapi.Limits
		histograms bool
	}
	for line, want := range map[string]api{
		"": {},
		"--quota-backend-bytes=-1 --max-request-bytes=2000000 --metrics=basic": {},
		"--quota-backend-bytes=8589934592 --max-txn-ops=64 --max-request-bytes=256 --metrics=extensive": {
			etcdapi.Limits{TxnOps: 64, WriteBytes: 256, QuotaBytes: 8 << 30}, true,
		},
	} {
		o := translate(t, line).Options
		if got := (api{o.Limits, o.Histograms}); got != want {
			t.Errorf("%s: %+v, want %+v", line, got, want)
		}
	}
	for _, name := range []string{"--max-txn-ops", "--quota-backend-bytes"} {
		if _, err := Translate([]string{name, "many"}, nil); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("%s many: %v", name, err)
		}
	}
}
