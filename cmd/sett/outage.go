package main

import (
	"time"

	"github.com/settkv/sett/cmd/sett/cli"
	"github.com/settkv/sett/kv"
)

// outageReportEvery is the time between two warnings of an outage.
const outageReportEvery = time.Minute

// outage has the failures of a command that runs until a signal arrives. Such a command would look idle while no node
// serves it.
type outage struct {
	conn *connection

	warned time.Time
	// distrusted is when the present series of failures for an unknown authority began, and failed its last one.
	distrusted, failed time.Time
}

// isFinal takes note of a failure, and reports whether the nodes' authority has been unknown for --timeout. Only a new
// process reads the file with the authorities again.
func (o *outage) isFinal(err error) bool {
	now := time.Now()
	if kv.AsError(err).Hint != kv.HintAuthority {
		o.failed = time.Time{}
		return false
	}
	if now.Sub(o.failed) > 2*outageReportEvery {
		o.distrusted = now
	}
	o.failed = now
	return now.Sub(o.distrusted) > o.conn.limit
}

// report returns err if it is final, and otherwise warns of it from time to time.
func (o *outage) report(err error) error {
	if o.isFinal(err) {
		return err
	}
	if time.Since(o.warned) > outageReportEvery {
		o.warned = time.Now()
		o.conn.app.warnOf("the cluster is unavailable, and the command keeps trying: " + cli.Line(err))
	}
	return nil
}
