package dev

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	membership "github.com/settkv/sett/cluster"
	"github.com/settkv/sett/internal/roster"
)

// Request asks sett dev about one of its nodes.
type Request struct {
	Node string
	// Erase is the id of a removed server. If the node has its data, it restarts with an empty directory. With "", the
	// request only checks that sett dev runs the node.
	Erase string

	done chan error // gets the result in sett dev
}

// socketPath returns the address of the sett dev that runs a cluster. Such paths are limited to about 100 bytes.
func socketPath(clusterID string) string {
	sum := sha256.Sum256([]byte(clusterID))
	return filepath.Join(os.TempDir(), fmt.Sprintf("sett-%x.sock", sum[:6]))
}

// Ask sends a request to the sett dev that runs a cluster, and waits until it is done.
func Ask(ctx context.Context, clusterID string, r Request) error {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socketPath(clusterID))
	}
	query := url.Values{"node": {r.Node}, "erase": {r.Erase}}.Encode()
	req, _ := http.NewRequestWithContext(ctx, http.MethodPost, "http://dev/?"+query, nil) // the URL is valid
	resp, err := (&http.Transport{DialContext: dial, DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return cmp.Or(ctx.Err(), errors.New("no sett dev of this version, user and TMPDIR runs the cluster"))
	}
	defer resp.Body.Close()
	if failure, _ := io.ReadAll(resp.Body); resp.StatusCode != http.StatusOK {
		return errors.New(string(bytes.TrimSpace(failure)))
	}
	return nil
}

// listen begins to accept requests once the cluster has an id. The cluster also runs without them.
func (c *cluster) listen() {
	for _, n := range c.plan.Nodes {
		if c.requests != nil {
			return
		}
		state, err := membership.OpenState(filepath.Join(c.dir, n.ID))
		if err != nil || state.ClusterID() == "" {
			continue
		}
		c.requests = make(chan Request)
		if err := c.accept(socketPath(state.ClusterID())); err != nil {
			fmt.Fprintf(c.out, "A rolling restore will not work: %v\n", err)
		}
	}
}

func (c *cluster) accept(path string) error {
	_ = os.Remove(path) // a killed sett dev leaves it
	l, err := net.Listen("unix", path)
	if err != nil {
		return err
	}
	if err := os.Chmod(path, 0o600); err != nil {
		return errors.Join(err, l.Close())
	}
	c.server.Handler = c
	go func() { _ = c.server.Serve(l) }() // it ends when the server is closed
	return nil
}

// ServeHTTP passes a request to the goroutine that runs the nodes.
func (c *cluster) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	r := Request{req.FormValue("node"), req.FormValue("erase"), make(chan error, 1)}
	select {
	case c.requests <- r:
		if err := <-r.done; err != nil {
			http.Error(w, err.Error(), http.StatusConflict)
		}
	case <-req.Context().Done(): // the connection is closed
	}
}

func (c *cluster) replace(r Request) error {
	i := slices.IndexFunc(c.plan.Nodes, func(n node) bool { return n.ID == r.Node })
	if i < 0 {
		return fmt.Errorf("sett dev has not started %s", r.Node)
	}
	if r.Erase == "" {
		return nil
	}
	data := filepath.Join(c.dir, r.Node)
	identity, err := os.ReadFile(filepath.Join(data, "node.json"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if bytes.Contains(identity, []byte(`"`+r.Erase+`"`)) {
		fmt.Fprintf(c.out, "%s gets an empty data directory for a rolling restore\n", r.Node)
		c.stopNode(r.Node)
		erased := data + ".erased" // an interruption must not leave half a data directory
		if err := errors.Join(os.RemoveAll(erased), os.Rename(data, erased), os.RemoveAll(erased)); err != nil {
			return err
		}
	}
	if c.running(r.Node) != nil {
		return nil
	}
	return c.start(c.plan.Nodes[i])
}

// running returns the process of a node, or nil.
func (c *cluster) running(id string) *process {
	p, _ := roster.Find(c.procs, func(p *process) bool { return p.ID == id })
	return p
}

// stopNode stops a node, if it runs, and waits for its end.
func (c *cluster) stopNode(id string) {
	p := c.running(id)
	if p == nil {
		return
	}
	_ = p.cmd.Process.Signal(syscall.SIGTERM) // it may have ended
	defer time.AfterFunc(stopTimeout, func() { _ = p.cmd.Process.Kill() }).Stop()
	var others []*process
	for ended := <-c.exits; ended != p; ended = <-c.exits {
		others = append(others, ended)
	}
	c.ended(p)
	for _, other := range others { // the caller's loop reports them
		c.exits <- other
	}
}
