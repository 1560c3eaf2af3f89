package main

import (
	"testing"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/test/long"
)

func TestInitNamesItsTokensAndRevokesThemOnRequest(t *testing.T) {
	long.Test(t)
	t.Parallel()
	addr := startNewNode(t, "n1", func(c *config.Config) { c.Secure = true }).HTTPAddr()
	ada, bob := workstation{t, t.TempDir()}, workstation{t, t.TempDir()}
	ada.want(exitDone, "token init-ada@", "init "+addr, secretVariable(1), "USER=root", "SUDO_USER=ada")
	bob.want(exitDone, "token init-corp_bob@", "init "+addr, secretVariable(1), `USERNAME=corp\bob`)
	_, own := ada.init(addr, 1)
	bob.want(exitDone, "init-ada@", "token list")
	create := func(args string) string { return "SETT_TOKEN=" + ada.want(exitDone, "", "token create "+args).out }
	ada.want(exitDone, "", "policy put shop --allow shop/=read")
	old := create("admin-d6clze5a --policy sett-admin")
	kept := []string{create("eve --policy sett-admin"), create("admin-frontend --policy shop")}

	ada.want(exitUsage, "needs TLS and", "init --revoke-earlier "+addr)
	ada.want(exitDone, "revoked the token init-corp_bob@", "init --revoke-earlier "+addr, secretVariable(1))
	bob.want(exitOther, "revoked", "whoami")
	for _, token := range []string{old, "SETT_TOKEN=" + own} {
		ada.want(exitOther, "revoked", "whoami", token)
	}
	for _, token := range append(kept, "SETT_TOKEN=") {
		ada.want(exitDone, "", "whoami", token)
	}
}
