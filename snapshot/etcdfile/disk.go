package etcdfile

import "github.com/settkv/sett/kv"

// Disk is the place of a scratch file.
type Disk struct {
	// Dir is "" for TMPDIR.
	Dir string
	// Available returns how many more bytes may be written there.
	Available func() int64
}

func (d Disk) check(need int64) error {
	if have := d.Available(); have < need {
		return kv.Errorf(kv.CodeDiskFull, "a snapshot for etcd needs about %d MiB more on this node's disk, which can spare %d MiB; "+
			"free space, use another node, or use sett snapshot save, which needs none", need>>20+1, max(have, 0)>>20)
	}
	return nil
}
