package client_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
)

func TestWriteToAnOlderClusterIsNoSuccess(t *testing.T) {
	t.Parallel()
	for level, refused := range map[string]bool{"4": true, "5": false, "99": false} {
		n := newNode(t, respondWith(204, "", "Sett-Revision", "7", "Sett-Feature-Level", level))
		_, err := dial(t, patience, n.URL).Put(t.Context(), "k", nil, client.WriteOptions{})
		if (err != nil) != refused {
			t.Fatalf("level %s: %v", level, err)
		}
		if refused && (!errors.Is(err, kv.ErrOutcomeUnknown) || !strings.Contains(err.Error(), "0.3.0")) {
			t.Errorf("level %s: %v", level, err)
		}
	}
}
