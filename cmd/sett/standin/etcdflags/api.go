package etcdflags

import (
	"cmp"
	"fmt"
	"strconv"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
)

// API has the flags that concern only etcd's API. A limit is 0 if its flag is not given.
type API struct {
	MaxTxnOps, MaxWriteBytes int
	QuotaBytes               int64
	Histograms               bool
}

func (p *Plan) api(v values) error {
	ops, err := strconv.ParseUint(cmp.Or(v["max-txn-ops"], "0"), 10, 63)
	if err != nil {
		return fmt.Errorf("bad value %q for --max-txn-ops: want a number of operations", v["max-txn-ops"])
	}
	quota, err := strconv.ParseInt(cmp.Or(v["quota-backend-bytes"], "0"), 0, 64)
	if err != nil {
		return fmt.Errorf("bad value %q for --quota-backend-bytes: want a number of bytes", v["quota-backend-bytes"])
	}
	p.API = API{MaxTxnOps: int(min(ops, 1<<30)), QuotaBytes: max(quota, 0), Histograms: v["metrics"] == "extensive"}
	// The setting max-request-bytes has all bigger values, and reports a bad one.
	if n, err := input.Size(v["max-request-bytes"]); err == nil && n < kv.MaxRequestBytesFloor {
		p.API.MaxWriteBytes = int(n)
	}
	return nil
}
