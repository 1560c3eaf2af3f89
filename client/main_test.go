package client_test

import (
	"flag"
	"testing"
)

// TestMain raises the default of -parallel, because these tests wait for timers and use little CPU.
func TestMain(m *testing.M) {
	if err := flag.Set("test.parallel", "16"); err != nil {
		panic(err)
	}
	m.Run()
}
