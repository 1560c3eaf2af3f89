package cluster

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/peer"
)

// The calls between nodes: JSON over HTTP, on the connections of package peer.
const (
	pathIdentity   = "/identity"
	pathAddress    = "/address"
	pathTwin       = "/twin"
	pathFormation  = "/formation/"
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
	pathPing       = "/ping"
	pathTop        = "/top"

	maxPeerBody = 1 << 20
	maxReason   = 1024
)

type empty struct{}

// identity is a node's response to a caller that knows only its address.
type identity struct {
	ServerID    string `json:"server_id"`
	ID          string `json:"id"`
	ClusterID   string `json:"cluster_id"`
	ClusterName string `json:"cluster_name"`
	RaftAddr    string `json:"raft_addr"`
	HTTPAddr    string `json:"http_addr"`
	GossipAddr  string `json:"gossip_addr"`
	Nonvoter    bool   `json:"nonvoter"`
	Version     string `json:"version"`
	HasLeader   bool   `json:"has_leader,omitempty"`
	// KeepsOut is true if the node takes no entries, because another process runs or ran as its server.
	KeepsOut bool `json:"keeps_out,omitempty"`
	// MayHaveWrites is false for a fresh copy of a data directory, which no leader has known at its address.
	MayHaveWrites bool `json:"may_have_writes,omitempty"`
	// Rank decides between twins that no witness tells apart.
	Rank rank `json:"rank,omitzero"`
	// HadLeader is true if the node has known a leader lately.
	HadLeader bool `json:"had_leader,omitempty"`
	// LeftBehind is true while Cluster.LeftBehind has a result.
	LeftBehind bool `json:"left_behind,omitempty"`
	// Promise is the first configuration to which the node has promised itself, nil if there is none.
	Promise *promise `json:"promise,omitempty"`
	// Application is nil unless the node has a token and no cluster.
	Application *application `json:"application,omitempty"`
	// EtcdMember is the node's id in etcd while it waits for the data of etcd.
	EtcdMember uint64 `json:"etcd_member,omitempty"`
	// UsedNumbers has the members that have started or were removed, if the node serves a restored snapshot of etcd.
	UsedNumbers []uint64 `json:"used_numbers,omitempty"`
}

// sighting returns the facts about a node that the rules of admission read.
func (id identity) sighting() sighting {
	m := meta{Name: id.ID, ClusterID: id.ClusterID, RaftAddr: id.RaftAddr, Nonvoter: id.Nonvoter}
	return sighting{meta: m, ServerID: id.ServerID}
}

type adoptRequest struct {
	ClusterID   string   `json:"cluster_id"`
	ClusterName string   `json:"cluster_name"`
	Seeds       []string `json:"seeds"`
	Rejoin      bool     `json:"rejoin"` // an administrator adds the node: clear its mark of removal
	// NewName is true if no member has or had the node's name. Versions up to 0.2.0 don't send it.
	NewName bool `json:"new_name,omitempty"`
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
}

type clockResponse struct {
	UnixNano int64 `json:"unix_nano"`
}

// handler responds to the calls of other nodes. Bodies are bounded to 1 MiB.
func (c *Cluster) handler() http.Handler {
	mux := peerMux{ServeMux: http.NewServeMux(), c: c}
	// Nodes without a cluster use these calls for formation and adoption.
	handle(mux, "GET "+pathIdentity, anyone, func(context.Context, empty) (identity, error) { return c.identity(), nil })
	handle(mux, "POST "+pathAdopt, anyone, c.onAdopt)
	handle(mux, "POST "+pathRefused, anyone, c.onRefused)
	handle(mux, "POST "+pathReserve, anyone, c.onReserve)
	for _, kind := range []string{msgPromise, msgAbort, msgCommit, msgStatus} {
		handle(mux, "POST "+pathFormation+kind, anyone, func(_ context.Context, m message) (response, error) {
			m.Kind = kind
			return c.form.receive(m)
		})
	}
	handle(mux, "POST "+pathRemoved, members, c.onRemoved)
	handle(mux, "POST "+pathMembership, members, c.onMembership)
	handle(mux, "POST "+pathAddress, members, c.onAddress)
	handle(mux, "POST "+pathTwin, members, c.onTwin)
	handle(mux, "GET "+pathClock, members, func(context.Context, empty) (clockResponse, error) {
		return clockResponse{UnixNano: c.cfg.WallClock().UnixNano()}, nil
	})
	handle(mux, "GET "+pathStatus, members, func(context.Context, empty) (Status, error) { return c.ownStatus(), nil })
	handle(mux, "GET "+pathReport, members, c.onReport)
	handle(mux, "GET "+pathChecks, members, c.onChecks)
	handle(mux, "POST "+pathLinks, members, c.onLinks)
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
			if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxPeerBody)).Decode(&in); err != nil {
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
	cfg, d := &c.cfg, c.state.load()
	return identity{
		ServerID: cfg.ServerID, ID: cfg.Name, ClusterID: d.ClusterID, Promise: d.Promise, ClusterName: cfg.ClusterName, RaftAddr: cfg.RaftAddr,
		HTTPAddr: cfg.HTTPAddr, GossipAddr: c.GossipAddr(), Nonvoter: cfg.Nonvoter, Version: cfg.Version,
		Application: c.application(), EtcdMember: c.etcdMember(), UsedNumbers: c.usedNumbers(),
		HasLeader: cfg.Consensus.Leader() != "", KeepsOut: c.clones.refuses(), MayHaveWrites: c.clones.mayHaveWrites(),
		HadLeader: c.hadLeader(), LeftBehind: c.LeftBehind() != "", Rank: c.ownRank(),
	}
}

