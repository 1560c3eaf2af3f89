package faultdisk

import (
	"errors"
	"fmt"
	"os/exec"
)

// Probe returns an error that matches errors.ErrUnsupported if this process can't have disks in a mount namespace.
func Probe() error {
	probe := exec.Command("unshare", "--mount", "test", "-w", "/dev/fuse", "-a", "-w", "/dev/loop-control")
	if out, err := probe.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s: %w %s", errors.ErrUnsupported, probe, err, out)
	}
	return nil
}
