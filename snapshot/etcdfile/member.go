package etcdfile

import (
	"encoding/json"
	"fmt"
	"path"

	"github.com/settkv/sett/internal/roster"
)

// Member describes the data directory of a member of etcd, besides its keys, leases and users.
type Member struct {
	Cluster, ID uint64
	Members     []roster.ListedMember
	// Index and Term are those of the last entry in the database. etcd takes it as committed.
	Index, Term uint64
	// Tail has the terms of the entries after Index. These entries are uncommitted, and change nothing.
	Tail []uint64
	// CurrentTerm is the term in which the member starts.
	CurrentTerm uint64
}

type raftAttributes struct {
	PeerURLs []string `json:"peerURLs"`
	Learner  bool     `json:"isLearner,omitempty"`
}

// attributes lacks the client URLs, which a member publishes at its start.
type attributes struct {
	Name string `json:"name,omitempty"`
}

type storedMember struct {
	ID uint64 `json:"id"`
	raftAttributes
	attributes
}

// v2Node is a directory or a key of etcd's v2 store.
type v2Node struct {
	Path     string
	Value    string
	Children map[string]*v2Node // nil for a key
}

type v2Store struct{ Root *v2Node }

func encodeJSON[T raftAttributes | attributes | storedMember | v2Store](v T) []byte {
	b, _ := json.Marshal(v) // it can't fail for these types
	return b
}

// bucket returns the content of MembersBucket, from which etcd 3.6 and later read the members.
func (m *Member) bucket() entries {
	e := entries{}
	for _, o := range m.Members {
		stored := storedMember{o.Number, raftAttributes{o.PeerURLs, o.Learner}, attributes{o.Name}}
		e[fmt.Sprintf("%x", o.Number)] = encodeJSON(stored)
	}
	return e
}

// store returns the v2 store, from which etcd 3.4 and 3.5 read the members.
func (m *Member) store() []byte {
	root := &v2Node{Path: "/", Children: map[string]*v2Node{}}
	root.addDir("1") // for the keys of the v2 API
	members := root.addDir("0").addDir("members")
	for _, o := range m.Members {
		dir := members.addDir(fmt.Sprintf("%x", o.Number))
		dir.addKey("raftAttributes", encodeJSON(raftAttributes{o.PeerURLs, o.Learner}))
		dir.addKey("attributes", encodeJSON(attributes{o.Name}))
	}
	return encodeJSON(v2Store{root})
}

func (n *v2Node) addDir(name string) *v2Node {
	n.Children[name] = &v2Node{Path: path.Join(n.Path, name), Children: map[string]*v2Node{}}
	return n.Children[name]
}

func (n *v2Node) addKey(name string, value []byte) {
	n.Children[name] = &v2Node{Path: path.Join(n.Path, name), Value: string(value)}
}
