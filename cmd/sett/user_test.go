package main

import "testing"

func TestUserFlag(t *testing.T) {
	t.Parallel()
	_, addr := serveNode(t, t.TempDir(), "--id", "n1")
	env := []string{"SETT_ENDPOINTS=" + addr, "SETT_TIMEOUT=1m"}
	run := matching(t, env...)
	run("put k v --user ann:unneeded", exitDone, "")
	password := run("auth enable", exitDone, "") // a token is a password for any name
	run = matching(t, append(env, "SETT_TOKEN="+password)...)
	run("changes --since 1h --user ann:"+password, exitDone, "created k")
	run("undo 2 --yes --user a:b --password "+password, exitDone, "1 key removed")
	run("put k v --user ann:wrong", exitOther, "the name or the password is wrong\n$")
	run("get k --user ann", exitUsage, "needs a password")
	run("get k --user :p", exitUsage, "no name")
	run("get k --password p", exitUsage, "needs --user")
	run("get k --user a:p --token t", exitUsage, "not both")
	matching(t, append(env, "SETT_PASSWORD="+password)...)("status --user ann", exitDone, "n1")
}
