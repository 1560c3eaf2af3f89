package node

import (
	"testing"

	"github.com/settkv/sett/internal/testing/long"
)

func TestMain(m *testing.M) {
	long.Parallel(8)
	m.Run()
}
