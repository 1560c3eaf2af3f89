package peer

import (
	"errors"
	"fmt"
	"io"

	"github.com/settkv/sett/internal/network"
)

// Every connection begins with a hello of the dialer and a response of the acceptor:
//
//	hello   magic[8] version[1] kind[1] cluster from to
//	response  magic[8] version[1] status[1] from
//
// A name is a byte with its length and that many bytes. The names protect what follows:
// with a reused address, Raft's messages of a higher term would take over a node of another
// cluster.
const (
	magic   = "SettPeer"
	version = 2

	// The first bytes of a side that uses TLS.
	tlsAlert     = 21
	tlsHandshake = 22
	tlsMajor     = 3

	// MaxNameBytes bounds the ids of servers and clusters.
	MaxNameBytes = 255
)

// Kind is the type of data that a connection carries. The numbers are part of the protocol.
type Kind byte

// The kinds of streams.
const (
	Raft Kind = iota + 1
	Requests
	Calls
	Gossip // only between nodes without a port for gossip
	kinds  // their number, plus one
)

// String returns the name of a kind for log messages.
func (k Kind) String() string {
	if k >= Raft && k < kinds {
		return [kinds]string{Raft: "raft", Requests: "requests", Calls: "calls", Gossip: "gossip"}[k]
	}
	return fmt.Sprintf("kind %d", byte(k))
}

// The statuses of a response. The numbers are part of the protocol.
const (
	statusOK             byte = 0
	statusForeignCluster byte = 1 // the acceptor belongs to another cluster, or to none
	statusWrongServer    byte = 2 // the dialer asked for another server
	statusVersion        byte = 3 // the acceptor has another version of the protocol
	statusFull           byte = 4 // too many connections of this kind are open
	// statusSilence is never sent. It means that the acceptor closes the connection without a response.
	statusSilence byte = 255
)

// anyNode reports whether connections of the kind may come from, or go to, a node that belongs to no cluster.
func (k Kind) anyNode() bool { return k == Calls || k == Gossip }

// hello is the dialer's first message.
type hello struct {
	Kind    Kind
	Cluster string // "" if the dialer belongs to none
	From    string // server id
	To      string // server id; "" for any
}

var (
	errNotSett = errors.New("the other side does not use Sett's protocol between nodes")
	errVersion = errors.New("the other side has another version of Sett's protocol; run the same version of sett on all nodes")
)

func appendName(b []byte, name string) []byte {
	return append(append(b, byte(len(name))), name...)
}

func (h hello) encode() ([]byte, error) {
	b := append([]byte(magic), version, byte(h.Kind))
	for _, name := range []string{h.Cluster, h.From, h.To} {
		if len(name) > MaxNameBytes {
			return nil, fmt.Errorf("the name %.20q… has %d bytes, at most %d are allowed", name, len(name), MaxNameBytes)
		}
		b = appendName(b, name)
	}
	return b, nil
}

// readPreamble reads magic, version and the byte after them. It reads exactly these bytes, and its memory use
// does not depend on the input.
func readPreamble(r io.Reader) (byte, error) {
	var b [len(magic) + 2]byte
	n, err := io.ReadFull(r, b[:])
	if network.AsksForSign(b[:n]) || network.AskedInsteadOfTLS(err) {
		return 0, errAsksForSign
	}
	if n >= 2 && (b[0] == tlsHandshake || b[0] == tlsAlert) && b[1] == tlsMajor {
		return 0, ErrEncrypted
	}
	if err != nil {
		return 0, err
	}
	if string(b[:len(magic)]) != magic {
		return 0, errNotSett
	}
	if b[len(magic)] != version {
		return 0, errVersion
	}
	return b[len(magic)+1], nil
}

func readName(r io.Reader) (string, error) {
	var b [1 + MaxNameBytes]byte
	if _, err := io.ReadFull(r, b[:1]); err != nil {
		return "", err
	}
	name := b[1 : 1+int(b[0])]
	_, err := io.ReadFull(r, name)
	return string(name), err
}

func readHello(r io.Reader) (h hello, err error) {
	kind, err := readPreamble(r)
	if err != nil {
		return hello{}, err
	}
	if h.Kind = Kind(kind); h.Kind == 0 || h.Kind >= kinds {
		return hello{}, errNotSett
	}
	for _, name := range []*string{&h.Cluster, &h.From, &h.To} {
		if *name, err = readName(r); err != nil {
			return hello{}, err
		}
	}
	return h, nil
}

func encodeResponse(status byte, from string) []byte {
	return appendName(append([]byte(magic), version, status), from)
}

func readResponse(r io.Reader) (status byte, from string, err error) {
	if status, err = readPreamble(r); err != nil {
		return 0, "", err
	}
	from, err = readName(r)
	return status, from, err
}
