package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/network"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// startPause is the pause between two attempts to reach a node that may be starting.
const startPause = 100 * time.Millisecond

func (a *app) joinCommand() *cobra.Command {
	var spec kv.MemberSpec
	var nonvoter bool
	cmd := &cobra.Command{
		Use:   "join ADDRESS",
		Short: "Add a running node to the cluster",
		Long: `Add the node at ADDRESS to the cluster at --endpoints. ADDRESS is its URL, its host,
or the HOST:PORT of its HTTP API, of etcd's API, of Raft or of gossip. No token is sent
there. The node must be running, without data and outside any cluster, and have the
cluster's secret. It becomes a voter once it has caught up, unless --nonvoter keeps it a
read replica.

If only the leader reaches the node, give --id, --raft-addr and --http-addr instead.`,
		Args: cobra.MaximumNArgs(1),
	}
	cmd.Flags().StringVar(&spec.ID, "id", "", "the node's id")
	cmd.Flags().StringVar(&spec.RaftAddr, "raft-addr", "", "the node's Raft address, host:port")
	cmd.Flags().StringVar(&spec.HTTPAddr, "http-addr", "", "the node's HTTP address, host:port")
	cmd.Flags().BoolVar(&nonvoter, "nonvoter", false, "keep it a read replica")
	return a.clientCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, args []string) error {
		if len(args) > 0 {
			sign, err := conn.askSign(ctx, args[0])
			if err != nil {
				return err
			}
			if sign.ID == "" {
				m, err := confirmMember(ctx, cl, args[0], sign)
				if err != nil {
					return err
				}
				if nonvoter && m.Voter {
					return staysVoter(m)
				}
				return conn.printDone(m, "%s is a member already", m.ID)
			}
			spec.ID = cmp.Or(spec.ID, sign.ID)
			spec.RaftAddr = cmp.Or(spec.RaftAddr, sign.RaftAddr)
			spec.HTTPAddr = cmp.Or(spec.HTTPAddr, hostAndPort(sign.HTTPAddr))
		}
		if spec.ID == "" || spec.RaftAddr == "" || spec.HTTPAddr == "" {
			return usagef("join needs the address of the node to add, as in sett join 10.0.0.4:8080, " +
				"or its --id, --raft-addr and --http-addr")
		}
		spec.Voter = !nonvoter
		m, err := cl.AddMember(ctx, spec)
		if err != nil {
			return adviseOfLoopback(err, spec)
		}
		if nonvoter && m.Voter {
			return staysVoter(m)
		}
		if m.Voter || nonvoter {
			return conn.printDone(m, "%s is a member", spec.ID)
		}
		return conn.printDone(m, "%s is a member; it becomes a voter once it has caught up", spec.ID)
	})
}

// staysVoter is the error of --nonvoter for a member that votes.
func staysVoter(m kv.Member) error {
	return kv.NotApplied(kv.CodeConflict, "%s is a voter already, and join changes no role: "+
		"to make it a read replica, run sett demote %s", m.ID, m.ID)
}

// adviseOfLoopback explains a failure to add a node that has only its HTTP API in the network.
func adviseOfLoopback(err error, spec kv.MemberSpec) error {
	if !config.IsLoopback(spec.RaftAddr) || config.IsLoopback(spec.HTTPAddr) {
		return err
	}
	return fmt.Errorf("%s advertises the raft address %s, which other machines can't reach; "+
		"set its raft-addr and gossip-addr to addresses in the network. The leader says: %w", spec.ID, spec.RaftAddr, err)
}

// hostAndPort returns an advertised HTTP address as HOST:PORT. Nodes of sett etcd advertise a URL.
func hostAndPort(addr string) string {
	at, err := network.ParseAddress(addr)
	if err != nil {
		return addr
	}
	return net.JoinHostPort(at.Host, at.Ports[0])
}

// askSign returns the sign of the node at addr. It waits for half of --timeout for a node that does not listen yet.
func (c *connection) askSign(ctx context.Context, addr string) (sign network.Sign, err error) {
	at, err := network.ParseAddress(addr)
	if err != nil {
		return sign, usagef("bad address %q: %w", network.WithoutLogin(addr), err)
	}
	patience := c.limit / 2
	for began := time.Now(); ; {
		err = at.Try(func(to string) (err error) {
			sign, err = network.AskSign(ctx, to, patience/time.Duration(len(at.Ports)))
			return err
		})
		if err == nil {
			return sign, nil
		}
		if network.Unreachable(err) == "" || time.Since(began) >= patience || !wait.For(ctx, startPause) {
			break
		}
	}
	remedy := "start it with sett serve, or check the address"
	if errors.Is(err, network.ErrNoSign) || errors.Is(err, network.ErrClosed) {
		remedy = "give --id, --raft-addr and --http-addr, as the node's /readyz prints them"
	}
	cause := cmp.Or(network.Unreachable(err), err.Error())
	return sign, kv.NotApplied(kv.CodeConflict, "can't find the node at %s (%s): %s", addr, cause, remedy)
}

// confirmMember handles a node at addr that has a cluster already. It succeeds if that is the cluster of cl.
func confirmMember(ctx context.Context, cl *client.Client, addr string, sign network.Sign) (kv.Member, error) {
	info, err := cl.Cluster(ctx)
	if err != nil {
		return kv.Member{}, err
	}
	i := slices.IndexFunc(info.Members, func(m kv.Member) bool { return m.RaftAddr == sign.RaftAddr })
	if i < 0 {
		return kv.Member{}, kv.NotApplied(kv.CodeConflict,
			"the node at %s belongs to a cluster, and is no member at --endpoints: "+
				"name the new node in the argument, and a member in --endpoints", addr)
	}
	m := info.Members[i]
	spec := kv.MemberSpec{ID: m.ID, RaftAddr: m.RaftAddr, HTTPAddr: hostAndPort(m.HTTPAddr), Voter: m.Voter}
	// The leader checks that no node of another cluster has taken the member's address.
	return cl.AddMember(ctx, spec)
}
