package awsconfig

import (
	"testing"

	"github.com/settkv/sett/internal/testing/nocloud"
)

func TestMain(m *testing.M) {
	nocloud.Isolate()
	m.Run()
}
