package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/test/check"
)

func TestInitOnceFormsNoSecondCluster(t *testing.T) {
	t.Parallel()
	o := workstation{t, t.TempDir()}
	mark := filepath.Join(o.home, "formed")
	once := "init --no-context --once " + mark + " "
	first, emptied := waitingNode(t), waitingNode(t)

	o.want(exitOther, "--once can't create", "init --no-context --once "+filepath.Join(o.home, "absent/formed")+" "+first)
	o.want(exitDone, "formed a new", once+first)
	o.want(exitDone, "formed before", once+emptied)
	o.want(exitDone, "formed a new", "init --no-context "+emptied)

	check.Must(t, os.Remove(mark))
	o.want(exitDone, "exists already", once+first)
	o.want(exitDone, "formed before", once+first)
}

func TestInitOnceIsRepeatedAfterAFailure(t *testing.T) {
	t.Parallel()
	o := workstation{t, t.TempDir()}
	once := "init --no-context --once " + filepath.Join(o.home, "formed") + " "
	addr := waitingNode(t)
	o.want(exitOther, "does not use TLS", once+addr, secretVariable(1))
	o.want(exitDone, "formed a new", once+addr)
}

// waitingNode starts a node without a cluster, and returns its address.
func waitingNode(t *testing.T) string {
	return startNewNode(t, "n1", func(*config.Config) {}).HTTPAddr()
}
