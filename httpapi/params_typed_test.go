package httpapi

import (
	"cmp"
	"testing"
	"time"

	"github.com/settkv/sett/kv"
)

func TestParametersAreReadAsTyped(t *testing.T) {
	p, err := parseParams(nil, "consistency=STALE&max_staleness=1d&revision=%22010%22&reverse=Yes&atomic=off&limit=010&ttl=never",
		append(readParams(), "reverse", "atomic", "limit", "ttl"))
	o, badOptions := p.readOptions()
	limit, badLimit := p.number("limit", 1, 100, 0)
	ttl, badTTL := p.ttl()
	if err := cmp.Or(err, badOptions, badLimit, badTTL, p.checkFlags()); err != nil {
		t.Fatal(err)
	}
	if o.Consistency != kv.Stale || o.MaxStaleness != 24*time.Hour || o.Revision != 10 || limit != 10 || ttl != 0 || !p.flag("reverse") || p.flag("atomic") {
		t.Errorf("%v: got %+v, limit %d, ttl %s", p, o, limit, ttl)
	}
	if _, err := (params{{"op", "touch"}, {"ttl", "never"}}).ttl(); err == nil {
		t.Error("a touch accepted ttl=never")
	}
}
