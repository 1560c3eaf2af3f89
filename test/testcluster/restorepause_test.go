package testcluster

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/test/long"
)

func TestPausedRestoreYieldsToAnotherOne(t *testing.T) {
	long.Test(t)
	t.Parallel()
	seed := seedOf(t)
	rng := rand.New(rand.NewPCG(seed, 9))
	c := startSteady(t, 3, seed)
	files, want := c.backups(rng)
	c.scribble(rng, 20)
	paused := &half{r: bytes.NewReader(files), do: func() {
		c.Await(time.Minute, "the start of the first restore", func() error {
			if id, _, _ := c.Nodes[1].Running().FSM().RestoreInProgress(); id == 0 {
				return errors.New("it has not begun")
			}
			return nil
		})
		a, err := c.Do(t.Context(), c.Nodes[1], Request{Method: http.MethodPut, Path: "/v1/snapshot", Body: string(files)})
		if err != nil || a.Status != http.StatusOK {
			t.Errorf("the second restore: %d %s, %v", a.Status, a.Body, err)
		}
	}}
	a, err := c.Do(t.Context(), c.Nodes[0], Request{Method: http.MethodPut, Path: "/v1/snapshot", Stream: paused})
	if err != nil || !strings.Contains(string(a.Body), "ended without an effect") {
		t.Errorf("the paused restore: %d %s, %v", a.Status, a.Body, err)
	}
	if got := c.content(); got != want {
		t.Errorf("the content is %s, want %s", got, want)
	}
}
