package awsconfig

import (
	"testing"
	"time"

	"github.com/settkv/sett/internal/testing/nocloud"
)

func TestMain(m *testing.M) {
	nocloud.Isolate()
	firstPause, localTimeout = 0, time.Minute
	m.Run()
}
