package client_test

import (
	"slices"
	"testing"

	"github.com/settkv/sett/client"
)

func TestExpiredLoginIsRenewed(t *testing.T) {
	t.Parallel()
	done := respondWith(200, `{"compacted_to":2}`)
	expired := respondWith(401, `{"status":401,"code":"unauthenticated","outcome":"not-applied"}`,
		"Content-Type", "application/problem+json")
	n := newNode(t, respondWith(200, `{"token":"a"}`), done, expired, respondWith(200, `{"token":"b"}`), done)
	c, err := client.New(client.Config{Endpoints: []string{n.URL}, User: "ann", Password: "secret"})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for range 2 {
		if _, err := c.CompactAll(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	var got []string
	for _, r := range n.seen() {
		got = append(got, r.header.Get("Authorization"))
	}
	if want := []string{"", "Bearer a", "Bearer a", "", "Bearer b"}; !slices.Equal(got, want) {
		t.Errorf("the requests have %q, want %q", got, want)
	}
}
