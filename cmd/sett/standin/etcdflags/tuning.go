package etcdflags

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
)

// tuning translates the flags for Raft, the verification of data and profiles. As in etcd, 0 means the default.
func (p *Plan) tuning(v values) error {
	tcp := slices.ContainsFunc(p.Sockets["etcd-addr"], func(s Socket) bool { return !s.Unix })
	if v["enable-pprof"] == "true" && !tcp {
		p.note("--enable-pprof opens no TCP port beside Unix sockets; set SETT_DEBUG_ADDR to get one")
	} else if v["enable-pprof"] == "true" {
		p.Defaults["debug-addr"] = "127.0.0.1:0"
	}
	for _, f := range []struct {
		flag      string
		low, high uint64
		setting   string
	}{
		{"election-timeout", 1000, 50_000, ""}, // a leader steps down after half of it
		{"snapshot-count", 16, math.MaxInt32, "snapshot-threshold"},
		{"snapshot-catchup-entries", 1, math.MaxInt32, "trailing-logs"},
	} {
		n, err := input.Uint(v[f.flag])
		bounded := min(max(n, f.low), f.high)
		switch {
		case err != nil && v[f.flag] != "":
			return fmt.Errorf("bad value for --%s: %w", f.flag, err)
		case n == 0:
			continue
		case bounded != n:
			p.note("--%s is %d, the nearest value that Sett supports", f.flag, bounded)
		}
		if f.setting == "" {
			p.ElectionTimeout = time.Duration(bounded) * time.Millisecond
		} else {
			p.set(f.setting, f.flag, strconv.FormatUint(bounded, 10))
		}
	}
	const check = "corrupt-check-time"
	if d, err := input.Duration(v[check]); err != nil {
		p.set("scrub-interval", check, v[check]) // for the error
	} else if d > 0 {
		p.set("scrub-interval", check, kv.FormatDuration(max(d, time.Minute)))
	}
	return nil
}
