package node

import (
	"cmp"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/etcdfile"
)

// disk implements replica.Disk for both databases. With badger.path they may be on two disks.
type disk struct{ n *Node }

func (d disk) Full() bool  { return d.n.logs.Full() || d.n.store.Engine().Full() }
func (d disk) Room() int64 { return d.n.store.Engine().Room() }

// scratch returns the place for temporary copies of the data. They must leave the space that the data store keeps for itself.
func (d disk) scratch() etcdfile.Disk {
	return etcdfile.Disk{Dir: d.n.dir.path(stateName), Available: func() int64 {
		if d.Full() {
			return 0
		}
		return d.n.store.Engine().Available()
	}}
}

// freeBytes returns the free space of the disk that has less.
func (d disk) freeBytes() uint64 {
	free := d.n.logs.FreeBytes()
	if data, err := dbdir.FreeBytes(d.n.dir.path(stateName)); err == nil {
		free = min(free, data)
	}
	return free
}

func (d disk) Status() kv.DiskStatus {
	lsm, vlog := d.n.store.Engine().Sizes()
	info := d.n.fsm.Info()
	s := kv.DiskStatus{
		DataBytes: lsm + vlog, WALBytes: vlog, LogBytes: d.n.logs.DiskBytes(), LiveBytes: info.LiveBytes, HistoryBytes: info.HistoryBytes,
		FreeBytes: d.freeBytes(), Full: d.Full(), UndoBytes: info.UndoBytes, ReplacedBytes: info.ReplacedBytes,
	}
	var all uint64
	for _, dir := range d.n.dir.places() {
		size, err := files.DirBytes(dir)
		if err != nil {
			d.n.log.Warn("measure the data folder", "error", err)
		}
		all += size
	}
	s.OtherBytes = all - min(all, s.DataBytes+s.LogBytes) // the parts change while they are measured
	return s
}

func (d disk) Stats() kv.StorageStats {
	data, log := d.n.store.Engine().Stats(), d.n.logs.Stats()
	return kv.StorageStats{
		DatabaseStats: kv.DatabaseStats{
			LSMBytes: data.LSMBytes, ValueLogBytes: data.ValueLogBytes, PendingWrites: data.PendingWrites,
			Reads: data.Reads, Writes: data.Commits, ValueLogsCollected: data.GCRuns,
		},
		Log: kv.DatabaseStats{
			LSMBytes: log.LSMBytes, ValueLogBytes: log.ValueLogBytes, PendingWrites: log.PendingWrites,
			Reads: log.Reads, Writes: log.Writes, ValueLogsCollected: log.CollectedFiles,
		},
	}
}

// peerStatus returns the status that this node reports to other nodes. cluster adds the version.
func (n *Node) peerStatus() cluster.Status {
	s := cluster.Status{
		AppliedIndex: n.fsm.Info().Applied, Role: n.consensus.Role(),
		Level: highestLevel(&n.cfg), LevelHeld: highestLevel(&n.cfg) < fsm.Level,
		MaxRevisionKeys: cmp.Or(n.cfg.MaxRevisionKeys, kv.MaxRevisionKeysFloor),
		DiskFull:        disk{n}.Full(), Room: disk{n}.Room(), Digests: n.fsm.Digests(), Copy: n.fsm.IsCopy(),
	}
	if n.takeoverDetail() != "" {
		s.Etcd = n.opts.Takeover.report()
	}
	s.RevisionIndex, s.Revision = n.fsm.IndexAndRevision()
	s.LogWrites, s.LogWriteTime = n.consensus.LogWrites()
	if received, size := n.store.Installing(); size > 0 {
		s.Install = &kv.Install{ReceivedBytes: received, TotalBytes: size}
	}
	return s
}
