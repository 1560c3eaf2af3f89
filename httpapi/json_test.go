package httpapi

import (
	"testing"

	"github.com/settkv/sett/kv"
)

func TestLongListsAreAdmitted(t *testing.T) {
	f := newFixture(t, func(c *Config) { c.MaxInflightBytes = 1 << 20 })
	f.store.pins = make([]kv.Pin, 10_000)
	hog := f.srv.cfg.Budget.Hold("")
	if err := hog.Keep(1 << 20); err != nil {
		t.Fatal(err)
	}
	runSteps(t, f, []step{{req: "GET /v1/pins", status: 429, code: kv.CodeOverloaded}, {req: "GET /v1/status", status: 200}})
	hog.Release()
	runSteps(t, f, []step{{req: "GET /v1/pins", status: 200}})
}
