package listener

import (
	"encoding/binary"
	"errors"
)

// UploadWindowBytes is the stream window with which the HTTP/2 server of the HTTP API is configured. Clients are told
// only StreamWindowBytes, so that waiting requests hold little memory. Once a handler reads a long body, its stream
// gets the full window, because a distant client can send only one window per round trip.
const UploadWindowBytes = 1 << 20

const (
	wideningBytes = UploadWindowBytes - StreamWindowBytes
	// wideningShare is the inverse of the share of Pool.Ledgers up to which windows are widened.
	wideningShare = 4

	// shortBodyBytes is the longest body that counts as a part of its stream.
	shortBodyBytes = 1 << 10

	settingWindow = 4
)

var errBeyondWindow = errors.New("a stream has exceeded its flow-control window")

// windows follows the windows of the streams that have long bodies. The ledger's lock guards it.
type windows struct {
	of       map[uint32]window
	wide     int    // streams
	due      []byte // frames that widen windows, and are still to be sent
	exceeded bool
	unread   int64 // the sum of all windows
}

type window struct {
	received, returned int64 // bytes of the body, and the sum of the server's updates
	wide               bool
}

// unread returns the bytes that the server buffers. The rest of a widened window counts elsewhere.
func (w window) unread() int64 { return min(max(0, w.received-w.returned), StreamWindowBytes) }

func (ws *windows) set(stream uint32, w window) {
	ws.unread += w.unread() - ws.of[stream].unread()
	ws.of[stream] = w
}

// receive counts a piece of a body.
func (ws *windows) receive(p *framePiece) {
	w, known := ws.of[p.stream]
	if !known && p.flags&flagEndStream != 0 && p.size <= shortBodyBytes {
		return // the whole body is in one frame
	}
	if ws.of == nil {
		ws.of = map[uint32]window{}
	}
	w.received += int64(len(p.data))
	ws.set(p.stream, w)
	// The server guards a wide window itself. A client may use an update before it is counted here, hence the margin.
	ws.exceeded = ws.exceeded || !w.wide && w.received > w.returned+2*StreamWindowBytes
}

// update counts a piece of the server's WINDOW_UPDATE. With mayWiden it widens the window of a long body.
func (ws *windows) update(p *framePiece, mayWiden bool) {
	w, known := ws.of[p.stream]
	if !known {
		return
	}
	var increment [4]byte // the frame may be written in pieces
	copy(increment[min(p.at, len(increment)):], p.data)
	w.returned += int64(binary.BigEndian.Uint32(increment[:]))
	if mayWiden && !w.wide && w.received >= StreamWindowBytes/2 {
		w.wide = true
		ws.wide++
		ws.due = binary.BigEndian.AppendUint32(append(ws.due, 0, 0, 4, frameWindow, 0), p.stream)
		ws.due = binary.BigEndian.AppendUint32(ws.due, wideningBytes)
	}
	ws.set(p.stream, w)
}

func (ws *windows) close(stream uint32) {
	if ws.of[stream].wide {
		ws.wide--
	}
	ws.unread -= ws.of[stream].unread()
	delete(ws.of, stream)
}
