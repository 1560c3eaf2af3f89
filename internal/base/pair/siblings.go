package pair

// The standbys of one Sett learn of each other through their source, so that only one replaces it. For example, east
// is lost and west is forced. North then refuses a forced switch. If it can't reach west at that time, both report the
// other one later. Neither fences the other, because neither has the better claim.

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/settkv/sett/kv"
)

const (
	// SiblingHeader has the Sibling that requests DataPath. The response has one such header for each of the others.
	SiblingHeader = "Sett-Sibling"
	// ExpectHeader has a cluster's id in a probe. Only that cluster repeats it, so the probe needs no token.
	ExpectHeader = "Sett-Expect-Cluster"

	maxSiblings     = 16
	maxSiblingBytes = 2 << 10
	// rollTime is how long a source names a standby after its last request.
	rollTime = time.Minute
)

// Sibling is a cluster that has copied the same source.
type Sibling struct {
	ID        string   `json:"id"`
	Endpoints []string `json:"endpoints"`
}

// SiblingSource is a Source that introduces its standbys to each other.
type SiblingSource interface {
	// Siblings names self to each node that responds, and returns the other standbys that those know.
	Siblings(ctx context.Context, self Sibling) []Sibling
	// TakesWrites reports whether the cluster id takes writes at the first endpoint.
	TakesWrites(ctx context.Context, id string) bool
}

// Header returns the id and the endpoints that fit, separated by spaces.
func (s Sibling) Header() string {
	text := s.ID
	for _, endpoint := range slices.Sorted(slices.Values(s.Endpoints)) {
		if len(text)+len(endpoint) < maxSiblingBytes {
			text += " " + endpoint
		}
	}
	return text
}

// ParseSibling is the inverse of Header.
func ParseSibling(text string) (s Sibling, ok bool) {
	if len(text) > maxSiblingBytes || strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r > '~' }) {
		return s, false
	}
	words := strings.Fields(text)
	if len(words) < 2 {
		return s, false
	}
	const maxEndpoints = 16
	return Sibling{ID: words[0], Endpoints: words[1:min(len(words), 1+maxEndpoints)]}, true
}

// Roll has the standbys that a node has heard from lately. Its zero value is ready, and safe for concurrent use.
type Roll struct {
	mu    sync.Mutex
	calls []rollCall
}

type rollCall struct {
	Sibling
	at time.Time
}

// Call notes s if there is room, and returns the others.
func (r *Roll) Call(s Sibling, now time.Time) (others []Sibling) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.calls = slices.DeleteFunc(r.calls, func(c rollCall) bool { return c.ID == s.ID || now.Sub(c.at) > rollTime })
	for _, c := range r.calls {
		others = append(others, c.Sibling)
	}
	if len(r.calls) < maxSiblings {
		r.calls = append(r.calls, rollCall{s, now})
	}
	return others
}

// SiblingsWith returns the Siblings after the source has named some. The others stay while there is room, because
// a source names no standby that is cut off or forced.
func (r Record) SiblingsWith(named []Sibling) (all []Sibling) {
	byID := func(a, b Sibling) int { return strings.Compare(a.ID, b.ID) }
	for _, s := range append(slices.SortedStableFunc(slices.Values(named), byID), r.Siblings...) {
		if i, has := slices.BinarySearchFunc(all, s, byID); !has && len(all) < maxSiblings {
			all = slices.Insert(all, i, s)
		}
	}
	return all
}

// Rivals returns the siblings that must not take writes if this cluster does. They get the source's certificates, and
// no token. A cluster that takes writes has rivals as long as it watches an old side.
func (r Record) Rivals() (all []Watch) {
	way, writes := r.Source, r.Phase == kv.StandbyNone
	if writes {
		if len(r.Watches) == 0 {
			return nil
		}
		way = r.Watches[len(r.Watches)-1].Source
	}
	for _, s := range r.Siblings {
		if !writes || !r.watches(s.ID) {
			src := kv.StandbySource{Kind: kv.SourceSett, Endpoints: s.Endpoints, CA: way.CA, Cert: way.Cert, Key: way.Key}
			all = append(all, Watch{ID: s.ID, Source: src})
		}
	}
	return all
}
