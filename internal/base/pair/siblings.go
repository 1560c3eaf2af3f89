package pair

// The standbys of one Sett learn of each other through their source, so that only one replaces it. For example, east
// is lost and west is forced. North then refuses a forced switch. If it can't reach west at that time, both report the
// other one later. Neither fences the other, because neither has the better claim.
//
// The source stores its standbys in its record, so of any two the later one knows the earlier one. etcd and older
// versions of Sett store none. A forced standby of those has a grave finding until an operator confirms that it is the
// only writer.
//
// A copy of a standby's disks has the same id at other addresses. So the source keeps the earlier addresses of each
// standby, and a standby is its own sibling at those that it no longer advertises.

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/settkv/sett/kv"
)

const (
	// SiblingHeader has the Sibling that requests DataPath. The response has one such header for each known standby.
	SiblingHeader = "Sett-Sibling"
	// ExpectHeader has a Probe. Only the cluster that it means repeats the id, so the probe needs no token.
	ExpectHeader = "Sett-Expect-Cluster"

	// anyBut precedes the id in a Probe that means all other clusters.
	anyBut = "!"

	maxSiblings     = 16
	maxEndpoints    = 16
	maxSiblingBytes = 2 << 10
)

// Sibling is a cluster that has copied the same source.
type Sibling struct {
	ID        string   `json:"id"`
	Endpoints []string `json:"endpoints"`
}

// SiblingSource is a Source that introduces its standbys to each other.
type SiblingSource interface {
	// Siblings names self to the source, and returns the result of its Record.FamilyFor.
	Siblings(ctx context.Context, self Sibling) ([]Sibling, error)
	// TakesWrites reports whether the cluster that p means takes writes at the first endpoint.
	TakesWrites(ctx context.Context, p Probe) bool
}

// Probe means the cluster ID, unless its leader advertises one of the endpoints Except. Those tell a cluster from a
// copy of its disks, even if an earlier address still leads to it.
type Probe struct {
	ID     string
	Except []string
}

// ProbeFor returns the probe of the cluster s for its rival id.
func (s Sibling) ProbeFor(id string) Probe {
	if id != s.ID {
		return Probe{ID: id}
	}
	return Probe{ID: id, Except: s.Endpoints}
}

// ProbeForOthers returns the probe that means every cluster but s.
func (s Sibling) ProbeForOthers() Probe { return Probe{ID: anyBut + s.ID} }

// Header returns the id and the endpoints, separated by spaces.
func (p Probe) Header() string { return strings.Join(append([]string{p.ID}, p.Except...), " ") }

// Means reports whether the header of a Probe means the cluster id, whose leader advertises the address leader.
func Means(header, id, leader string) bool {
	wanted, except, _ := strings.Cut(header, " ")
	for endpoint := range strings.FieldsSeq(except) {
		if endpoint == leader || strings.HasSuffix(endpoint, "://"+leader) {
			return false
		}
	}
	if prober, others := strings.CutPrefix(wanted, anyBut); others {
		return id != "" && id != prober
	}
	return id != "" && wanted == id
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
	return Sibling{ID: words[0], Endpoints: words[1:min(len(words), 1+maxEndpoints)]}, true
}

// Enroll stores the standby s at its source, and reports whether that has changed r. Only a source that takes
// writes stores standbys, and at most maxSiblings. Earlier endpoints stay while there is room.
func (r *Record) Enroll(s Sibling) bool {
	i, known := slices.BinarySearchFunc(r.Standbys, s, byID)
	if r.Phase != kv.StandbyNone || !known && len(r.Standbys) >= maxSiblings {
		return false
	}
	if known {
		stored := r.Standbys[i].Endpoints
		if len(without(s.Endpoints, stored)) == 0 {
			return false
		}
		all := slices.Concat(s.Endpoints, without(stored, s.Endpoints))
		s.Endpoints = all[:min(len(all), maxEndpoints)]
	}
	r.Standbys = united([]Sibling{s}, r.Standbys)
	return true
}

func without(endpoints, unwanted []string) []string {
	return slices.DeleteFunc(slices.Clone(endpoints), func(e string) bool { return slices.Contains(unwanted, e) })
}

// Family returns the cluster's standbys and its siblings.
func (r Record) Family() []Sibling { return united(r.Standbys, r.Siblings) }

