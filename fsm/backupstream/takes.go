package backupstream

import (
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/jobkey"
)

// A take creates a claim, and then raises the version of its job. An entry for the job would repeat its value, so a
// journal has none if the value is long. The entry of the claim has the job's new version instead of 1. A reader that
// ignores this gets all keys and values right, and the job with fewer attempts.

// TakenJob returns the key of the job if the entry of a claim also stands for a take of that job.
func TakenJob(e *kv.BackupEntry) (key string, ok bool) {
	key, ok = claimedJob(e)
	return key, ok && e.Item.Version > 1
}

// claimedJob returns the key of the job if e creates a claim.
func claimedJob(e *kv.BackupEntry) (key string, ok bool) {
	it := &e.Item
	if e.Deleted || it.ContentType != jobkey.ClaimType || it.CreateRevision != it.ModRevision {
		return "", false
	}
	queue, directory, id := jobkey.Split(it.Key)
	return queue + jobkey.Jobs + id, directory == jobkey.Held
}

// foldTake lets the current entry stand for the change of a job too, if it is the claim of a take.
func (j *journal) foldTake() error {
	key, ok := claimedJob(&j.entry)
	if !ok {
		return nil
	}
	im := *j.walk.Image
	im.Rev = j.entry.Item.ModRevision
	job, err := im.Record(key)
	if job == nil || job.Mod != im.Rev || !job.InPieces() {
		return err
	}
	im.Rev--
	before, err := im.Record(key)
	if err == nil && job.IsTake(key, before) {
		j.entry.Item.Version, j.folded = job.Version, mvcc.KeyChange{Rev: job.Mod, Key: key}
	}
	return err
}
