package faulttest

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"

	"github.com/settkv/sett/test/long"
)

// probeIptables lists a chain of the table that cutOff needs. The error matches os.ErrPermission if this process may not
// use iptables, and errors.ErrUnsupported if the kernel lacks the table.
func probeIptables() error {
	if os.Geteuid() != 0 {
		return os.ErrPermission // the nodes have no groups of their own either
	}
	cmd := exec.Command("iptables", "--wait", "--table", "mangle", "--numeric", "--list", "OUTPUT")
	cmd.Env = append(os.Environ(), "LC_ALL=C")
	out, err := cmd.CombinedOutput()
	if err == nil {
		return nil
	}
	// The exit codes of iptables don't tell these causes from others.
	switch text := string(out); {
	case strings.Contains(text, "Permission denied"), strings.Contains(text, "Operation not permitted"):
		err = os.ErrPermission
	case strings.Contains(text, "Table does not exist"), strings.Contains(text, "Protocol not supported"):
		err = errors.ErrUnsupported
	}
	return fmt.Errorf("%w: %s", err, out)
}

// cutOff drops every packet that the node sends, until back is called. Its responses are lost too.
func (c *cluster) cutOff(n *node) (back func()) {
	c.t.Helper()
	long.Need(c.t, "root and iptables", probeIptables(), exec.ErrNotFound, os.ErrPermission, errors.ErrUnsupported)
	group := strconv.Itoa(n.GID)
	// The packets are dropped where they arrive. The kernel would tell the sender about a packet that is dropped before.
	rules := func(action string) error {
		return errors.Join(
			exec.Command("iptables", "--wait", "--table", "mangle", action, "OUTPUT", "--match", "owner", "--gid-owner", group, "--jump", "MARK", "--set-mark", group).Run(),
			exec.Command("iptables", "--wait", action, "INPUT", "--match", "mark", "--mark", group, "--jump", "DROP").Run())
	}
	back = sync.OnceFunc(func() { c.must(rules("--delete")) })
	if err := rules("--insert"); err != nil {
		_ = rules("--delete") // one of them may be in place
		c.t.Fatalf("add the rules of iptables: %v", err)
	}
	c.t.Cleanup(back)
	return back
}
