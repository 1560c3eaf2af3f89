package peer

import (
	"testing"

	"github.com/settkv/sett/test/long"
)

func TestMain(m *testing.M) {
	long.Parallel(16)
	m.Run()
}
