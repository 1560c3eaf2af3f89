package httpapi_test

import (
	"fmt"
	"net/http"
	"sync"
	"testing"

	"github.com/settkv/sett/kv"
)

func TestOneOfConcurrentConditionalChangesSucceeds(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for _, c := range []struct{ path, query, form string }{
		{"/v1/auth/policies/p", "", `{"prefixes":[{"prefix":"%d/","rights":["read"]}]}`},
		{"/v1/quotas", "?prefix=a/", `{"prefix":"a/","keys":%d}`},
		{"/v1/quotas", "?prefix=", `{"prefix":"","keys":%d}`},
	} {
		current := func() string { return f.do(t, "GET", c.path+c.query, "").Header().Get("ETag") }
		for _, condition := range []string{"If-Match: *", `If-Match: "0"`} {
			wantProblem(t, f.do(t, "PUT", c.path, fmt.Sprintf(c.form, 1), condition), 412, kv.CodePreconditionFailed)
		}
		condition := "If-None-Match: *"
		for round := range 3 {
			const writers = 8
			won := make(chan string, writers)
			var wg sync.WaitGroup
			for i := range writers {
				wg.Go(func() {
					w := f.do(t, "PUT", c.path, fmt.Sprintf(c.form, 1+round*writers+i), condition)
					if w.Code == http.StatusNoContent {
						won <- w.Header().Get("ETag")
					} else if w.Code != http.StatusPreconditionFailed {
						t.Errorf("%s: %d %s", c.path, w.Code, w.Body)
					}
				})
			}
			wg.Wait()
			if n := len(won); n != 1 || <-won != current() {
				t.Fatalf("%s with %s: %d changes succeeded; want one, with the tag %s", c.path, condition, n, current())
			}
			condition = "If-Match: W/" + current()
		}
		for _, replayed := range []string{"", "true"} {
			w := f.do(t, "PUT", c.path, fmt.Sprintf(c.form, 99), condition, "Idempotency-Key: k"+c.query)
			if w.Code != http.StatusNoContent || w.Header().Get("Sett-Replayed") != replayed {
				t.Errorf("%s with an idempotency key: %d %v", c.path, w.Code, w.Header())
			}
		}
		for _, bad := range [][]string{
			{"If-Match: 1"}, {"If-Match: "}, {`If-Match: "1", "2"`}, {`If-None-Match: "1"`},
			{"If-Match: *", "If-None-Match: *"}, {"If-Match: *", "If-Match: *"},
		} {
			wantProblem(t, f.do(t, "PUT", c.path, fmt.Sprintf(c.form, 1), bad...), 400, kv.CodeInvalidArgument)
		}
	}
	wantProblem(t, f.do(t, "GET", "/v1/quotas?prefix=a", ""), 400, kv.CodeInvalidArgument)
}

func TestConditionalDeleteSparesAChangedPolicy(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	const path = "/v1/auth/policies/p"
	old := f.do(t, "PUT", path, `{}`).Header().Get("ETag")
	current := f.do(t, "PUT", path, `{"cluster":["debug"]}`).Header().Get("ETag")
	wantProblem(t, f.do(t, "DELETE", path, "", "If-Match: "+old), 412, kv.CodePreconditionFailed)
	if w := f.do(t, "DELETE", path, "", "If-Match: "+current); w.Code != http.StatusNoContent {
		t.Errorf("%d %s", w.Code, w.Body)
	}
	wantProblem(t, f.do(t, "GET", path, ""), 404, kv.CodeNotFound)
}
