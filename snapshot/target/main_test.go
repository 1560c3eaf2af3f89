package target

import (
	"testing"
	"time"

	"github.com/settkv/sett/test/nocloud"
)

func TestMain(m *testing.M) {
	nocloud.Isolate()
	metadataTimeout = time.Minute
	m.Run()
}
