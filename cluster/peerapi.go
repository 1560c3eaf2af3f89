package cluster

import (
	"context"
	"encoding/json"
	"net/http"

	"github.com/settkv/sett/cluster/formation"
	"github.com/settkv/sett/cluster/gossip"
	"github.com/settkv/sett/cluster/peer"
	"github.com/settkv/sett/kv"
)

// The calls between nodes: JSON over HTTP, on the connections of package peer.
const (
	pathAdopt      = "/adopt"
	pathRefused    = "/refused"
	pathReserve    = "/reserve"
	pathRemoved    = "/removed"
	pathMembership = "/membership"
	pathClock      = "/clock"
	pathStatus     = "/status"
	pathReport     = "/report"
	pathChecks     = "/checks"
	pathLinks      = "/links"
	pathLinkFaults = "/link-faults"
	pathPing       = "/ping"
	pathTop        = "/top"
)

type empty struct{}

// identity is a node's response to a caller that knows only its address.
type identity struct {
	gossip.Identity
	Nonvoter  bool   `json:"nonvoter"`
	Version   string `json:"version"`
	HasLeader bool   `json:"has_leader,omitempty"`
	// KeepsOut is true if a node of 0.3.0 takes no entries, because another process runs or ran as its server.
	KeepsOut bool `json:"keeps_out,omitempty"`
	// HadLeader is true if the node has known a leader lately.
	HadLeader bool `json:"had_leader,omitempty"`
	// LeftBehind is true while Cluster.LeftBehind has a result.
	LeftBehind bool `json:"left_behind,omitempty"`
	// Application is nil unless the node has a token and no cluster.
	Application *application `json:"application,omitempty"`
	// EtcdMember is the node's id in etcd while it waits for the data of etcd.
	EtcdMember uint64 `json:"etcd_member,omitempty"`
}

// sighting returns the facts about a node that the rules of admission read.
func (id identity) sighting() gossip.Sighting {
	m := gossip.Meta{Name: id.ID, ClusterID: id.ClusterID, RaftAddr: id.RaftAddr, Nonvoter: id.Nonvoter}
	return gossip.Sighting{Meta: m, ServerID: id.ServerID}
}

type refusedRequest struct {
	Reason string `json:"reason"`
}

type removedRequest struct {
	From string `json:"from"` // server id of the leader that removed the node
}

type membershipRequest struct {
	ServerID string `json:"server_id"`
}

type membershipResponse struct {
	Member  bool `json:"member"`  // in the Raft configuration
	Removed bool `json:"removed"` // recorded as removed
	// Name is the name of the server's node. It is empty if it is unknown, and from earlier versions.
	Name string `json:"name,omitempty"`
	// PeerURLs are those that etcd's flags or its API have given the member.
	PeerURLs []string `json:"peer_urls,omitempty"`
}

type clockResponse struct {
	UnixNano int64 `json:"unix_nano"`
}

// handler responds to the calls of other nodes. Bodies are bounded to 1 MiB.
func (c *Cluster) handler() http.Handler {
	mux := peerMux{ServeMux: http.NewServeMux(), c: c}
	// Nodes without a cluster use these calls for formation and adoption.
	handle(mux, "GET "+gossip.PathIdentity, anyone, func(context.Context, empty) (identity, error) {
		return c.identity(), nil
	})
	handle(mux, "POST "+pathAdopt, anyone, c.onAdopt)
	handle(mux, "POST "+pathRefused, anyone, c.onRefused)
	handle(mux, "POST "+pathReserve, anyone, c.onReserve)
	handle(mux, "POST "+formation.Path, anyone, c.form.Receive)
	handle(mux, "POST "+pathRemoved, members, c.onRemoved)
	handle(mux, "POST "+pathMembership, members, c.onMembership)
	handle(mux, "GET "+pathClock, members, func(context.Context, empty) (clockResponse, error) {
		return clockResponse{UnixNano: c.cfg.WallClock().UnixNano()}, nil
	})
	handle(mux, "GET "+pathStatus, members, func(context.Context, empty) (Status, error) { return c.ownStatus(), nil })
	handle(mux, "GET "+pathReport, members, c.onReport)
	handle(mux, "GET "+pathChecks, members, c.onChecks)
	handle(mux, "POST "+pathLinks, members, c.onLinks)
	handle(mux, "POST "+pathLinkFaults, members, c.onLinkFaults)
	handle(mux, "POST "+pathPing, members, func(context.Context, ping) (empty, error) { return empty{}, nil })
	handle(mux, "POST "+pathTop, members, c.onTop)
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		writePeerError(w, kv.Errorf(kv.CodeNotFound, "no such peer call"))
	})
	return mux
}

// access is the condition under which a caller may make a call.
type access int

const (
	anyone  access = iota // caller or callee has no cluster id, or the ids are equal
	members               // both have the same cluster id
)

type peerMux struct {
	*http.ServeMux
	c *Cluster
}

