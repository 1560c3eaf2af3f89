package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
)

func (a *app) statusCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "status", Short: "Show each node's role, term, lag, disk use and health", Args: cobra.NoArgs}
	return a.clientCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, _ []string) error {
		nodes, err := conn.nodeStatus(ctx, cl)
		if err != nil {
			return err
		}
		if conn.output == outputJSON {
			return printJSON(a.out, nodes)
		}
		rows := [][]string{{"ID", "HEALTH", "ROLE", "TERM", "LEADER", "REVISION", "KEYS", "APPLIED", "COMMIT", "LAG", "LIVE", "HISTORY", "DATA", "LOG", "OTHER", "FREE", "UPTIME", "VERSION", "LEVEL", "ENDPOINT"}}
		for _, n := range nodes {
			rows = append(rows, n.row())
		}
		if err := printTable(a.out, conn.output, rows); err != nil || conn.output == outputRaw {
			return err
		}
		return printReasons(a.out, nodes)
	})
}

// printReasons prints below the table why nodes are not ready. The reasons are too long for a
// column.
func printReasons(w io.Writer, nodes []nodeHealth) error {
	text := ""
	for _, n := range nodes {
		if n.Reason != "" {
			text += fmt.Sprintf("\n%s is %s: %s\n", cmp.Or(n.ID, n.Endpoint), n.Health, n.Reason)
		}
	}
	_, err := io.WriteString(w, text)
	return err
}

// unreachable is the health of a node that does not respond.
const unreachable = "unreachable"

// nodeHealth is one row of the status table.
type nodeHealth struct {
	Endpoint string `json:"endpoint"`
	// Health is "ready", "not ready" or "unreachable". After "unreachable" it has the member's state
	// as the leader sees it, if known.
	Health string `json:"health"`
	// Reason is the reason why the node is not ready or unreachable.
	Reason string `json:"reason,omitempty"`
	Lag    uint64 `json:"lag"`
	kv.Status
}

func (n nodeHealth) row() []string {
	s := n.Status
	if s.Version == "" { // it did not respond
		return []string{s.ID, n.Health, s.Role, "", "", "", "", fmt.Sprint(s.AppliedIndex), "", fmt.Sprint(n.Lag), "", "", "", "", "", "", "", "", "", n.Endpoint}
	}
	return []string{
		s.ID, n.Health, s.Role, fmt.Sprint(s.Term), s.Leader, fmt.Sprint(s.Revision), fmt.Sprint(s.Keys), fmt.Sprint(s.AppliedIndex),
		fmt.Sprint(s.CommitIndex), fmt.Sprint(n.Lag), byteCount(s.Disk.LiveBytes), byteCount(s.Disk.HistoryBytes),
		byteCount(s.Disk.DataBytes), byteCount(s.Disk.LogBytes), byteCount(s.Disk.OtherBytes), byteCount(s.Disk.FreeBytes),
		(time.Duration(s.UptimeS) * time.Second).String(), s.Version, fmt.Sprint(s.FeatureLevel), n.Endpoint,
	}
}

// nodeStatus asks all given endpoints and all other members of the cluster for their status. It
// returns an error only if no node responds.
func (c *connection) nodeStatus(ctx context.Context, cl *client.Client) ([]nodeHealth, error) {
	nodes := c.askAll(ctx, cl.Endpoints())
	// This fails without a leader. The status of the nodes that responded is still useful.
	info, err := cl.Cluster(ctx)
	if err != nil && !slices.ContainsFunc(nodes, func(n nodeHealth) bool { return n.ID != "" }) {
		return nil, err
	}
	return c.addMembers(ctx, nodes, info.Members), nil
}

// clusterInfo describes the cluster. It returns an error if the node that responds belongs to none.
func clusterInfo(ctx context.Context, cl *client.Client) (kv.ClusterInfo, error) {
	info, err := cl.Cluster(ctx)
	if err == nil && len(info.Members) == 0 {
		err = kv.Errorf(kv.CodeNotReady, "the node that responded belongs to no cluster yet; see sett status, and name only members in --endpoints")
	}
	return info, err
}

