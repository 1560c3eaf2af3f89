package peer

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"time"

	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
)

// A stream of requests consists of frames in both directions, each one of
//
//	uvarint length of the rest
//	request: uvarint number · uvarint budget in ms · body
//	response:  uvarint number · kind · result with timing, or error
//
// Responses come in any order.
const (
	// maxSmallBytes is the size of the biggest small request. Bigger ones use a stream of their own.
	maxSmallBytes = 64 << 10
	// maxFrameBytes bounds every frame.
	maxFrameBytes = 96 << 20

	bufferBytes = 64 << 10
	// maxBudget bounds the time that a request may give the leader.
	maxBudget = time.Hour
)

var (
	errFrame       = errors.New("malformed frame")
	errFrameLength = errors.New("a frame exceeds the size limit")
)

// The kinds of responses.
const (
	kindResult byte = iota + 1
	kindError
)

// Answer is another node's response to a request.
type Answer struct {
	Result []byte
	// Work says how long that node took for each step.
	Work request.Trace
	// Sent, if a Handler sets it, is called once the response or the error has left memory: it was written, or never will be.
	Sent func()
}

// appendFrame appends the start of a frame, whose content is what body appends and then tailBytes more.
func appendFrame(b []byte, tailBytes int, body func([]byte) []byte) []byte {
	const lengthBytes = 4 // bytes of a uvarint below 256 MiB
	start := len(b)
	b = body(append(b, make([]byte, lengthBytes)...))
	n := uint32(len(b) - start - lengthBytes + tailBytes)
	// The length is a uvarint of fixed size: each byte but the last has the continuation bit set.
	b[start], b[start+1], b[start+2], b[start+3] = byte(n)|0x80, byte(n>>7)|0x80, byte(n>>14)|0x80, byte(n>>21)
	return b
}

func appendRequest(b []byte, id uint64, budget time.Duration, body []byte) []byte {
	return appendFrame(b, 0, func(b []byte) []byte {
		b = binary.AppendUvarint(b, id)
		b = binary.AppendUvarint(b, uint64(max(1, budget.Milliseconds())))
		return append(b, body...)
	})
}

func parseRequest(b []byte) (id uint64, budget time.Duration, body []byte, err error) {
	d := codec.Decoder{Buf: b}
	id, ms := d.Uvarint(), d.Uvarint()
	if d.Err != nil || ms > uint64(maxBudget/time.Millisecond) {
		return 0, 0, nil, errFrame
	}
	return id, time.Duration(ms) * time.Millisecond, d.Buf, nil
}

// appendResponse appends a response up to its result, which must follow.
func appendResponse(b []byte, id uint64, a Answer) []byte {
	return appendFrame(b, len(a.Result), func(b []byte) []byte {
		b = append(binary.AppendUvarint(b, id), kindResult)
		for _, d := range []time.Duration{a.Work.Queue, a.Work.Replicate, a.Work.Apply} {
			b = binary.AppendUvarint(b, uint64(max(0, d)))
		}
		return b
	})
}

func appendRejection(b []byte, id uint64, err error) []byte {
	return appendFrame(b, 0, func(b []byte) []byte {
		b = append(binary.AppendUvarint(b, id), kindError)
		return append(b, EncodeError(err)...)
	})
}

// parseResponse parses the frame of a response. rejection is the leader's error. err says that the frame is
// malformed.
func parseResponse(b []byte) (id uint64, a Answer, rejection *kv.Error, err error) {
	d := codec.Decoder{Buf: b}
	id = d.Uvarint()
	switch d.Byte() {
	case kindError:
		if rejection, ok := DecodeError(d.Buf); ok {
			return id, Answer{}, rejection, nil
		}
	case kindResult:
		for _, took := range []*time.Duration{&a.Work.Queue, &a.Work.Replicate, &a.Work.Apply} {
			*took = time.Duration(min(d.Uvarint(), uint64(maxBudget)))
		}
		if d.Err == nil {
			a.Result = d.Buf
			return id, a, nil, nil
		}
	}
	return 0, Answer{}, nil, errFrame
}

func readLength(r *bufio.Reader) (uint64, error) {
	n, err := binary.ReadUvarint(r)
	if err == nil && n > maxFrameBytes {
		err = errFrameLength
	}
	return n, err
}

// readBody reads the content of a frame into newly allocated memory.
func readBody(r *bufio.Reader, n uint64) ([]byte, error) {
	b := make([]byte, n)
	_, err := io.ReadFull(r, b)
	return b, err
}

// EncodeError encodes an error for another node, without the wrapped error.
func EncodeError(err error) []byte {
	b, _ := json.Marshal(kv.AsError(err)) // can't fail, because a kv.Error has only plain fields
	return b
}

// DecodeError decodes the result of EncodeError. ok is false if b is something else.
func DecodeError(b []byte) (e *kv.Error, ok bool) {
	e = &kv.Error{}
	return e, json.Unmarshal(b, e) == nil && e.Code != ""
}
