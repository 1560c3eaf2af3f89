package main

import (
	"errors"
	"strings"

	"github.com/settkv/sett/kv"
)

// silentSite is the state of a command whose change goes to a standby, although it may be meant for a silent endpoint.
// A script with a stale endpoint must go on working, so the command warns, and asks only on a terminal.
type silentSite struct {
	warned bool
	// mayAsk is set during the first attempt of askForStandby, and declined if that has ended for the question.
	mayAsk, declined bool
}

// warnOfSilentSite is the client's OnStandbyChange.
func (c *connection) warnOfSilentSite(endpoints []string) bool {
	s := &c.silent
	if !s.warned {
		s.warned = true
		c.app.warnOf("this change goes to the standby alone, because " + strings.Join(endpoints, ", ") + " gave no " +
			"response; if the site that takes writes is there, it won't get the change, and a token or a policy " +
			"that you create stays at the standby until you remove it there")
		s.declined = s.mayAsk
	}
	return !s.declined
}

// askForStandby calls attempt, and again if it has ended for a question that the user confirms.
func (c *connection) askForStandby(attempt func() error) error {
	yes, _ := c.cmd.Flags().GetBool("yes") // most commands lack it
	c.silent.mayAsk = !yes && c.app.canAsk()
	err := attempt()
	asks := c.silent.declined && err != nil && kv.AsError(err).Outcome != kv.OutcomeUnknown
	c.silent.mayAsk, c.silent.declined = false, false
	if !asks {
		return err
	}
	if c.app.confirm() != nil {
		return errors.New("nothing was changed; answer y, or give only the endpoints of the site that you mean")
	}
	return attempt()
}
