package client

import (
	"context"
	"net/http"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// ChangeSettings changes the cluster settings that are set in s, and returns all settings in force.
func (c *Client) ChangeSettings(ctx context.Context, s kv.SettingsChange) (kv.ClusterSettings, error) {
	body := struct {
		kv.SettingsChange
		HistoryRetention string `json:"history_retention,omitzero"` // hides the duration of SettingsChange
	}{SettingsChange: s}
	if s.HistoryRetention != nil {
		body.HistoryRetention = kv.FormatDuration(*s.HistoryRetention)
	}
	var f wire.Settings
	if err := c.call(ctx, change(http.MethodPut, "/v1/cluster/settings", body), &f); err != nil {
		return kv.ClusterSettings{}, err
	}
	return f.Settings()
}
