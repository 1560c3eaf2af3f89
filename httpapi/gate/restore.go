package gate

import (
	"cmp"
	"errors"
	"io"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/kv"
)

const (
	// restoreBytes is the memory that a restore takes while no entry is bigger than ordinaryEntryBytes.
	restoreBytes       = 16 << 20
	ordinaryEntryBytes = 2 << 20
	// entryCopies is how often a bigger entry is in memory: as read, in the command that is replicated, and in the next one.
	entryCopies = 3
)

// RestoreRequest is the upload of a backup.
type RestoreRequest struct {
	Body io.Reader
	// Exact keeps the backup's revisions.
	Exact bool
	// KeysOnly lets the data of a cluster that required tokens into one that requires none. Without it, the
	// refusal matches restore.ErrOpensData.
	KeysOnly bool
	// Force accepts the objections of the plan. Without it, their refusal matches restore.ErrObjections.
	Force bool
	// The first AccessBytes of Body are changes of tokens and policies, one a line, which ParseAccess parses. They take
	// effect together with the keys. restore.MaxAccessBytes bounds them.
	AccessBytes int
	ParseAccess func(line []byte) (kv.AccessChange, error)
}

// Restored is the result of a restore, with the warnings of its plan.
type Restored struct {
	kv.Restored
	Warnings []string
}

// Restore replaces all data by the content of a backup. It lasts as long as its client wants; the replica bounds each
// step. The call must be Metered.
func (s Session) Restore(q RestoreRequest) (res Restored, err error) {
	c := s.c
	err = s.write("", nil, func() error {
		res, err = c.restore(q)
		if err == nil || errors.As(err, new(*kv.Error)) {
			c.Revision = res.Revision
			return err
		}
		e := kv.NotApplied(kv.CodeInvalidArgument, "the backup could not be read: it ended early or is corrupt; check the file with sett snapshot verify")
		e.Err = err
		return cmp.Or(c.g.Stopping(), error(e))
	})
	return res, err
}

func (c *Call) restore(q RestoreRequest) (res Restored, err error) {
	if q.AccessBytes > 0 { // this saves the upload; the replica checks again
		if err := c.ops.May(c.bound(c.ctx), kv.PermissionAuth); err != nil {
			return res, err
		}
	}
	if err := c.Grow(restoreBytes + int64(q.AccessBytes)); err != nil {
		return res, err
	}
	c.stream(&c.in)
	job := restoreJob{c: c}
	job.access, err = c.readAccess(q)
	if err != nil {
		return res, err
	}
	plain, err := backup.UnwrapSummary(upload{q.Body, c}, &job.manifests)
	if err != nil {
		return res, err
	}
	defer plain.Close()
	meter := &entryMeter{r: plain, c: c}
	if meter.BackupFiles, err = backup.NewReader(meter); err != nil {
		return res, err
	}
	job.files.BackupFiles = meter
	return job.run(q)
}

// upload reads a file until the gate drains.
type upload struct {
	r io.Reader
	c *Call
}

func (u upload) Read(p []byte) (int, error) {
	if err := u.c.g.Stopping(); err != nil {
		return 0, err
	}
	return u.r.Read(p)
}

// entryMeter admits the big entries of a backup while their bytes arrive. It is below the backup's reader to see the bytes, and
// above it to see where each entry begins. That reader keeps its biggest buffer, so the memory stays admitted.
type entryMeter struct {
	kv.BackupFiles
	r       io.Reader
	c       *Call
	entry   int64 // bytes that were read for the current entry
	biggest int64
}

func (m *entryMeter) Read(p []byte) (int, error) {
	if size := m.entry + int64(len(p)); size > max(ordinaryEntryBytes, m.biggest) {
		if err := m.c.Hold.Resize(entryCopies * size); err != nil {
			return 0, err
		}
		m.biggest = size
	}
	n, err := m.r.Read(p)
	m.entry += int64(n)
	return n, err
}

func (m *entryMeter) Next() bool {
	m.entry = 0
	return m.BackupFiles.Next()
}