// FamilyFor returns the clusters that a source names to the standby id: its Family and its old sides. They include id
// only if the source knows all other possible writers, and names id to later standbys. A source that is a standby
// itself can't promise that, because others may follow its writer.
func (r Record) FamilyFor(id string) []Sibling {
	isCaller := func(s Sibling) bool { return s.ID == id }
	onlyWriter := !r.IsStandby() && !r.Unconfirmed && !r.Restored
	all, complete := r.Family(), onlyWriter && slices.ContainsFunc(r.Standbys, isCaller)
	for _, w := range r.Watches {
		if w.Source.Kind == kv.SourceSett {
			all = united(all, []Sibling{{ID: w.ID, Endpoints: w.Source.Endpoints}})
		} else {
			complete = false // the probe of a sibling does not work with etcd
		}
	}
	if !complete {
		return slices.DeleteFunc(all, isCaller)
	}
	return all
}

// Meet applies the FamilyFor of its source at the standby self. Other siblings stay while there is room, because an
// earlier source has named them.
func (r *Record) Meet(self string, family []Sibling) {
	r.Siblings = united(family, r.Siblings)
	r.Enrolled = slices.ContainsFunc(family, func(s Sibling) bool { return s.ID == self })
}

// united returns up to maxSiblings clusters, sorted by id. Those of first take precedence.
func united(first, second []Sibling) (all []Sibling) {
	for _, s := range slices.Concat(first, second) {
		if i, has := slices.BinarySearchFunc(all, s, byID); !has && len(all) < maxSiblings {
			all = slices.Insert(all, i, s)
		}
	}
	return all
}

func byID(a, b Sibling) int { return strings.Compare(a.ID, b.ID) }

// NoteAddress ends the enrolment of the standby id if its source has not stored the endpoint of its leader. Another
// copy of its disks would not know where to look for it. The other members don't count, because one that has not
// started in this copy is still listed at its earlier address.
func (r *Record) NoteAddress(id, leader string) {
	i, known := slices.BinarySearchFunc(r.Siblings, Sibling{ID: id}, byID)
	if known && !slices.Contains(r.Siblings[i].Endpoints, leader) {
		r.Enrolled = false
	}
}

// NoteForce prepares r for a forced switch, before the cluster leaves its phase.
//
// Invariant (one writer): a standby that may have unknown siblings does not look healthy as a writer.
func (r *Record) NoteForce(now time.Time) {
	r.Unconfirmed = r.IsStandby() && r.Copied && !r.Enrolled
	r.WatchOther(now)
}

// Forget drops all knowledge of other clusters, except for the current source. A cluster that takes writes keeps its
// standbys while there is room: one that is down still counts on being named to later ones.
func (r *Record) Forget() {
	r.Watches, r.Forced = nil, time.Time{}
	r.Siblings, r.Unconfirmed = nil, false
	if r.Phase != kv.StandbyNone || len(r.Standbys) >= maxSiblings {
		r.Standbys = nil
	}
}

// Rivals returns the siblings that must not take writes if the cluster self does. They get the source's certificates,
// and no token. A cluster that takes writes has rivals as long as it watches an old side.
func (r Record) Rivals(self Sibling) (all []Watch) {
	way, writes := r.Source, r.Phase == kv.StandbyNone
	if writes {
		if len(r.Watches) == 0 {
			return nil
		}
		way = r.Watches[len(r.Watches)-1].Source
	}
	for _, s := range r.Family() {
		if s.ID == self.ID {
			s.Endpoints = without(s.Endpoints, self.Endpoints)
		}
		if len(s.Endpoints) > 0 && (!writes || !r.watches(s.ID)) {
			src := kv.StandbySource{Kind: kv.SourceSett, Endpoints: s.Endpoints, CA: way.CA, Cert: way.Cert, Key: way.Key}
			all = append(all, Watch{ID: s.ID, Source: src})
		}
	}
	return all
}

// StandbyPlaces returns the standbys of a cluster that takes writes, unless it watches them as old sides. No other
// cluster must take writes at their addresses, because the clients' proxy leads there. For example, a standby loses its
// disks, and is restored from its own backups. It is then a new cluster that knows nothing of its source.
func (r Record) StandbyPlaces() (all []Watch) {
	for _, s := range r.Standbys {
		if r.Phase == kv.StandbyNone && !r.watches(s.ID) {
			all = append(all, Watch{ID: s.ID, Source: kv.StandbySource{Kind: kv.SourceSett, Endpoints: s.Endpoints}})
		}
	}
	return all
}

// DropStandby removes the standby id from its source.
func (r *Record) DropStandby(id string) {
	r.Standbys = slices.DeleteFunc(slices.Clone(r.Standbys), func(s Sibling) bool { return s.ID == id })
}
