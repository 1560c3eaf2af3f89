package survey

import (
	"context"
	"errors"
	"fmt"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/cli/advice"
	"github.com/settkv/sett/kv"
)

// StandbyTrouble returns an error for a standby that needs attention, and for a fenced source.
func (s View) StandbyTrouble() error {
	status := s.Best.Status
	if h := s.Best.Health; h != nil {
		for _, n := range h.Nodes {
			if n.Status != nil && n.ID == s.Best.Cluster.Leader { // it knows first
				status = n.Status
			}
		}
	}
	return standbyTrouble(status)
}

// CheckStandby is like View.StandbyTrouble, for a client that has had a response. It sends no request to an ordinary
// cluster.
func CheckStandby(ctx context.Context, cl *client.Client) error {
	if cl.StandbyPhase() == kv.StandbyNone {
		return nil
	}
	status, err := cl.Status(ctx)
	if err != nil {
		return fmt.Errorf("the node responds, but the state of the standby is unknown: %s", advice.Line(err))
	}
	return standbyTrouble(&status)
}

func standbyTrouble(s *kv.Status) error {
	if s == nil || s.Standby.Warning == "" {
		return nil
	}
	return errors.New(s.Standby.Warning)
}
