package etcdflags

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/settkv/sett/httpapi/etcdapi"
)

// Options has the flags that change how etcd's API treats its clients.
type Options = etcdapi.Options

// options sets p.Options. It needs p.ElectionTimeout.
func (p *Plan) options(v values) error {
	least, badLeast := v.duration("grpc-keepalive-min-time", "5s")
	interval, badInterval := v.duration("grpc-keepalive-interval", "2h")
	timeout, badTimeout := v.duration("grpc-keepalive-timeout", "20s")
	streams, badStreams := v.count("max-concurrent-streams")
	learners, badLearners := v.count("max-learners")
	p.Options = Options{
		MinPingInterval: least, MaxStreams: streams, NoGateway: v["enable-grpc-gateway"] == "false", OpenMetrics: true,
		Histograms: v["metrics"] == "extensive",
		// As in etcd, a lease outlasts an election.
		MinLeaseTTL: (p.ElectionTimeout*3/2 + time.Second - 1).Truncate(time.Second),
	}
	if interval > 0 && timeout > 0 { // otherwise etcd uses neither
		p.Options.PingInterval, p.Options.PingTimeout = interval, timeout
	}
	if v["max-learners"] != "" {
		p.Options.MaxLearners = &learners
	}
	if p.Options.NoGateway {
		p.note("--enable-grpc-gateway=false closes /v3/; " +
			"--listen-client-urls still serves Sett's HTTP API, with the same logins")
	}
	return errors.Join(badLeast, badInterval, badTimeout, badStreams, badLearners)
}

// duration returns the value of a flag. A negative one counts as 0, as in etcd.
func (v values) duration(flag, byDefault string) (time.Duration, error) {
	text := cmp.Or(v[flag], byDefault)
	d, err := time.ParseDuration(text)
	if err != nil {
		return 0, fmt.Errorf("bad value %q for --%s: want a duration such as %s", text, flag, byDefault)
	}
	return max(d, 0), nil
}

// count returns the value of a flag, or 0 without the flag.
func (v values) count(flag string) (uint32, error) {
	n, err := strconv.ParseUint(cmp.Or(v[flag], "0"), 0, 32)
	if err != nil {
		return 0, fmt.Errorf("bad value %q for --%s: want a number from 0 to 4294967295", v[flag], flag)
	}
	return uint32(n), nil
}