// memberStatus asks every member of the cluster for its status, and nobody else.
func (c *connection) memberStatus(ctx context.Context, cl *client.Client) ([]nodeHealth, error) {
	info, err := clusterInfo(ctx, cl)
	if err != nil {
		return nil, err
	}
	nodes := c.addMembers(ctx, c.askAll(ctx, cl.Endpoints()), info.Members)
	return slices.DeleteFunc(nodes, func(n nodeHealth) bool {
		return !slices.ContainsFunc(info.Members, func(m kv.Member) bool { return m.ID == n.ID })
	}), nil
}

// addMembers asks the members that are not among the nodes, and adds them. It completes the nodes with what the leader knows.
func (c *connection) addMembers(ctx context.Context, nodes []nodeHealth, members []kv.Member) []nodeHealth {
	scheme, _, _ := strings.Cut(nodes[0].Endpoint, "://")
	var more []string
	for _, m := range members {
		endpoint := scheme + "://" + m.HTTPAddr
		if !slices.ContainsFunc(nodes, func(n nodeHealth) bool { return n.ID == m.ID || n.ID == "" && n.Endpoint == endpoint }) {
			more = append(more, endpoint)
		}
	}
	nodes = append(nodes, c.askAll(ctx, more)...)
	for i := range nodes {
		n := &nodes[i]
		for _, m := range members {
			if n.ID == "" && n.Endpoint == scheme+"://"+m.HTTPAddr { // it did not respond
				n.ID, n.Role, n.AppliedIndex, n.ServerID = m.ID, m.Role, m.AppliedIndex, m.ServerID
				n.Health += " (" + m.State + " to the leader)"
			}
			if n.ID == m.ID {
				n.Lag = m.Lag
			}
		}
	}
	return nodes
}

// askAll asks all endpoints concurrently and returns the responses in the order of the endpoints.
func (c *connection) askAll(ctx context.Context, endpoints []string) []nodeHealth {
	nodes := make([]nodeHealth, len(endpoints))
	var wg sync.WaitGroup
	for i, endpoint := range endpoints {
		wg.Go(func() { nodes[i] = c.ask(ctx, endpoint) })
	}
	wg.Wait()
	return nodes
}

func (c *connection) ask(ctx context.Context, endpoint string) nodeHealth {
	n := nodeHealth{Endpoint: endpoint, Health: unreachable}
	cl, err := c.dial(endpoint)
	if err != nil {
		return n
	}
	defer cl.Close()
	// A node that hangs must not use the whole timeout.
	limit, err := c.limit()
	if err != nil {
		return n
	}
	ctx, cancel := context.WithTimeout(ctx, limit/3)
	defer cancel()
	if n.Status, err = cl.Status(ctx); err != nil {
		n.Reason = errorLine(err)
		return n
	}
	n.Health = "ready"
	if err := cl.Ready(ctx); err != nil {
		n.Health, n.Reason = "not ready", errorLine(err)
	}
	return n
}

// byteCount formats a size for people, with units that are powers of 1024.
func byteCount(n uint64) string {
	if n < 1<<10 {
		return fmt.Sprintf("%dB", n)
	}
	f, units := float64(n)/(1<<10), "KMGTPE"
	for f >= 1<<10 && len(units) > 1 {
		f, units = f/(1<<10), units[1:]
	}
	return fmt.Sprintf("%.1f%ciB", f, units[0])
}

func (a *app) healthCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "health",
		Short: "Check whether the first endpoint is ready (exit code 0 or 1)",
		Long: `Ask the node at the first endpoint whether it is ready (GET /readyz). The exit code
is 0 if it is and 1 if not, or if it does not respond; the reason is on standard
error. The container image uses this command as its health check.`,
		Args: cobra.NoArgs,
	}
	return a.clientCommand(cmd, func(ctx context.Context, _ *connection, cl *client.Client, _ []string) error {
		if err := cl.Ready(ctx); err != nil {
			// A plain error gives exit code 1. Health probes expect only 0 and 1.
			return fmt.Errorf("not ready: %s", errorLine(err))
		}
		_, err := fmt.Fprintln(a.out, "ready")
		return err
	})
}
