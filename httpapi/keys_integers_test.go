package httpapi_test

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/settkv/sett/kv"
)

func TestNumbersInConditionsCompareAsIntegers(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.do(t, "POST", "/v1/kv/stock?op=incr&by=9", "")
	f.do(t, "PUT", "/v1/kv/text", "nine")
	for cond, want := range map[string]string{
		`"key":"stock","value":{"ge":10}`:                  `"succeeded":false`,
		`"key":"stock","value":{"ge":"10"}`:                `"succeeded":true`,
		`"key":"stock","value":{"gt":-10}`:                 `"succeeded":true`,
		`"key":"stock","value":9`:                          `"succeeded":true`,
		`"key":"stock","version":2`:                        `"succeeded":false`,
		`"key":"stock","version":1`:                        `"succeeded":true`,
		`"key":"absent","value":{"lt":1}`:                  `"succeeded":true`,
		`"prefix":"","value":{"lt":10}`:                    `compares \"text\" with a number`,
		`"key":"stock","value":{"ge":9.5}`:                 "whole numbers",
		`"key":"stock","value":{"ge":9223372036854775808}`: "whole numbers",
		`"key":"stock","value":{"ge":null}`:                "null",
	} {
		for _, op := range []string{"get", "incr"} {
			w := f.do(t, "POST", "/v1/txn", fmt.Sprintf(`{"if":[{%s}],"then":[{%q:{"key":"other"}}]}`, cond, op))
			if got := w.Body.String(); !strings.Contains(got, want) || strings.Contains(got, "quotes") {
				t.Errorf("%s, then %s: %s; want %s", cond, op, got, want)
			}
		}
	}
}

func TestConcurrentIncrementsKeepTheirBounds(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for key, r := range map[string]struct{ target, body string }{
		"up":   {"/v1/kv/up?op=incr&max=5&ttl=1h", ""},
		"down": {"/v1/txn", `{"then":[{"incr":{"key":"down","by":-1,"min":-5,"ttl":"1h"}}]}`},
	} {
		var accepted atomic.Int32
		var wg sync.WaitGroup
		for range 16 {
			wg.Go(func() {
				if f.do(t, "POST", r.target, r.body).Code == http.StatusOK {
					accepted.Add(1)
				}
			})
		}
		wg.Wait()
		f.do(t, "POST", "/v1/kv/"+key+"?op=incr&by=0&ttl=2h", "") // the key keeps its expiry
		w := f.do(t, "POST", r.target, r.body)
		wantProblem(t, w, http.StatusConflict, kv.CodeConflict)
		wait, _ := strconv.Atoi(w.Header().Get("Retry-After"))
		if accepted.Load() != 5 || wait < 1800 || wait > 3600 || !strings.Contains(w.Body.String(), `"out-of-bounds"`) {
			t.Errorf("%s: %d accepted, then %v %s", key, accepted.Load(), w.Header(), w.Body)
		}
	}
}
