package client

import (
	"cmp"
	"context"
	"net/http"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// Cluster returns the cluster as the first node that responds sees it. Survey returns the views of all endpoints.
func (c *Client) Cluster(ctx context.Context) (kv.ClusterInfo, error) {
	return callAs(ctx, c, read("/v1/cluster"), clusterInfo)
}

// clusterInfo converts the JSON form of a cluster.
func clusterInfo(f *wire.Cluster) (kv.ClusterInfo, error) {
	s, err := f.Settings.Settings()
	if err != nil {
		return kv.ClusterInfo{}, kv.Errorf(kv.CodeInternal, "the node's settings cannot be read: %v", err)
	}
	f.ClusterInfo.Settings = s
	return f.ClusterInfo, nil
}

// Status returns the status of the first node that responds. For the status of a particular
// node use a Client with only its endpoint.
func (c *Client) Status(ctx context.Context) (kv.Status, error) {
	var s kv.Status
	return s, c.call(ctx, read("/v1/status"), &s)
}

// Ready returns nil if the node at the first endpoint is ready for requests. Otherwise its
// error has the node's reason. It does not retry.
func (c *Client) Ready(ctx context.Context) error {
	_, err := c.ReadyNode(ctx)
	return err
}

// Live returns nil if the node at the first endpoint responds and needs no restart. It does not
// retry.
func (c *Client) Live(ctx context.Context) error {
	_, err := c.LiveNode(ctx)
	return err
}

// Changes of the cluster are idempotent, so the client retries them after a lost response without
// an idempotency key. After an error with an unknown outcome, the caller can safely retry the
// call.

// AddMember adds a server. If it is already a member with the same id and addresses, nothing
// changes.
func (c *Client) AddMember(ctx context.Context, spec kv.MemberSpec) (kv.Member, error) {
	var m kv.Member
	return m, c.call(ctx, change(http.MethodPost, "/v1/cluster/members", spec), &m)
}

// MemberOptions are the options of changes that the quorum guard checks.
type MemberOptions struct {
	// Force makes the change even if it leaves no quorum of live voters.
	Force bool
}

// RemoveMember removes a server. It returns kv.ErrConflict if that would leave no quorum of
// live voters and o.Force is not set, and kv.ErrNotFound if no member ever had that id.
func (c *Client) RemoveMember(ctx context.Context, id string, o MemberOptions) error {
	return c.call(ctx, memberRequest(http.MethodDelete, id, "", o), nil)
}

// Promote makes a nonvoter a voter.
func (c *Client) Promote(ctx context.Context, id string) (kv.Member, error) {
	var m kv.Member
	return m, c.call(ctx, memberRequest(http.MethodPost, id, "/promote", MemberOptions{}), &m)
}

// Demote makes a voter a nonvoter. The quorum guard checks it as it does RemoveMember.
func (c *Client) Demote(ctx context.Context, id string, o MemberOptions) (kv.Member, error) {
	var m kv.Member
	return m, c.call(ctx, memberRequest(http.MethodPost, id, "/demote", o), &m)
}

// Transfer transfers leadership to the member to, or to any voter if to is empty. It returns
// the id of the new leader once that node leads. With an empty to the client does not retry
// the request after a lost response, because a retry could transfer leadership back.
func (c *Client) Transfer(ctx context.Context, to string) (string, error) {
	var f wire.Transfer
	if to != "" {
		f.To = &to
	}
	r := change(http.MethodPost, "/v1/cluster/transfer", f)
	r.idempotent = to != ""
	var res wire.Leader
	if err := c.call(ctx, r, &res); err != nil {
		return "", err
	}
	return cmp.Or(res.Leader, to), nil
}

// SetSettings replaces all cluster settings except PreferredLeaders, because s may be from another cluster.
// ChangeSettings sets that one.
func (c *Client) SetSettings(ctx context.Context, s kv.ClusterSettings) error {
	return c.call(ctx, change(http.MethodPut, "/v1/cluster/settings", wire.NewSettings(s.Portable())), nil)
}

// Snapshot makes the first node that responds take a Raft snapshot, and returns the snapshot's
// index. For a particular node use a Client with only its endpoint.
func (c *Client) Snapshot(ctx context.Context) (uint64, error) {
	r := change(http.MethodPost, "/v1/snapshot", nil)
	r.forwarded = false
	var res wire.Snapshot
	return res.Index, c.call(ctx, r, &res)
}

func memberRequest(method, id, action string, o MemberOptions) apiCall {
	const prefix = "/v1/cluster/members/"
	r := change(method, prefix+id+action, nil)
	r.rawPath = prefix + escapeKey(id) + action
	setFlag(r.query, "force", o.Force)
	return r
}

// call sends r and decodes the JSON body of the response into out. out may be nil.
func (c *Client) call(ctx context.Context, r apiCall, out any) error {
	a, err := c.do(ctx, r)
	if err != nil {
		return err
	}
	return r.decode(a, out)
}

// callAs is call for a response in the JSON form F, which it converts.
func callAs[F, T any](ctx context.Context, c *Client, r apiCall, convert func(*F) (T, error)) (none T, err error) {
	var f F
	if err := c.call(ctx, r, &f); err != nil {
		return none, err
	}
	return convert(&f)
}

// decode decodes the JSON body of a, the response to r, into out. out may be nil.
func (r *apiCall) decode(a *response, out any) error {
	if out == nil || len(a.body) == 0 {
		return nil
	}
	if err := wire.Unmarshal(a.body, out); err != nil {
		return r.unreadable(a, err)
	}
	return nil
}

// ChangeSettings changes the cluster settings that are set in s, and returns all settings in force.
func (c *Client) ChangeSettings(ctx context.Context, s kv.SettingsChange) (kv.ClusterSettings, error) {
	body := struct {
		kv.SettingsChange
		HistoryRetention string `json:"history_retention,omitzero"` // hides the duration of SettingsChange
		UndoWindow       string `json:"undo_window,omitzero"`
	}{SettingsChange: s}
	if s.HistoryRetention != nil {
		body.HistoryRetention = kv.FormatDuration(*s.HistoryRetention)
	}
	if s.UndoWindow != nil {
		body.UndoWindow = kv.FormatDuration(*s.UndoWindow)
	}
	return callAs(ctx, c, change(http.MethodPut, "/v1/cluster/settings", body), (*wire.Settings).Settings)
}
