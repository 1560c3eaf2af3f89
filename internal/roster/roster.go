package roster

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"net/url"
	"slices"
	"strings"

	"github.com/settkv/sett/kv"
)

// Limits of the members that an operator names.
const (
	MaxListedMembers = 256
	MaxPeerURLsBytes = 4 << 10
)

// ListedMember is a member as an operator names it, whether its node runs or not.
type ListedMember struct {
	// Number is the member's id in etcd's API. With 0 a member keeps its number, and a new one gets any.
	Number uint64 `json:"number,omitempty"`
	// Name is the id of the member's node. It may be empty.
	Name     string   `json:"name,omitempty"`
	PeerURLs []string `json:"peer_urls,omitempty"`
	Learner  bool     `json:"learner,omitempty"`
}

// Entry describes a member as etcd's API lists it. PeerURLs is empty unless an operator has given them.
type Entry struct {
	ListedMember
	ServerID string `json:"server_id"`
	// RaftAddr is empty if the member has not started.
	RaftAddr string `json:"raft_addr,omitempty"`
	// EtcdURL is where the member serves etcd's API. It may be empty.
	EtcdURL string `json:"etcd_url,omitempty"`
}

// Action says what a Change does.
type Action string

// The actions.
const (
	Add     Action = "add"     // adds an unstarted member
	Update  Action = "update"  // replaces a member's peer URLs
	Promote Action = "promote" // gives a vote to a learner that has caught up
	Remove  Action = "remove"
)

// Change is a change of the member with the number Member.Number.
type Change struct {
	Action Action       `json:"action"`
	Member ListedMember `json:"member"`
}

// Check rejects an addition or an update with invalid peer URLs, and an addition without a number.
func (c Change) Check() error {
	switch {
	case c.Action == Add && c.Member.Number == 0:
		return kv.NotApplied(kv.CodeInvalidArgument, "a new member needs a number")
	case c.Action == Add, c.Action == Update:
		return c.Member.Check()
	}
	return nil
}

// Check rejects a member without peer URLs, and URLs that are not http://HOST:PORT or https://HOST:PORT.
// As in etcd, the schemes unix and unixs stand for a socket with the name HOST:PORT.
func (m ListedMember) Check() error {
	size := 0
	for _, text := range m.PeerURLs {
		if size += len(text); size > MaxPeerURLsBytes {
			return kv.NotApplied(kv.CodeInvalidArgument, "the peer URLs of a member may have %d bytes together", MaxPeerURLsBytes).Because(kv.ReasonBadPeerURL)
		}
		u, err := url.Parse(text)
		if err != nil || !slices.Contains([]string{"http", "https", "unix", "unixs"}, u.Scheme) ||
			u.Port() == "" || text != u.Scheme+"://"+u.Host || strings.Contains(text, ",") {
			return kv.NotApplied(kv.CodeInvalidArgument, "the peer URL %+.64q is not http://HOST:PORT or https://HOST:PORT", text).Because(kv.ReasonBadPeerURL)
		}
	}
	if size == 0 {
		return kv.NotApplied(kv.CodeInvalidArgument, "a member needs a peer URL").Because(kv.ReasonBadPeerURL)
	}
	return nil
}

// NumberOf derives an id for etcd's API from the id of a cluster or a server. It is 0 only for "".
func NumberOf(id string) uint64 {
	if id == "" {
		return 0
	}
	sum := sha256.Sum256([]byte(id))
	return max(1, binary.BigEndian.Uint64(sum[:]))
}

// Listed returns the member of r, with its derived number if r has none. Learner is true if the server stays a nonvoter.
func (r MemberRecord) Listed() ListedMember {
	m := ListedMember{Number: cmp.Or(r.Number, NumberOf(r.ServerID)), Name: r.ID, Learner: r.Nonvoter}
	if r.PeerURLs != "" {
		m.PeerURLs = strings.Split(r.PeerURLs, ",")
	}
	return m
}

// ChosenVoter reports whether an operator has named the member of r as a voter. Its server may still be catching up.
func (r MemberRecord) ChosenVoter() bool { return r.Number != 0 && !r.Nonvoter }
