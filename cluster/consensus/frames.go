package consensus

import (
	"bufio"
	"encoding/binary"
	"io"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/settkv/sett/internal/codec"
)

// A pipe begins with framesOffer. If the follower responds with framesAccepted, both sides go on in frames:
//
//	length of the rest[4] · kind[1] · fields
//
// In raft's own protocol, the offer is an AppendEntries message without fields, and framesAccepted a response without
// an error.
const (
	framesOffer    = "\x00\x80"
	framesAccepted = "\xa0\xc0"

	lengthBytes = 4
	// minEntryBytes is the size of the fields of an empty entry.
	minEntryBytes = 6
	// maxFrameEntries bounds the entries of a frame: stored ones, and those that the leader is about to write.
	maxFrameEntries = 4 * maxAppendEntries
)

// The kinds of frames. The numbers are part of the protocol.
const (
	frameAppend   byte = 1 // an AppendEntries message
	frameNotice   byte = 2 // the same, but it gets no response
	frameResponse byte = 3
)

// beginFrame begins a frame in the memory of buf.
func beginFrame(buf []byte, kind byte) codec.Encoder {
	return codec.Encoder{Buf: append(binary.BigEndian.AppendUint32(buf[:0], 0), kind)}
}

func endFrame(e codec.Encoder) []byte {
	binary.BigEndian.PutUint32(e.Buf, uint32(len(e.Buf)-lengthBytes))
	return e.Buf
}

// readLength reads the length of a frame.
func readLength(in *bufio.Reader) (int, error) {
	head, err := in.Peek(lengthBytes)
	if err != nil {
		return 0, err
	}
	n := binary.BigEndian.Uint32(head)
	if n > maxMessageBytes {
		return 0, errMessageTooBig
	}
	_, err = in.Discard(lengthBytes)
	return int(n), err
}

func encodeAppend(buf []byte, kind byte, a *raft.AppendEntriesRequest) []byte {
	size := 0
	for _, l := range a.Entries {
		size += len(l.Data) + minEntryBytes*binary.MaxVarintLen64
	}
	e := beginFrame(slices.Grow(buf[:0], size), kind)
	e.Bytes(a.ID)
	e.Uvarint(a.Term, a.PrevLogEntry, a.PrevLogTerm, a.LeaderCommitIndex, uint64(len(a.Entries)))
	for _, l := range a.Entries {
		var appended int64
		if !l.AppendedAt.IsZero() {
			appended = l.AppendedAt.UnixNano()
		}
		e.Uvarint(l.Index, l.Term)
		e.Byte(byte(l.Type))
		e.Varint(appended)
		e.Bytes(l.Data)
		e.Bytes(l.Extensions)
	}
	return endFrame(e)
}

// decodeAppend decodes a frame without its length. The entries share the memory of frame.
func decodeAppend(frame []byte) (kind byte, a *raft.AppendEntriesRequest, err error) {
	d := codec.Decoder{Buf: frame}
	kind = d.Byte()
	d.FailIf(kind != frameAppend && kind != frameNotice)
	leader := d.Bytes()
	a = &raft.AppendEntriesRequest{
		RPCHeader:         raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: leader, Addr: leader},
		Term:              d.Uvarint(),
		PrevLogEntry:      d.Uvarint(),
		PrevLogTerm:       d.Uvarint(),
		LeaderCommitIndex: d.Uvarint(),
	}
	entries := d.Count(minEntryBytes)
	if entries > maxFrameEntries {
		return 0, nil, errMessageTooBig
	}
	for range entries {
		l := &raft.Log{Index: d.Uvarint(), Term: d.Uvarint(), Type: raft.LogType(d.Byte())}
		if appended := d.Varint(); appended != 0 {
			l.AppendedAt = time.Unix(0, appended).UTC()
		}
		l.Data = nilIfEmpty(d.Bytes())
		l.Extensions = nilIfEmpty(d.Bytes())
		a.Entries = append(a.Entries, l)
	}
	return kind, a, d.End()
}

func nilIfEmpty(b []byte) []byte {
	if len(b) == 0 {
		return nil
	}
	return b
}

func encodeResponse(buf []byte, r raft.RPCResponse) []byte {
	var refusal string
	if r.Error != nil {
		refusal = r.Error.Error()
	}
	resp, ok := r.Response.(*raft.AppendEntriesResponse)
	if !ok {
		resp = new(raft.AppendEntriesResponse)
	}
	e := beginFrame(buf, frameResponse)
	e.Text(refusal)
	e.Uvarint(resp.Term, resp.LastLog)
	e.Bool(resp.Success)
	e.Bool(resp.NoRetryBackoff)
	return endFrame(e)
}

// readResponse reads a frame into resp. refusal is the follower's error, or "".
func readResponse(in *bufio.Reader, resp *raft.AppendEntriesResponse) (refusal string, err error) {
	n, err := readLength(in)
	if err != nil {
		return "", err
	}
	d := codec.Decoder{Buf: make([]byte, n)}
	if _, err := io.ReadFull(in, d.Buf); err != nil {
		return "", err
	}
	d.FailIf(d.Byte() != frameResponse)
	refusal = d.Text()
	*resp = raft.AppendEntriesResponse{
		Term: d.Uvarint(), LastLog: d.Uvarint(), Success: d.Bool(), NoRetryBackoff: d.Bool(),
	}
	return refusal, d.End()
}
