package node

import (
	"testing"

	"github.com/settkv/sett/internal/testing/long"
	"github.com/settkv/sett/internal/testing/nocloud"
)

func TestMain(m *testing.M) {
	nocloud.Isolate()
	long.Parallel(8)
	m.Run()
}
