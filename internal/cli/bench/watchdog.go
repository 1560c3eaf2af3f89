package bench

import (
	"context"
	"fmt"
	"time"

	"github.com/settkv/sett/kv"
)

// watchdog limits the time of one request after another. It reuses a context without a deadline: gRPC would send a deadline
// to the server, which would cost etcd work that an HTTP server does not have.
//
// Nothing else cancels a request. An abandoned put could be applied after Clean, and leave its key behind.
type watchdog struct {
	timeout time.Duration
	ctx     context.Context // nil before the first request and after a timeout
	timer   *time.Timer
}

func (w *watchdog) do(request func(context.Context) error) error {
	if w.ctx == nil {
		ctx, cancel := context.WithCancel(context.Background())
		w.ctx, w.timer = ctx, time.AfterFunc(w.timeout, cancel)
	} else {
		w.timer.Reset(w.timeout)
	}
	err := request(w.ctx)
	if !w.timer.Stop() {
		w.ctx = nil
		if err != nil {
			return &kv.Error{Code: kv.CodeTimeout, Msg: fmt.Sprintf("no response within %v", w.timeout), Err: err}
		}
	}
	return err
}
