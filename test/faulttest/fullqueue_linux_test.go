package faulttest

import (
	"crypto/rand"
	"errors"
	"os"
	"testing"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/long"
)

func TestBacklogThatFillsTheDiskCanBeWorkedOff(t *testing.T) {
	long.Test(t)
	f := newSmallNode(t)
	ctx := t.Context()
	trust, err := blackbox.Trust(os.Getenv("SETT_CACERT"))
	f.must(err)
	cl, err := client.New(client.Config{Endpoints: []string{f.URL}, TLS: trust, Token: f.admin, Timeout: time.Minute})
	f.must(err)
	q, value := cl.Queue("mail"), make([]byte, 1<<20)
	fill := func() {
		for err := error(nil); !errors.Is(err, kv.ErrDiskFull); {
			f.must(err)
			rand.Read(value)
			_, err = q.Add(ctx, value, client.OnceOptions{})
		}
	}
	// The node frees space now and then, so each step begins on a disk that has just rejected a job.
	for _, end := range []func(kv.Job) error{
		func(job kv.Job) error { return q.ReleaseAfter(ctx, job, time.Hour) },
		func(job kv.Job) error {
			return q.Finish(ctx, job, kv.Op{Kind: kv.OpPut, Key: "results/" + job.ID, Value: []byte("ok")})
		},
	} {
		for range 5 {
			fill()
			job, err := q.Take(ctx, client.TakeOptions{})
			f.must(err)
			f.must(end(job))
		}
	}
}
