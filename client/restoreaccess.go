package client

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// RestoreWithAccess is RestoreWith, and applies changes of the tokens and policies at the moment at which the data is
// replaced. If the backup or one change is rejected, neither data nor tokens change. It also returns the node's
// warnings, such as that the disks are too small for an undo.
//
// access has changes that ChangeAccess accepts. Unless it is empty, the call needs feature level 5 and the permission
// auth. The call succeeds even if the changes end the Client's token.
func (c *Client) RestoreWithAccess(
	ctx context.Context, r io.Reader, o RestoreOptions, access []kv.AccessChange,
) (res kv.Restored, warnings []string, err error) {
	put := apiCall{method: http.MethodPut, path: "/v1/snapshot", query: url.Values{}}
	put.header = uploadHeader("application/octet-stream", o.KeysOnly, o.Force)
	if o.KeepRevisions {
		put.query.Set("keep_revisions", "true")
	}
	if len(access) > 0 {
		lines, err := accessLines(access)
		if err != nil {
			return res, nil, err
		}
		put.query.Set("access_bytes", strconv.Itoa(len(lines)))
		r = io.MultiReader(bytes.NewReader(lines), r)
	}
	u := newUpload(copyOf(r))
	a, err := c.send(ctx, u, &put)
	if cause := u.failed.Load(); err != nil && cause != nil {
		return res, nil, fmt.Errorf("nothing was restored, because the backup cannot be read: %w", *cause)
	}
	if err != nil {
		return res, nil, err
	}
	var f wire.RestoreResponse
	err = wire.Unmarshal(a.body, &f)
	if err == nil {
		res, err = f.Result()
	}
	if err != nil {
		return res, nil, put.unreadable(a, err)
	}
	return res, f.Warnings, nil
}

// accessLines encodes each change as a line of JSON.
func accessLines(access []kv.AccessChange) (lines []byte, err error) {
	for _, c := range access {
		f, err := wire.NewAccessChange(c)
		if err != nil {
			return nil, err
		}
		if err := c.Check(); err != nil { // JSON would alter a name that is not UTF-8
			return nil, err
		}
		line, err := wire.Marshal(f)
		if err != nil {
			return nil, kv.NotApplied(kv.CodeInvalidArgument, "encode %s: %v", c.Subject(), err)
		}
		lines = append(append(lines, line...), '\n')
	}
	return lines, nil
}
