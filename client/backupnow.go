package client

import (
	"context"
	"net/http"

	"github.com/settkv/sett/kv"
)

// BackupNow makes the cluster save a full backup at its backup target, and waits until that is verified. ctx bounds the
// wait; Config.Timeout does not. The error matches kv.ErrConflict if the leader has no target, or the target fails.
func (c *Client) BackupNow(ctx context.Context) (saved kv.SavedBackup, err error) {
	// The next request would retry without a limit, so a read first finds out whether the cluster has a leader.
	_, err = c.Standby(ctx)
	if err != nil {
		return saved, err
	}
	r := change(http.MethodPost, "/v1/backup", nil)
	r.untimed, r.waits = true, true
	r.idempotent = false // each request makes another file
	a, err := c.doUnbounded(ctx, r)
	if err == nil {
		err = r.decode(a, &saved)
	}
	return saved, err
}
