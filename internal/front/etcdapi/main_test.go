package etcdapi_test

import (
	"testing"

	"github.com/settkv/sett/internal/testing/long"
)

func TestMain(m *testing.M) {
	if !long.Enabled() { // the long tests need more CPU
		long.Parallel(4)
	}
	m.Run()
}
