package roster

import "slices"

// Server is a row of the Raft configuration. ID is the server's UUID.
type Server struct {
	ID    string `json:"id"`
	Addr  string `json:"addr"`
	Voter bool   `json:"voter"`
}

// MemberRecord is the replicated record of a server. It keeps the name and addresses of a
// server that is down. The records of removed servers stay, so that a removed server comes
// back only if an administrator adds it.
//
// A record that has a Number and no server is an unstarted member. The fields from Number on need feature level 3.
type MemberRecord struct {
	ServerID   string `json:"server_id"`
	ID         string `json:"id"`
	HTTPAddr   string `json:"http_addr"`
	GossipAddr string `json:"gossip_addr"`
	// Nonvoter is true if the server stays a read replica.
	Nonvoter bool `json:"nonvoter,omitempty"`
	Removed  bool `json:"removed,omitempty"`
	// Number is the id in etcd's API of a member that an operator has named. With 0 the id is NumberOf(ServerID). A new record
	// replaces any other with its Number that is not removed.
	Number uint64 `json:"number,omitempty"`
	// PeerURLs has the peer URLs as an operator gave them, separated by commas.
	PeerURLs string `json:"peer_urls,omitempty"`
	// Learner is true for a Nonvoter that was added as one of etcd's learners, until its promotion.
	Learner bool `json:"learner,omitempty"`
	// EtcdURL is where the server serves etcd's API.
	EtcdURL string `json:"etcd_url,omitempty"`
}

// LeaderInfo describes the current leader, as one node knows it. HTTPAddr is host:port, or a URL without a path. ID and
// HTTPAddr are empty if the node knows the leader only from the Raft configuration.
type LeaderInfo struct {
	ServerID, ID, HTTPAddr string
}

// Find returns the first of some servers, members or nodes that matches.
func Find[T any](list []T, match func(T) bool) (found T, ok bool) {
	if i := slices.IndexFunc(list, match); i >= 0 {
		return list[i], true
	}
	return found, false
}
