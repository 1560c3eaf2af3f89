package main

import (
	"context"
	"fmt"
	"math"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cmd/sett/rolling"
	"github.com/settkv/sett/cmd/sett/status"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/kv/input"
)

func (a *app) snapshotRollingCommand() *cobra.Command {
	var keep int
	cmd := &cobra.Command{
		Use:   "rolling DIR [--keep N]",
		Short: "Back up every node in turn, and check that all have the same content",
		Long: `Write a backup from the disk of every node to the directory DIR, one after another: the
followers first, the leader last. All are of the same revision. Each is verified, and the
command fails if the content of two nodes differs.

The files are called NODE-REVISION.backup. With --keep the oldest ones beyond N for each
node are deleted. sett snapshot rolling-restore DIR restores the newest.

This command connects to every node. If it can't reach their advertised addresses, as on the
host of containers, give --compose or name all nodes in --endpoints. The token needs the
permission snapshots. With the permission members too, the command pins the revision;
otherwise it must finish within the history's retention.`,
		Args: cobra.ExactArgs(1),
	}
	conn := a.connectionFlags(cmd)
	cmd.Flags().Var(between(&keep, 0, math.MaxInt), "keep", "keep only the newest N backups of each node (default all)")
	config.DeclareDefault(cmd.Flags(), "keep", "all", "unlimited") // --keep none does not mean all
	compose := cmd.Flags().Bool("compose", false, composeUsage)
	secrets := addSecretFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		secret, err := secrets.secret()
		if err != nil {
			return err
		}
		if err := local(args[0]); err != nil {
			return err
		}
		dir, err := input.Path(args[0])
		if err != nil {
			return err
		}
		var project *rolling.Compose
		if *compose {
			project, err = conn.openCompose()
			if err != nil {
				return err
			}
		}
		r := rolling.SaveEach{Dir: dir, Secret: secret, Keep: keep, Progress: a.backupProgress}
		r.Check = func(ctx context.Context, nodes []status.Node) error {
			conn.saves = &nodes[len(nodes)-1] // the leader
			return conn.checkProject(ctx, project, nodes)
		}
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return err
		}
		return conn.save(func(ctx context.Context, cl *client.Client) error {
			r.Cluster = conn.surveyor(cl)
			done, err := r.Run(ctx)
			if err != nil {
				return err
			}
			table := [][]string{{"NODE", "REVISION", "KEYS", "FILE"}}
			for _, o := range done {
				table = append(table, []string{o.Node, fmt.Sprint(o.Revision), fmt.Sprint(o.Keys), o.File})
			}
			return conn.printTable(done, table)
		})
	}
	return cmd
}

const composeUsage = "the nodes are the services of the Docker Compose project in this directory"

// openCompose finds the nodes of a Compose project. Their published ports replace the default endpoint.
func (c *connection) openCompose() (*rolling.Compose, error) {
	project, err := rolling.OpenCompose(c.cmd.Context(), c.app.getenv("COMPOSE"), c.app.environ)
	if err != nil {
		return nil, fmt.Errorf("--compose: %w", err)
	}
	published := project.Endpoints()
	named := c.context != "" || len(c.flags.Endpoints)+len(c.app.environProfile().Endpoints) > 0
	switch {
	case !named && len(published) == 0:
		return nil, usagef("--compose: no node of the project publishes port 8080; give --endpoints")
	case !named, len(c.endpoints) == 1 && slices.Contains(published, c.endpoints[0]):
		c.endpoints = published
	}
	return project, nil
}

// checkProject returns an error if the members are those of another cluster than the project's, which may be nil.
func (c *connection) checkProject(ctx context.Context, project *rolling.Compose, members []status.Node) error {
	var serverIDs []string
	for _, n := range members {
		serverIDs = append(serverIDs, n.ServerID)
	}
	if project == nil || !project.Lacks(ctx, serverIDs) {
		return nil
	}
	remedy := "start the project, or give its --endpoints"
	if c.context != "" {
		remedy = fmt.Sprintf("it is that of the context %q, so run sett context unset", c.context)
	}
	return fmt.Errorf("nothing was saved: the cluster at %s is not the Compose project of this directory; %s",
		members[0].Address(), remedy)
}

// notRolling rejects sett restore rolling and sett snapshot rolling restore FILE, unless a file has the name of that
// word. Alone, restore is a valid name for the directory of a rolling snapshot.
func notRolling(cmd *cobra.Command, word string) *cobra.Command {
	count := cmd.Args
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		guessed := len(args) > 0 && args[0] == word && !slices.Equal(args, []string{"restore"})
		if guessed && input.Stat(word) == nil {
			return usagef("a rolling restore is sett snapshot rolling-restore; for a path, write ./%s", word)
		}
		return count(cmd, args)
	}
	return cmd
}
