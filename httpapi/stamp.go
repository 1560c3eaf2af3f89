package httpapi

import (
	"encoding/binary"

	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/kv"
)

// A stamp ties a cursor of 0.3.0 to its cluster, because another cluster has other data at the same revision:
//
//	hash of the cluster's id (8 bytes) | check (8)
//
// It is the end of the cursor's bound, behind a zero byte. The check is a hash of the revision and the bytes before it,
// and tells a stamp from the end of a key.
const (
	stampClusterBytes = 8
	stampBytes        = stampClusterBytes + 8
)

// clusterID returns the id of this node's cluster, or "" if it has none or the Store does not tell it.
func (s *Server) clusterID() string {
	return s.gate.Store().ClusterID()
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
