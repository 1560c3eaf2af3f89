package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
)

func TestSecretLetsTheOperatorIntoALockedOutStandby(t *testing.T) {
	long.Test(t)
	t.Parallel()
	east := newOperator(t, t.TempDir()).closed()
	secret := filepath.Join(east.dir, "secret")
	check.Must(t, os.WriteFile(secret, []byte(strings.Repeat("c2V0", 12)), 0o600))
	_, addr := serveNode(t, t.TempDir(), "--id", "n1", "--cluster-secret-file", secret)
	follow := "standby follow --from " + strings.TrimPrefix(east.env[0], "SETT_ENDPOINTS=")
	west := func(token, from string) operator {
		env := []string{"SETT_ENDPOINTS=" + addr, "SETT_TIMEOUT=1m", "SETT_TOKEN=" + token, "SETT_FROM_TOKEN=" + from}
		return operator{t, east.dir, env}
	}
	old := strings.TrimPrefix(east.env[2], "SETT_TOKEN=")
	east.do("put k v")
	west(old, old).do(follow)
	rotated := east.run("token rotate admin", exitDone, `sett_\S+`)[0]
	west(old, "").await("get k --consistency stale", "the source rejects this standby")
	west(rotated, rotated).await(follow, "run sett auth recover")
	own := west("", "").run("auth recover --cluster-secret-file DIR/secret", exitDone, `sett_\S+`)[0]
	west(own, rotated).do(follow)
	west(rotated, "").run("get k --consistency stale", exitDone, "^v")
}
