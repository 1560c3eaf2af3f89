package supervisor

import (
	"testing"
	"time"
)

// TestPausedProcessHasNoHangingWrite blocks the Supervisor's loop and a write for longer than StallTimeout, as a pause of the
// process does. The loop runs first afterwards.
func TestPausedProcessHasNoHangingWrite(t *testing.T) {
	const timeout = 100 * time.Millisecond
	looks := make(chan struct{})
	k := keep(t, func(c *Config, _ *DatabaseConfig) { c.StallTimeout = timeout })
	k.cfg.FreeBytes = func(string) (uint64, error) {
		select {
		case looks <- struct{}{}:
		case <-k.failed:
		case <-t.Context().Done():
		}
		return k.free.Load(), nil
	}
	k.Start()
	err := k.write(func() error {
		<-time.After(2 * timeout)
		for range 2 { // the loop checks the writes between two measurements
			select {
			case <-looks:
			case <-k.failed:
			}
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
}

// TestPausedProcessStillWaitsForFreeSpace: compactions can't free space during a pause of the process.
func TestPausedProcessStillWaitsForFreeSpace(t *testing.T) {
	k := keep(t, nil)
	calls := 0
	k.cfg.FreeBytes = func(string) (uint64, error) {
		if calls++; calls == 2 {
			<-time.After(2 * lowSpacePolls * k.cfg.PollInterval)
		}
		if calls <= 2 {
			return k.cfg.StopBytes - 1, nil
		}
		return k.free.Load(), nil
	}
	if err := k.AwaitSpace(0); err != nil {
		t.Error(err)
	}
}