// handle routes a pattern to fn. It rejects callers without the access who.
func handle[In, Out any](mux peerMux, pattern string, who access, fn func(context.Context, In) (Out, error)) {
	c := mux.c
	mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		if err := c.checkCaller(r, who); err != nil {
			writePeerError(w, err)
			return
		}
		var in In
		if r.Method == http.MethodPost {
			if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, peer.MaxCallBytes)).Decode(&in); err != nil {
				writePeerError(w, kv.Errorf(kv.CodeInvalidArgument, "malformed peer call"))
				return
			}
		}
		out, err := fn(r.Context(), in)
		if err != nil {
			e := kv.AsError(err)
			if e.Code == kv.CodeInternal && c.warn.Allow("peer call "+pattern) {
				c.log.Error("peer call failed", "call", pattern, "error", err)
			}
			writePeerError(w, e)
			return
		}
		_ = json.NewEncoder(w).Encode(out) // if the connection is lost, the caller retries the call
	})
}

// checkCaller rejects callers of another cluster.
//
// Invariant (one formation): nodes of another cluster are refused on every connection. The
// handshake refuses most of them, but one side may have joined its cluster after the handshake.
func (c *Cluster) checkCaller(r *http.Request, who access) *kv.Error {
	own, theirs := c.ClusterID(), peer.CallerCluster(r)
	switch {
	case own != "" && theirs != "" && own != theirs:
		return kv.NotApplied(kv.CodeConflict, "this node belongs to cluster %s, the caller to %s", own, theirs)
	case who == members && own == "":
		return kv.NotApplied(kv.CodeNotReady, "this node belongs to no cluster yet")
	case who == members && theirs == "":
		return kv.NotApplied(kv.CodeConflict, "the caller belongs to no cluster")
	}
	return nil
}

// writePeerError sends an error. The status is always 409; the caller reads the code from the body.
func writePeerError(w http.ResponseWriter, e *kv.Error) {
	w.WriteHeader(http.StatusConflict)
	_, _ = w.Write(peer.EncodeError(e)) // if the connection is lost, the caller retries the call
}

func (c *Cluster) identity() identity {
	cfg := &c.cfg
	return identity{
		Identity: gossip.Identity{
			ServerID: cfg.ServerID, ID: cfg.Name, ClusterID: c.ClusterID(), ClusterName: cfg.ClusterName,
			RaftAddr: cfg.RaftAddr, HTTPAddr: cfg.HTTPAddr, GossipAddr: c.GossipAddr(),
		},
		Nonvoter: cfg.Nonvoter, Version: cfg.Version,
		Application: c.application(), EtcdMember: c.form.Origin().Member,
		HasLeader: cfg.Consensus.Leader() != "", HadLeader: c.hadLeader(), LeftBehind: c.LeftBehind() != "",
	}
}

func (c *Cluster) ownStatus() Status {
	s := c.cfg.Status()
	s.Version, s.Run = c.cfg.Version, c.run
	return s
}

func (c *Cluster) onAdopt(ctx context.Context, in formation.Invitation) (empty, error) {
	if in.ClusterID == "" || in.ClusterName != c.cfg.ClusterName {
		return empty{}, kv.NotApplied(kv.CodeConflict, "%s is for a cluster named %q, not %q",
			c.cfg.Name, c.cfg.ClusterName, in.ClusterName)
	}
	if !c.form.MayEnter(ctx, in) {
		return empty{}, kv.NotApplied(kv.CodeConflict, "the join of %s does not lead to this cluster: add that node "+
			"with sett join, or remove its address from the join of the members", c.cfg.Name)
	}
	return empty{}, c.form.Adopt(in)
}

func (c *Cluster) onRefused(_ context.Context, in refusedRequest) (empty, error) {
	c.form.NoteRejection(in.Reason)
	return empty{}, nil
}

// onRemoved asks the leader to confirm the removal, so that a late or forged message can't
// take a member out of service.
func (c *Cluster) onRemoved(ctx context.Context, in removedRequest) (empty, error) {
	return empty{}, c.verifyRemoval(ctx, in.From)
}

// onMembership responds only on a confirmed leader and with committed facts, because the caller acts on the response.
func (c *Cluster) onMembership(ctx context.Context, in membershipRequest) (out membershipResponse, err error) {
	err = c.readMembers(ctx, func() error {
		r, _ := c.cfg.Directory.Record(in.ServerID)
		out = membershipResponse{Member: c.inConfiguration(in.ServerID), Removed: r.Removed, Name: c.describe(in.ServerID).ID}
		out.PeerURLs = r.Listed().PeerURLs
		return nil
	})
	return out, err
}

// call is peer.Port.Call with the timeout of a call.
func (c *Cluster) call(ctx context.Context, to peer.Target, path string, in, out any) error {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Timing.Call)
	defer cancel()
	return c.cfg.Port.Call(ctx, to, path, in, out)
}
