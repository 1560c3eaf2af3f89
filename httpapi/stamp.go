package httpapi

import (
	"cmp"
	"encoding/binary"

	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/kv"
)

// A stamp ties a cursor to its cluster, because another cluster has other data at the same revision:
//
//	hash of the cluster's id (8 bytes) | check (8)
//
// It is the end of the cursor's bound, behind a zero byte. Any bound between the last result and the next one continues a
// listing correctly, so a node that knows no stamps accepts the cursor too. The check is a hash of the revision and the
// bytes before it, and tells a stamp from the end of a key.
const (
	stampClusterBytes = 8
	stampBytes        = stampClusterBytes + 8
)

// clusterID returns the id of this node's cluster, or "" if it has none or the Store does not tell it.
func (s *Server) clusterID() string {
	return s.gate.Store().ClusterID()
}

// stamped returns rest, a scan at rev whose first result is next, with a stamp in its bound. It returns rest unchanged if no
// stamped bound fits between the two results.
func stamped(cluster string, rev kv.Revision, rest kv.Scan, next kv.ScanEntry) kv.Scan {
	first := cmp.Or(next.CommonPrefix, next.Item.Key)
	stamp := func(bound string) (string, bool) {
		bound += "\x00" + clusterHash(cluster)
		bound += stampCheck(rev, bound)
		return bound, cluster != "" && len(bound) <= kv.MaxKeyBytesBound
	}
	if !rest.Reverse {
		if start, ok := stamp(rest.Range.Start); ok && start <= first {
			rest.Range.Start = start
		}
		return rest
	}
	if next.CommonPrefix != "" {
		first = kv.PrefixEnd(first)
	}
	if end, ok := stamp(first); ok && first != "" && end <= rest.Range.End {
		rest.Range.End = end
	}
	return rest
}

// stampOf returns the hash of the cluster's id from the bound of rest, a scan at rev. It returns "" if the bound has no
// stamp.
func stampOf(rev kv.Revision, rest kv.Scan) string {
	bound := boundOf(rest)
	at := len(bound) - stampBytes
	end := at + stampClusterBytes
	if at < 0 || bound[end:] != stampCheck(rev, bound[:end]) {
		return ""
	}
	return bound[at:end]
}

func clusterHash(cluster string) string {
	sum := gate.Digest([]byte("cluster"), []byte(cluster))
	return string(sum[:stampClusterBytes])
}

func stampCheck(rev kv.Revision, before string) string {
	sum := gate.Digest([]byte("stamp"), binary.BigEndian.AppendUint64(nil, uint64(rev)), []byte(before))
	return string(sum[:stampBytes-stampClusterBytes])
}
