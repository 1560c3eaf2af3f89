package main

import "testing"

func TestTerminalOffersTheFirstContextAndItsToken(t *testing.T) {
	t.Parallel()
	_, addr := serveNode(t, t.TempDir())
	o := operator{t, "", []string{"XDG_CONFIG_HOME=" + t.TempDir(), "SETT_TIMEOUT=1m"}}
	o.onTerminal("context set a --endpoints "+addr, "n", exitDone, "sett context use a")
	o.run("context current", exitNotFound, "")
	o.do("context delete a")
	o.onTerminal("context set b --endpoints "+addr, "", exitDone, "current context")
	o.onTerminal("context set c --endpoints "+addr, "", exitDone, "")
	o.run("context current", exitDone, "^b\n")
	o.onTerminal("auth enable", "", exitDone, "stored the token")
	o.run("whoami -o raw", exitDone, "^admin\n")
}