func (c *Cluster) ownStatus() Status {
	s := c.cfg.Status()
	s.Version, s.Run = c.cfg.Version, c.run
	if c.clones.refuses() { // no comparison may discard its data, or that of others for its sake
		s.Digests = nil
		s.Revision, s.RevisionIndex = 0, 0
	}
	return s
}

func (c *Cluster) onAdopt(ctx context.Context, in adoptRequest) (empty, error) {
	if in.ClusterID == "" || in.ClusterName != c.cfg.ClusterName {
		return empty{}, kv.NotApplied(kv.CodeConflict, "this node is for a cluster named %q, not %q", c.cfg.ClusterName, in.ClusterName)
	}
	if !c.mayEnter(ctx, in) {
		return empty{}, kv.NotApplied(kv.CodeConflict, "the join of %s does not lead to this cluster: add that node "+
			"with sett join, or remove its address from the join of the members", c.cfg.Name)
	}
	return empty{}, c.form.adopt(in)
}

func (c *Cluster) onRefused(_ context.Context, in refusedRequest) (empty, error) {
	reason := in.Reason[:min(len(in.Reason), maxReason)]
	c.rejection.Store(&rejection{reason: reason, at: time.Now()})
	if c.warn.Allow("refused") {
		c.log.Warn("the cluster does not accept this node", "why", reason)
	}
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
		return nil
	})
	return out, err
}

// request is a call to another node. Without a body it is a GET, otherwise a POST.
type request struct {
	path string
	body any
	port *peer.Port // nil means Config.Port
}

func get(path string) request            { return request{path: path} }
func post(path string, body any) request { return request{path: path, body: body} }

// call makes a request and decodes the response into out. An error that the other node reported
// is a *kv.Error; any other error comes from the network.
func (c *Cluster) call(ctx context.Context, to peer.Target, r request, out any) error {
	if to.Addr == "" {
		return errors.New("its raft address is not known")
	}
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Timing.Call)
	defer cancel()
	method, body := http.MethodGet, io.Reader(nil)
	if r.body != nil {
		b, err := json.Marshal(r.body)
		if err != nil {
			return err
		}
		method, body = http.MethodPost, bytes.NewReader(b)
	}
	req, err := http.NewRequestWithContext(ctx, method, r.path, body)
	if err != nil {
		return err
	}
	resp, err := cmp.Or(r.port, c.cfg.Port).RoundTrip(to, req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	raw, err := io.ReadAll(io.LimitReader(resp.Body, maxPeerBody))
	if err != nil {
		return err
	}
	if resp.StatusCode == http.StatusOK {
		return json.Unmarshal(raw, out)
	}
	if e, ok := peer.DecodeError(raw); ok {
		return e
	}
	return fmt.Errorf("%s responded %s", to.Addr, resp.Status)
}

// rootCause returns the innermost text of an error, for messages that people read.
func rootCause(err error) string {
	if e, ok := errors.AsType[*kv.Error](err); ok {
		return e.Msg
	}
	s := strings.TrimSpace(err.Error())
	if i := strings.LastIndex(s, ": "); i >= 0 {
		return s[i+2:]
	}
	return s
}
