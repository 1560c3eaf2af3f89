package settsource_test

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/client"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/test/long"
)

// The next routine comparison would find the correction too, but it is due only after awaitEqual has given up.
func TestCorrectionBeforeTheFirstJournalCausesACopy(t *testing.T) {
	a, b, correct := startWithWrongClock(t)
	var open atomic.Bool
	b.follow(a, a.proxy(func(w http.ResponseWriter, r *http.Request) bool {
		held := partOf(r) == role.PartChanges && !open.Load()
		if held {
			w.WriteHeader(http.StatusBadGateway)
		}
		return !held
	}, nil))
	b.awaitComparison()
	correct()
	open.Store(true)
	b.awaitEqual(a)
}

func TestCorrectionOutlastsABrokenCopy(t *testing.T) {
	a, b, correct := startWithWrongClock(t)
	var breaks atomic.Bool
	b.follow(a, a.proxy(nil, func(r *http.Response) error {
		if partOf(r.Request) != role.PartCopy || !breaks.Swap(false) {
			return nil
		}
		return cutEnd(r)
	}))
	a.put("replayed", "v")
	b.awaitEqual(a)
	b.awaitComparison()
	breaks.Store(true)
	correct()
	b.awaitEqual(a)
	if breaks.Load() {
		t.Error("no copy was broken")
	}
}

// startWithWrongClock starts two clusters. a has a key that expires, and correct sets its clock back.
func startWithWrongClock(t *testing.T) (a, b *site, correct func()) {
	long.Test(t)
	t.Parallel()
	var ahead atomic.Int64
	a = start(t, func(_ *config.Config, o *node.Options) {
		o.WallClock = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
	})
	must(a.Put(t.Context(), "copied", nil, client.WriteOptions{TTL: 24 * time.Hour}))(t)
	return a, start(t), func() {
		ahead.Store(int64(-time.Hour))
		await(t, func() error {
			if a.node.FSM().Corrections().Skew() == 0 {
				return errors.New("the clock is not corrected")
			}
			return nil
		})
	}
}

func (s *site) awaitComparison() {
	s.t.Helper()
	await(s.t, func() error {
		if s.record().Comparison == nil {
			return errors.New("the standby has not compared itself with its source")
		}
		return nil
	})
}

func partOf(r *http.Request) role.Part { return role.Part(r.URL.Query().Get("part")) }

// cutEnd removes the last bytes of the file in r.
func cutEnd(r *http.Response) error {
	defer r.Body.Close()
	plain, err := backup.Unwrap(r.Body, nil)
	if err != nil {
		return err
	}
	defer plain.Close()
	file, err := io.ReadAll(plain)
	if err != nil {
		return err
	}
	var out bytes.Buffer
	z, err := backup.Compress(&out)
	if err != nil {
		return err
	}
	_, err = z.Write(file[:len(file)-16])
	r.Header.Del("Content-Length")
	r.Body, r.ContentLength = io.NopCloser(&out), -1
	return errors.Join(err, z.Close())
}
