package cluster

import (
	"testing"

	"github.com/settkv/sett/test/long"
)

func TestMain(m *testing.M) {
	long.Parallel(8)
	m.Run()
}
