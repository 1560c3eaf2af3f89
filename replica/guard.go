package replica

import (
	"cmp"
	"context"

	"github.com/settkv/sett/kv"
)

// guard ends a long read when its caller loses the permission for it. Only one goroutine may use it.
type guard struct {
	session *Session // that allowed has accepted
	allowed func(*Session) error
	denied  error
}

// holds reports whether the caller still has the permission, by the tokens and policies that this node has applied. Call it after
// reading, so that no result is newer than the rules that allowed it.
func (g *guard) holds() bool {
	if g.denied != nil {
		return false
	}
	now, err := g.session.now()
	if err == nil && now != g.session {
		g.session, err = now, g.allowed(now)
	}
	g.denied = err
	return err == nil
}

type guardedScanner struct {
	kv.Scanner
	guard
}

// Next implements kv.Scanner.
func (g *guardedScanner) Next() bool { return g.Scanner.Next() && g.holds() }

// Err implements kv.Scanner.
func (g *guardedScanner) Err() error { return cmp.Or(g.denied, g.Scanner.Err()) }

type guardedBackup struct {
	kv.Backup
	guard
}

// Next implements kv.Backup.
func (g *guardedBackup) Next() bool {
	g.Entry().Item.Value = nil // it no longer counts for the budget
	return g.Backup.Next() && g.holds()
}

// Err implements kv.Backup.
func (g *guardedBackup) Err() error { return cmp.Or(g.denied, g.Backup.Err()) }

type guardedListing struct {
	guardedScanner
	listing kv.Listing
}

// Newest implements kv.Listing.
func (g *guardedListing) Newest() kv.Revision { return g.listing.Newest() }

// Count implements kv.Listing.
func (g *guardedListing) Count(ctx context.Context) (uint64, error) {
	n, err := g.listing.Count(ctx)
	if err == nil && !g.holds() {
		return 0, g.denied
	}
	return n, err
}
