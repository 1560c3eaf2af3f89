package etcdapi_test

import (
	"testing"

	"github.com/settkv/sett/test/long"
)

func TestMain(m *testing.M) {
	long.Parallel(4) // the tests mostly wait
	m.Run()
}
