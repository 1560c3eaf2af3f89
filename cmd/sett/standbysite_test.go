package main

import (
	"slices"
	"testing"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
)

func TestStandbyCommandsStayAtOneSite(t *testing.T) {
	t.Parallel()
	at := func(endpoint, cluster string, phase kv.StandbyPhase) client.EndpointReport {
		status := &kv.Status{Standby: kv.StandbyState{Phase: phase}}
		return client.EndpointReport{Endpoint: endpoint, Cluster: &kv.ClusterInfo{ID: cluster}, Status: status}
	}
	east1, east2 := at("e1", "east", kv.StandbyFollowing), at("e2", "east", kv.StandbyFollowing)
	west, down := at("w", "west", kv.StandbyNone), client.EndpointReport{Endpoint: "down"}
	var c connection
	err := c.keepFirstSite([]client.EndpointReport{down, east1, west, east2}, onlyStandby)
	if err != nil || !slices.Equal(c.endpoints, []string{"e1", "e2"}) {
		t.Errorf("%v: %v", c.endpoints, err)
	}
	if c.keepFirstSite([]client.EndpointReport{west, east1}, onlyStandby) == nil {
		t.Error("a switch goes to the site that takes writes")
	}
	if c.keepFirstSite([]client.EndpointReport{east1, west}, neitherSite) == nil {
		t.Error("a command for an old site guesses which cluster is meant")
	}
	must(t, c.keepFirstSite([]client.EndpointReport{west, down}, onlyStandby))
}
