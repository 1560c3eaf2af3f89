package etcd

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"slices"

	"github.com/settkv/sett/snapshot/etcdfile"
)

// ErrInUse is the error for the database of a running etcd.
var ErrInUse = errors.New("a running etcd uses the file; stop it, or use etcdctl snapshot save or --from-etcd")

// Description says how far a member of etcd has come, and which members it knows.
type Description struct {
	// ConsistentIndex and Term are those of the last entry of the Raft log that the file contains. They are 0 if it names none.
	ConsistentIndex, Term uint64
	Members               []Member
	State
}

// Member is a member of etcd. Name is empty until the member has started.
type Member struct {
	ID       uint64   `json:"id"`
	Name     string   `json:"name"`
	PeerURLs []string `json:"peerURLs"`
	Learner  bool     `json:"isLearner"`
}

// Describe describes a file that Open accepts. It checks the file's structure as Open does, but reads no keys and writes nothing.
func Describe(ctx context.Context, path string) (d Description, err error) {
	f := &file{path: path}
	defer f.close()
	err = f.guard(func() error {
		if err := f.open(ctx); err != nil {
			return err
		}
		d = Description{ConsistentIndex: f.number(etcdfile.ConsistentIndex), Term: f.number(etcdfile.Term)}
		d.State, err = f.readState()
		if err != nil {
			return err
		}
		var raft struct{ Voters []uint64 }
		if v := f.tx.Bucket([]byte(etcdfile.MetaBucket)).Get([]byte(etcdfile.ConfState)); v != nil && (len(v) > maxMessageBytes || json.Unmarshal(v, &raft) != nil) {
			return corrupt("the list of voters can't be decoded")
		}
		return f.each(etcdfile.MembersBucket, func(_, v []byte) error {
			var m Member
			if len(v) > maxMessageBytes || json.Unmarshal(v, &m) != nil || m.ID == 0 {
				return corrupt("a member can't be decoded")
			}
			m.Learner = m.Learner && !slices.Contains(raft.Voters, m.ID) // etcd 3.5.1 to 3.5.19 leave the mark after a promotion
			d.Members = append(d.Members, m)
			return nil
		})
	})
	return d, err
}

// number returns the number at the start of an entry of the bucket "meta", or 0.
func (f *file) number(key string) uint64 {
	if v := f.tx.Bucket([]byte(etcdfile.MetaBucket)).Get([]byte(key)); len(v) >= 8 {
		return binary.BigEndian.Uint64(v)
	}
	return 0
}
