//go:build !fuzz

package httpapi_test

import (
	"context"
	"strings"
	"testing"

	"github.com/settkv/sett/kv"
)

func (s *store) Login(ctx context.Context, from, name, password string) (string, error) {
	if s.fail != nil {
		return "", s.fail
	}
	return s.Replica.Login(ctx, from, name, password)
}

// seeLogins gets each response to a login.
func (d *description) seeLogins(t *testing.T) {
	f := newFixture(t)
	see := func(status int, body string, headers ...string) {
		headers = append(headers, "Content-Type: application/json")
		d.see(t, f, step{req: "POST /v1/auth/login", status: status, body: body, headers: headers})
	}
	const login = `{"name":"ann","password":"secret"}`
	see(200, login)
	see(400, `{"name":1}`)
	see(403, login, "Sec-Fetch-Site: cross-site")
	see(413, login+strings.Repeat(" ", 4096))
	for status, code := range map[int]kv.Code{
		401: kv.CodeUnauthenticated, 429: kv.CodeOverloaded, 503: kv.CodeNoLeader, 504: kv.CodeTimeout,
	} {
		f.store.fail = kv.Errorf(code, "no login")
		see(status, login)
	}
}
