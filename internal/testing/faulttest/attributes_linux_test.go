package faulttest

import (
	"errors"
	"os"
	"os/exec"
	"strconv"
	"sync"
	"syscall"
)

// attributes makes the kernel kill a node when this test process ends, and puts it into the group if this process may.
func attributes(group int) *syscall.SysProcAttr {
	a := &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if group != 0 && os.Geteuid() == 0 {
		a.Credential = &syscall.Credential{Gid: uint32(group)}
	}
	return a
}

// cutOff drops every packet that the node sends, until back is called. Its responses are lost too.
func (c *cluster) cutOff(n *node) (back func()) {
	c.t.Helper()
	// A listing fails without iptables, without the permission to use it, or on a kernel that lacks the table.
	if out, err := exec.Command("iptables", "--wait", "--table", "mangle", "--numeric", "--list", "OUTPUT").CombinedOutput(); err != nil {
		c.t.Skipf("SKIPPED: cutting off a node needs root and iptables: %v %s", err, out)
	}
	group := strconv.Itoa(n.group)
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
