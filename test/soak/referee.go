//go:build linux

package soak

import (
	"fmt"
	"sync"
)

// referee checks that two sites never take writes at the same time. It is safe for concurrent use.
//
// A write takes effect at some moment between its request and its response. It breaks the rule only if its site was
// barred for all that time, so a stall can't cause a complaint.
type referee struct {
	mu     sync.Mutex
	bars   map[*site]*string // the reasons
	change *handover         // nil between two switches
}

// handover is a switch in progress.
type handover struct{ from, to *site }

// bar forbids a site to take writes.
func (r *referee) bar(s *site, why string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.barLocked(s, why)
}

func (r *referee) barLocked(s *site, why string) {
	if r.bars == nil {
		r.bars = map[*site]*string{}
	}
	if r.bars[s] == nil {
		r.bars[s] = &why
	}
}

// expect allows the writes to move once. The first one at to bars from.
func (r *referee) expect(from, to *site) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.bars, r.change = nil, &handover{from, to}
}

// settle ends a switch. After an abort, a source stays barred if its standby has taken a write.
func (r *referee) settle(standby *site) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.change = nil
	r.barLocked(standby, "the command had left it as the standby")
}

// send must precede a write or a renewal at a site. Call its result if the site acknowledges that.
func (r *referee) send(s *site) (acknowledged func() error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	bar, change := r.bars[s], r.change
	return func() error {
		r.mu.Lock()
		defer r.mu.Unlock()
		if bar != nil && bar == r.bars[s] {
			return fmt.Errorf("site %s took it after %s", s.name, *bar)
		}
		if change != nil && change == r.change && s == change.to {
			r.barLocked(change.from, "site "+s.name+" had begun to take writes")
		}
		return nil
	}
}
