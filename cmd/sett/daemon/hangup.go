package daemon

import (
	"context"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/settkv/sett/internal/wait"
)

// hangups receives SIGHUP after CatchHangups. It keeps a signal that arrives before a command is ready for it.
var hangups = make(chan os.Signal, 1)

// CatchHangups makes the process outlive SIGHUP and the reader of its output. It is never undone, because a signal may also
// arrive while the process ends.
func CatchHangups() {
	signal.Notify(hangups, syscall.SIGHUP)
	signal.Ignore(syscall.SIGPIPE)
}

// hangupSettles is how long the kernel may take to detach a terminal after it has sent SIGHUP.
const hangupSettles = 100 * time.Millisecond

// WhileTerminal returns a context that ends when the terminal of the process is closed. Any other SIGHUP changes nothing.
func WhileTerminal(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	if !hasTerminal() {
		return ctx, cancel
	}
	go func() {
		defer cancel()
		for hasTerminal() {
			select {
			case <-hangups:
				wait.For(ctx, hangupSettles)
			case <-ctx.Done():
				return
			}
		}
	}()
	return ctx, cancel
}

// hasTerminal reports whether the process has a controlling terminal.
func hasTerminal() bool {
	tty, err := os.Open("/dev/tty")
	return err == nil && tty.Close() == nil
}
