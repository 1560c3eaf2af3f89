package client

import (
	"context"
	"net/http"
	"net/url"
	"strings"

	"github.com/settkv/sett/internal/base/finding"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

const standbyPath = "/v1/standby"

// Standby returns the role of the cluster as its leader sees it. An ordinary cluster has the phase kv.StandbyNone.
func (c *Client) Standby(ctx context.Context) (kv.StandbyStatus, error) {
	return c.callStandby(ctx, read(standbyPath))
}

// Follow makes an empty cluster a standby of source, and does not wait for the first copy. On a standby of that
// source, it replaces the endpoints and the credentials.
func (c *Client) Follow(ctx context.Context, source kv.StandbySource) (kv.StandbyStatus, error) {
	return c.callStandby(ctx, change(http.MethodPut, standbyPath, source))
}

// Switch asks a standby for one step of its switch, and waits for the result. A step may go on after ctx has ended.
// Each step can be repeated. The client must have only the standby's endpoints.
func (c *Client) Switch(ctx context.Context, s kv.Switch) (kv.StandbyStatus, error) {
	st, err := c.callStandby(ctx, change(http.MethodPost, standbyPath+"/switch", s))
	// A cluster that takes writes answers these steps as repetitions of its own switch.
	begins := s.Step == kv.SwitchCheck || s.Step == kv.SwitchDrain
	if err == nil && begins && st.Phase == kv.StandbyNone && c.hasSecondSite(ctx) {
		return st, kv.NotApplied(kv.CodeConflict, "the client has endpoints of two clusters, and has asked the one "+
			"that takes writes: give it only those of the standby")
	}
	return st, err
}

func (c *Client) callStandby(ctx context.Context, r request) (kv.StandbyStatus, error) {
	var res wire.Standby
	err := c.call(ctx, r, &res)
	return res.Status(), needsUpgrade(err, "be a standby")
}

// StandbyPhase returns the phase that the last response has named. It sends no request. Unless the result is
// kv.StandbyNone, the cluster rejects writes, and its reads may lag behind another cluster.
func (c *Client) StandbyPhase() kv.StandbyPhase {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.phase
}

// CheckOldSource returns an error if the node at the first endpoint sees its old source run again after a forced
// switch, or is not ready. Like Ready, it needs no token and does not retry.
func (c *Client) CheckOldSource(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	r := read("/readyz")
	r.untimed, r.query = true, url.Values{"verbose": {"true"}}
	a, v := c.attempt(ctx, 0, &r)
	if v.err != nil {
		return v.err
	}
	if a.finds(finding.OldSource) {
		return kv.Errorf(kv.CodeConflict, "the old source runs again after a switch; unless it is fenced, BOTH clusters "+
			"may take writes: sett standby status names the next step")
	}
	for line := range strings.Lines(string(a.body)) { // 0.2.0 names no findings
		if warning, ok := strings.CutPrefix(line, "[+]old-source ok: "); ok {
			return kv.Errorf(kv.CodeConflict, "%s", strings.TrimSpace(warning))
		}
	}
	return nil
}

func (a *response) phase() kv.StandbyPhase { return kv.StandbyPhase(a.get(headerStandby)) }
