package cluster

import (
	"context"

	"github.com/settkv/sett/kv"
)

// This file adapts the released forms of the package's API. A node uses Admin and FullConsensus instead.

type conditionKey struct{}

// WithCondition returns a context that attaches check to a membership change by a method of Cluster.
//
// Deprecated: pass check to Cluster.Admin.
func WithCondition(ctx context.Context, check func(context.Context) error) context.Context {
	return context.WithValue(ctx, conditionKey{}, check)
}

// checkCondition runs the check of WithCondition, if ctx has one.
func checkCondition(ctx context.Context) error {
	if check, ok := ctx.Value(conditionKey{}).(func(context.Context) error); ok {
		return check(ctx)
	}
	return nil
}

// AddMember is Admin.AddMember with the check of WithCondition, if any.
func (c *Cluster) AddMember(ctx context.Context, spec kv.MemberSpec) (m kv.Member, added bool, err error) {
	return c.Admin(checkCondition).AddMember(ctx, spec)
}

// RemoveMember is Admin.RemoveMember with the check of WithCondition, if any.
func (c *Cluster) RemoveMember(ctx context.Context, id string, force bool) error {
	return c.Admin(checkCondition).RemoveMember(ctx, id, force)
}

// Promote is Admin.Promote with the check of WithCondition, if any.
func (c *Cluster) Promote(ctx context.Context, id string) (kv.Member, error) {
	return c.Admin(checkCondition).Promote(ctx, id)
}

// Demote is Admin.Demote with the check of WithCondition, if any.
func (c *Cluster) Demote(ctx context.Context, id string, force bool) (kv.Member, error) {
	return c.Admin(checkCondition).Demote(ctx, id, force)
}

// Transfer is Admin.Transfer with the check of WithCondition, if any.
func (c *Cluster) Transfer(ctx context.Context, to string) (leader string, err error) {
	return c.Admin(checkCondition).Transfer(ctx, to)
}

// ChangeRoster is Admin.ChangeRoster with the check of WithCondition, if any.
func (c *Cluster) ChangeRoster(ctx context.Context, change kv.RosterChange) error {
	return c.Admin(checkCondition).ChangeRoster(ctx, change)
}

// Enroll is Admin.Enroll with the check of WithCondition, if any.
func (c *Cluster) Enroll(ctx context.Context, list []kv.ListedMember) error {
	return c.Admin(checkCondition).Enroll(ctx, list)
}

// complete returns c as a FullConsensus.
func complete(c Consensus) FullConsensus {
	if full, ok := c.(FullConsensus); ok {
		return full
	}
	return basicConsensus{c}
}

// basicConsensus completes a program's own Consensus that lacks a method of FullConsensus.
type basicConsensus struct{ Consensus }

// Probe implements FullConsensus. Without the method, the caller waits for the next heartbeats.
func (b basicConsensus) Probe() {
	if p, ok := b.Consensus.(prober); ok {
		p.Probe()
	}
}

// ReadMembers implements FullConsensus. A Consensus without the method must show only committed configurations.
func (b basicConsensus) ReadMembers(ctx context.Context, read func(context.Context) error) error {
	if r, ok := b.Consensus.(memberReader); ok {
		return r.ReadMembers(ctx, read)
	}
	return read(ctx)
}
