package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
)

// firstSite says which cluster a command accepts as the first of two.
type firstSite int

const (
	anySite firstSite = iota
	onlyStandby
	neitherSite
)

// atOneSite is stream with the endpoints of the first cluster that responds. A client of both sites would send its
// later requests to the one that takes writes, which answers the steps of a switch as repetitions of its own.
func (c *connection) atOneSite(accepts firstSite, fn func(context.Context, *client.Client) error) error {
	if len(c.endpoints) == 1 {
		return c.stream(fn)
	}
	err := c.stream(func(ctx context.Context, cl *client.Client) error {
		ctx, cancel := context.WithTimeout(ctx, c.limit/3)
		defer cancel()
		return c.keepFirstSite(cl.Survey(ctx), accepts)
	})
	if err != nil {
		return err
	}
	return c.stream(fn)
}

func (c *connection) keepFirstSite(reports []client.EndpointReport, accepts firstSite) error {
	clusterOf := func(r client.EndpointReport) string {
		if r.Cluster == nil {
			return ""
		}
		return r.Cluster.ID
	}
	i := slices.IndexFunc(reports, func(r client.EndpointReport) bool { return clusterOf(r) != "" })
	if i < 0 {
		return nil // the command gets the errors again
	}
	first := reports[i]
	c.endpoints = nil
	for _, r := range reports {
		switch id := clusterOf(r); {
		case id == first.Cluster.ID:
			c.endpoints = append(c.endpoints, r.Endpoint)
		case id != "" && accepts == neitherSite:
			return errors.New("nothing was changed: --endpoints names two clusters; name only one")
		case id != "" && accepts == onlyStandby && first.Status.Standby.Phase == kv.StandbyNone:
			return errors.New("nothing was changed: --endpoints names two clusters, and the first one takes writes; " +
				"name only the standby")
		}
	}
	return nil
}

// refuseTwoWriters returns an error if the endpoints of cl name two clusters that take writes. A command that plans
// with several requests could otherwise look at one of them, and change the other. A source and its standby pass.
func (c *connection) refuseTwoWriters(ctx context.Context, cl *client.Client) error {
	if len(c.endpoints) == 1 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, c.limit/3)
	defer cancel()
	writers := slices.DeleteFunc(cl.Survey(ctx), func(r client.EndpointReport) bool {
		return r.Cluster == nil || r.Cluster.ID == "" || r.Status == nil || r.Status.Standby.Phase != kv.StandbyNone
	})
	for _, r := range writers {
		if r.Cluster.ID != writers[0].Cluster.ID {
			return fmt.Errorf("nothing was changed: --endpoints names two clusters, at %s and at %s; name only one",
				writers[0].Endpoint, r.Endpoint)
		}
	}
	return nil
}
