package rolling

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cmd/sett/cli"
	"github.com/settkv/sett/cmd/sett/status"
	"github.com/settkv/sett/kv"
)

var errSplit = errors.New("has formed a second cluster: stop that node now, and give it the setting join in place " +
	"of bootstrap-expect")

// checkSplit returns an error if the node with the new disk has a cluster of its own, and shuts clients out of that.
// checkSettings can't foresee it with NewSettings.
func (r *Restore) checkSplit(ctx context.Context, all status.View) error {
	j := &r.journal
	if j.Step != kv.RollingReplaced || len(j.Left) == 0 {
		return nil
	}
	stray := all.ReportOf(j.Left[0].ID)
	if stray == nil || stray.Cluster.ID == "" || stray.Cluster.ID == j.Cluster {
		return nil
	}
	path, err := r.shutOut(ctx, stray)
	if err != nil {
		return fmt.Errorf("%s %w. That cluster may still take writes: %s", stray.Node, errSplit, cli.Line(err))
	}
	return fmt.Errorf("%s %w. That cluster now rejects all clients. To see the writes that it has taken, run "+
		"sett export there first, with the token in %s", stray.Node, errSplit, path)
}

// shutOut makes the new cluster of a node require a token that no client has, and returns the file with that token.
func (r *Restore) shutOut(ctx context.Context, stray *client.EndpointReport) (path string, err error) {
	if len(stray.Cluster.Members) != 1 || time.Duration(stray.Status.UptimeS)*time.Second > r.Limit {
		return "", errors.New("it is left alone, because it may be older than the new disk")
	}
	cl, err := r.Cluster.Dial(stray.Endpoint)
	if err != nil {
		return "", err
	}
	defer cl.Close()
	f, err := os.CreateTemp(r.Dir, "second-cluster-*.token")
	if err != nil {
		return "", err
	}
	token := client.NewToken()
	_, err = fmt.Fprintln(f, token)
	if err := errors.Join(err, f.Close()); err != nil {
		return "", err
	}
	return f.Name(), cl.EnableAuth(ctx, token)
}
