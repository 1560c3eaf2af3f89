package node

import (
	"context"
	"crypto/rand"
	"fmt"
	"time"

	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/internal/storage/manifest"
	"github.com/settkv/sett/kv"
)

// setupBackup is a backup that may have the setup of its cluster. Setup returns the newest one that was read so far, or nil.
type setupBackup interface {
	Setup() *manifest.Setup
}

// restoreWithSetup restores b into the new cluster of one that this node is.
func (n *Node) restoreWithSetup(ctx context.Context, b kv.BackupFiles) (res kv.Restored, err error) {
	setup := func() *manifest.Setup { return nil }
	if b, ok := b.(setupBackup); ok {
		setup = b.Setup
	}
	// The limits come first: the data may need the settings, and a quota is cheap to set on an empty directory.
	first := setup()
	if err := n.restoreLimits(ctx, first); err != nil {
		return res, err
	}
	if res, err = n.replica.Load().Own().Restore(ctx, b, &kv.Trace{}); err != nil || setup() == nil {
		return res, err
	}
	if setup() != first {
		if err := n.restoreLimits(ctx, setup()); err != nil {
			return res, err
		}
	}
	for _, c := range accessChanges(setup()) {
		if _, err := n.replica.Load().Own().ChangeAccess(ctx, c, kv.Idempotency{}, &kv.Trace{}); err != nil {
			return res, fmt.Errorf("restore the tokens and policies: %w", err)
		}
	}
	return res, nil
}

// restoreLimits gives the cluster the settings and the quotas of s, which may be nil.
func (n *Node) restoreLimits(ctx context.Context, s *manifest.Setup) error {
	if s == nil {
		return nil
	}
	for n.fsm.Info().Settings.MaxRevisionKeys == 0 { // the last step of forming a cluster sets it
		if !sleep.For(ctx, 10*time.Millisecond) {
			return ctx.Err()
		}
	}
	own, to := n.replica.Load().Own(), &s.Settings
	c := kv.SettingsChange{
		HistoryRetention: &to.HistoryRetention, HistoryRetentionBytes: &to.HistoryRetentionBytes, UndoWindow: &to.UndoWindow,
		MaxKeyBytes: &to.MaxKeyBytes, MaxValueBytes: &to.MaxValueBytes, MaxRequestBytes: &to.MaxRequestBytes,
	}
	if to.MaxRevisionKeys != 0 { // an upgraded cluster may lack these two
		c.MaxRevisionKeys = &to.MaxRevisionKeys
	}
	if to.UndoWindowBytes != 0 {
		c.UndoWindowBytes = &to.UndoWindowBytes
	}
	if _, err := own.SetSettings(ctx, c, &kv.Trace{}); err != nil {
		return fmt.Errorf("restore the settings: %w", err)
	}
	quotas := map[string]kv.Quota{}
	for _, q := range n.fsm.Quotas() {
		quotas[q.Directory] = kv.Quota{}
	}
	for _, q := range s.Quotas {
		quotas[string(q.Directory)] = q.Quota
	}
	for directory, q := range quotas {
		if err := own.SetQuota(ctx, kv.DirectoryQuota{Directory: directory, Quota: q}, &kv.Trace{}); err != nil {
			return fmt.Errorf("restore the quota of %q: %w", directory, err)
		}
	}
	return nil
}

// accessChanges returns the changes that give a new cluster the tokens and policies of s.
func accessChanges(s *manifest.Setup) (changes []kv.AccessChange) {
	// A token can lose its last policy, but can't be made without one.
	stopgap, rest := rand.Text(), []kv.AccessChange{}
	changes = append(changes, kv.AccessChange{SetPolicy: &kv.Policy{Name: stopgap}})
	for _, p := range s.Policies {
		rest = append(rest, kv.AccessChange{SetPolicy: &p})
	}
	for _, t := range s.Tokens {
		if t.Password != "" { // no backup has its hash
			t.Hash = kv.HashToken(rand.Text())
		}
		if t.Policy == "" {
			changes = append(changes, kv.AccessChange{SetToken: new(t.WithPolicies(stopgap))})
		} else {
			rest = append(rest, kv.AccessChange{SetToken: &t})
		}
	}
	changes = append(changes, kv.AccessChange{Edit: &kv.AccessEdit{Kind: kv.EditDeletePolicy, Policy: stopgap}})
	return append(append(changes, rest...), kv.AccessChange{Enable: s.Closed})
}
