package gate

import (
	"context"

	"github.com/settkv/sett/kv"
)

// BackupNow saves a full backup at the backup target. ctx bounds the wait for a leader. The backup may take as long as
// the client waits.
func (s Session) BackupNow(ctx context.Context) (kv.SavedBackup, error) {
	c := s.c
	return run(s.write, "", nil, func() (kv.SavedBackup, error) {
		begin, _ := c.bound(ctx).Deadline()
		saved, err := c.ops.BackupNow(c.attach(c.ctx), begin, &c.Trace)
		c.Revision = saved.Revision
		return saved, err
	})
}

// withoutCauses hides the errors of the backup target, which name its address and its files.
func withoutCauses(b kv.BackupState) kv.BackupState {
	const details = "; the permission debug shows why"
	if b.Warning != "" {
		b.Warning = "the backup target needs attention" + details
	}
	if b.Notice != "" {
		b.Notice = "the backup target needed a new chain" + details
	}
	return b
}
