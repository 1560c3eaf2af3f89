package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/cli/survey"
	"github.com/settkv/sett/kv"
)

func (a *app) membersCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "members", Short: "List the servers of the cluster, as the leader sees them", Args: cobra.NoArgs}
	return a.clientCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, _ []string) error {
		s, err := conn.surveyor(cl).Cluster(ctx)
		if err != nil {
			return err
		}
		info, warnings := s.Best.Cluster, s.Conflicts()
		if reason := s.NoQuorum(); reason != "" {
			warnings = append(warnings, "this list is the view of "+s.Best.Node+", and may be out of date: "+reason)
		}
		defer conn.warn(warnings)
		list := struct {
			ID           string      `json:"id"`
			Name         string      `json:"name"`
			Leader       string      `json:"leader"`
			Term         uint64      `json:"term"`
			FeatureLevel uint64      `json:"feature_level"`
			Members      []kv.Member `json:"members"`
		}{info.ID, info.Name, info.Leader, info.Term, info.FeatureLevel, info.Members}
		rows := [][]string{{"ID", "ROLE", "VOTER", "STATE", "APPLIED", "LAG", "INSTALL", "HTTP", "RAFT", "GOSSIP", "VERSION", "SERVER ID"}}
		for _, m := range info.Members {
			rows = append(rows, []string{
				m.ID, m.Role, yesNo(m.Voter), m.State, fmt.Sprint(m.AppliedIndex), fmt.Sprint(m.Lag), survey.Installed(m.Install),
				m.HTTPAddr, m.RaftAddr, m.GossipAddr, m.Version, m.ServerID,
			})
		}
		return conn.printTable(list, rows)
	})
}

func yesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}
