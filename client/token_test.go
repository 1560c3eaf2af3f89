package client_test

import (
	"testing"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
)

func TestGetWithAPaddedTokenBehindACompressingProxy(t *testing.T) {
	t.Parallel()
	n := newNode(t, respondWith(200, "v", "ETag", `W/"7"`, "Sett-Create-Revision", "2", "Sett-Version", "3", "Sett-Revision", "9"))
	c, err := client.New(client.Config{Endpoints: []string{n.URL}, Token: " secret\r\n"})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if item, _, err := c.Get(t.Context(), "k", kv.ReadOptions{}); err != nil || item.ModRevision != 7 {
		t.Fatalf("%+v, %v", item, err)
	}
	if got := n.seen()[0].header.Get("Authorization"); got != "Bearer secret" {
		t.Errorf("Authorization: %q", got)
	}
}
