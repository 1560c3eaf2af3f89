package etcdflags

import (
	"cmp"
	"fmt"
	"strconv"

	"github.com/settkv/sett/httpapi/etcdapi"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
)

// api adds the limits to p.Options.
func (p *Plan) api(v values) error {
	ops, err := strconv.ParseUint(cmp.Or(v["max-txn-ops"], "0"), 10, 63)
	if err != nil {
		return fmt.Errorf("bad value %q for --max-txn-ops: want a number of operations", v["max-txn-ops"])
	}
	quota, err := strconv.ParseInt(cmp.Or(v["quota-backend-bytes"], "0"), 0, 64)
	if err != nil {
		return fmt.Errorf("bad value %q for --quota-backend-bytes: want a number of bytes", v["quota-backend-bytes"])
	}
	p.Options.Limits = etcdapi.Limits{TxnOps: int(min(ops, 1<<30)), QuotaBytes: max(quota, 0)}
	// The setting max-request-bytes has all bigger values, and reports a bad one.
	if n, err := input.Size(v["max-request-bytes"]); err == nil && n < kv.MaxRequestBytesFloor {
		p.Options.Limits.WriteBytes = int(n)
	}
	return nil
}
