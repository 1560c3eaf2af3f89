package gossip

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
)

// The gossip metadata of a node is a version byte and then fields of tag, length and value,
// in ascending order of tags. Readers skip unknown tags, so that later versions can add
// fields. They refuse a node with another version byte.
const (
	metaVersion  = 1
	maxMetaBytes = 512 // memberlist's limit

	tagName      = 1
	tagCluster   = 2
	tagRaftAddr  = 3
	tagHTTPAddr  = 4
	tagVersion   = 5
	tagFlags     = 6
	tagExpect    = 7
	tagEtcdURL   = 8
	tagToken     = 9
	tagOrigin    = 10
	tagSecure    = 16 // has no value
	flagNonvoter = 1 << 0
	flagPromised = 1 << 1 // holds a formation promise
	flagRemoved  = 1 << 2 // the next bit and the highest one are taken: 0.3.0 sets them
	flagWaits    = 1 << 4 // has neither join nor bootstrap-expect: joins only if an administrator adds it
	flagTokens   = 1 << 5 // has applied that requests need a token
	flagTakeover = 1 << 6 // continues a cluster of etcd, and has not seen the end of that
)

// Meta is the metadata that a node publishes in gossip. The node's server id is not part
// of it, because it is the memberlist name.
type Meta struct {
	Name      string
	ClusterID string // "" before formation or adoption
	RaftAddr  string
	HTTPAddr  string
	EtcdURL   string
	Version   string
	Expect    int    // bootstrap-expect
	Token     string // hash of the token of a founder that has no cluster yet
	Origin    string // the encoded origin of a node that takes over from etcd

	Nonvoter, Promised, Removed, Waits, Tokens, Takeover, Secure bool
}

// texts returns the fields of m that are strings, by tag.
func (m *Meta) texts() map[byte]*string {
	return map[byte]*string{
		tagName: &m.Name, tagCluster: &m.ClusterID, tagRaftAddr: &m.RaftAddr, tagHTTPAddr: &m.HTTPAddr,
		tagVersion: &m.Version, tagEtcdURL: &m.EtcdURL, tagToken: &m.Token, tagOrigin: &m.Origin,
	}
}

// flags returns the fields of m that travel in tagFlags, by bit.
func (m *Meta) flags() map[byte]*bool {
	return map[byte]*bool{
		flagNonvoter: &m.Nonvoter, flagPromised: &m.Promised, flagRemoved: &m.Removed,
		flagWaits: &m.Waits, flagTokens: &m.Tokens, flagTakeover: &m.Takeover,
	}
}

// encode returns the encoded metadata, or an error if it does not fit maxMetaBytes. It leaves out empty fields.
// It also leaves out an Origin that does not fit; the node then looks like one of a version without that field.
func (m Meta) encode() ([]byte, error) {
	var flags byte
	for bit, on := range m.flags() {
		if *on {
			flags |= bit
		}
	}
	b, texts := []byte{metaVersion}, m.texts()
	for tag := range byte(math.MaxUint8) {
		switch text := texts[tag]; {
		case text != nil && *text != "":
			b = append(binary.AppendUvarint(append(b, tag), uint64(len(*text))), *text...)
		case tag == tagFlags && flags != 0:
			b = append(b, tag, 1, flags)
		case tag == tagExpect && m.Expect > 0:
			b = append(b, tag, 1, byte(m.Expect))
		case tag == tagSecure && m.Secure:
			b = append(b, tag, 0)
		}
	}
	if len(b) > maxMetaBytes && m.Origin != "" {
		m.Origin = ""
		return m.encode()
	}
	if len(b) > maxMetaBytes {
		return nil, fmt.Errorf("the node's id, addresses and version take %d bytes of gossip metadata; at most %d fit: shorten the id or the addresses", len(b), maxMetaBytes)
	}
	return b, nil
}

func decodeMeta(b []byte) (Meta, error) {
	var m Meta
	if len(b) == 0 {
		return m, errors.New("no metadata")
	}
	if len(b) > maxMetaBytes {
		return m, errors.New("too much metadata")
	}
	if b[0] != metaVersion {
		return m, fmt.Errorf("metadata version %d is not known", b[0])
	}
	b, texts := b[1:], m.texts()
	for last := byte(0); len(b) > 0; {
		tag := b[0]
		if tag <= last {
			return m, errors.New("metadata fields out of order")
		}
		last = tag
		n, w := binary.Uvarint(b[1:])
		if w <= 0 || n > uint64(len(b)-1-w) {
			return m, errors.New("metadata is truncated")
		}
		v := b[1+w : 1+w+int(n)]
		b = b[1+w+int(n):]
		switch {
		case texts[tag] != nil:
			*texts[tag] = string(v)
		case (tag == tagFlags || tag == tagExpect) && len(v) != 1:
			return m, errors.New("metadata field has a wrong size")
		case tag == tagExpect:
			m.Expect = int(v[0])
		case tag == tagSecure:
			m.Secure = true
		case tag == tagFlags:
			for bit, on := range m.flags() {
				*on = v[0]&bit != 0
			}
		}
	}
	if m.Name == "" {
		return m, errors.New("metadata without a name")
	}
	return m, nil
}
