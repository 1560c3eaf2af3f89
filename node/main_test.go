package node

import (
	"testing"

	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/nocloud"
)

func TestMain(m *testing.M) {
	nocloud.Isolate()
	long.Parallel(8)
	m.Run()
}
