package contexts

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

const (
	// retryPause is the shortest pause between two attempts. It varies, so that two commands don't block each other.
	retryPause = 100 * time.Millisecond
	// tellEvery is the shortest time between two sentences about the wait.
	tellEvery = 3 * time.Second
)

// FormedCluster is the cluster of a ready node.
type FormedCluster struct {
	// Info is zero if the cluster needs a token, and the node has proved no secret.
	Info kv.ClusterInfo
	// Formed is true if this command is known to have formed the cluster.
	Formed bool
	// Open is true if it serves clients without a token.
	Open bool
	// Closed is the failed check of a node that serves only its own machine, with the ways out, or "".
	Closed string
	// Status is the node's. It is zero if Info is.
	Status kv.Status

	exists bool // the node has a cluster
	access client.Config
}

// Form asks the node to form a cluster, unless it has one, and waits until the node is ready or ctx ends. For nodes,
// see client.Client.Init.
func (t *InitTarget) Form(ctx context.Context, nodes int) (*FormedCluster, error) {
	c := &FormedCluster{}
	why, told := "no response from "+t.Endpoint, ""
	toldAt := time.Now()
	inDoubt := false
	for {
		err := t.attempt(ctx, c, nodes)
		if err == nil {
			return c, c.checkOne()
		}
		if final := t.final(err); final != nil {
			return nil, final
		}
		e := kv.AsError(err)
		inDoubt = e.Outcome == kv.OutcomeUnknown || inDoubt && e.Err != nil // only the node's own response ends a doubt
		if ctx.Err() == nil && e.Code != kv.CodeTimeout && e.Msg != "" {
			why = withoutAdvice(e)
		}
		if why != told && time.Since(toldAt) >= tellEvery {
			t.Wait(why)
			told, toldAt = why, time.Now()
		}
		switch {
		case wait.For(ctx, retryPause+rand.N(2*retryPause)):
		case c.exists:
			return nil, kv.Errorf(kv.CodeNotReady, "the node has a cluster, but is not ready: %s", why)
		case inDoubt:
			return nil, kv.Unknown(nil, "the cluster may have been formed; run sett init again, which is safe (%s)", why)
		default:
			return nil, kv.NotApplied(kv.CodeNotReady, "no cluster was formed: %s", why)
		}
	}
}

// checkOne returns an error if the nodes of join are several clusters.
func (c *FormedCluster) checkOne() error {
	for _, f := range health.OfReport(kv.NodeReport{Status: &c.Status}) {
		if f.Code == health.Split {
			return errors.New(f.String())
		}
	}
	return nil
}

// ready is like cl.Ready, but accepts a node that only lacks tokens for other machines. That check comes last.
func (c *FormedCluster) ready(ctx context.Context, cl *client.Client) error {
	err := cl.Ready(ctx)
	if !hasCode(err, kv.CodeNotReady) {
		return err
	}
	if e := kv.AsError(err); e.Reason == "access" {
		c.Closed = e.Msg
		return nil
	}
	return err
}

// attempt advances c, and returns nil once the node is ready.
func (t *InitTarget) attempt(ctx context.Context, c *FormedCluster, nodes int) (err error) {
	c.access, err = t.access(ctx, t.Endpoint)
	if hasCode(err, kv.CodeInvalidArgument) && t.scheme() == "http" { // a port with TLS rejects the probe
		return errors.New(kv.AsError(err).Msg + "; for a secure node, give --cluster-secret-file")
	}
	if err != nil {
		return err
	}
	return with(c.access, func(cl *client.Client) error {
		err := c.ready(ctx, cl)
		if err != nil && !c.exists {
			c.Formed, err = cl.Init(ctx, nodes)
			if err != nil {
				return err
			}
			err = c.ready(ctx, cl)
		}
		c.exists = true
		if err != nil {
			return err
		}
		c.Info, err = cl.Cluster(ctx)
		if hasCode(err, kv.CodeUnauthenticated) && !t.proves() {
			return nil
		}
		if err != nil {
			return err
		}
		c.Status, err = cl.Status(ctx)
		if err != nil {
			return err
		}
		me, err := cl.WhoAmI(ctx)
		c.Open = me.Name == ""
		return err
	})
}

// final returns the error for the user if no retry can help, and otherwise nil.
func (t *InitTarget) final(err error) error {
	e := kv.AsError(err)
	passing := []kv.Code{kv.CodeNotReady, kv.CodeNoLeader, kv.CodeTimeout, kv.CodeOverloaded, kv.CodeOutcomeUnknown}
	switch {
	case isUntrusted(err) && t.proves():
		return fmt.Errorf("%s has not proved that it has this cluster secret: give the file of the nodes, "+
			"and name a node's http-addr, not a proxy that ends TLS", t.Endpoint)
	case e.Hint == kv.HintScheme && t.proves():
		return fmt.Errorf("%s does not use TLS there: start the nodes with the setting secure, and name the port of "+
			"http-addr; for a cluster that is open to everybody, begin the address with http://", t.Endpoint)
	case e.Hint == kv.HintAuthority:
		return fmt.Errorf("the CA certificate of %s is unknown: give --cluster-secret-file, or --cacert if the node "+
			"has no secret", t.Endpoint)
	case e.Code == kv.CodeUnauthenticated && !t.proves():
		return fmt.Errorf("%s is not ready, and needs a token: if it is secure, give --cluster-secret-file; "+
			"otherwise it has or has seen a cluster, and sett health says what it waits for", t.Endpoint)
	case isUntrusted(err), e.Hint == kv.HintScheme, e.Hint == kv.HintClientCert, !slices.Contains(passing, e.Code):
		return err
	}
	return nil
}
