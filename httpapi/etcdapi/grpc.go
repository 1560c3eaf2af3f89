package etcdapi

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	protocodec "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/httpapi/listener"
	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/kv"
)

const (
	// pieceBytes is the unit in which messages are admitted and their progress is checked. A client may stall
	// for pieceTimeout within each piece.
	pieceBytes   = gate.TurnBytes
	pieceTimeout = 8 * listener.DefaultProgressTimeout
	// renewalRun and eventRun are the numbers of messages in a run of sendSmall.
	renewalRun = 32
	eventRun   = 128
	// queuedBytes is the memory of a message in gRPC's queue, without its content.
	queuedBytes = 256
	// streamWorkers is the number of goroutines that keep their grown stacks between calls.
	streamWorkers = 128
	// readBufferBytes is small, because an idle connection keeps its buffer. Longer frames bypass it.
	readBufferBytes = 4 << 10
	metadataBytes   = 16 << 10
)

func (s *Server) newGRPC() *grpc.Server {
	return grpc.NewServer(
		grpc.ForceServerCodecV2(codec{encoding.GetCodecV2(protocodec.Name)}),
		grpc.WaitForHandlers(true), grpc.NumStreamWorkers(streamWorkers),
		grpc.ConnectionTimeout(listener.DefaultHeaderTimeout), grpc.MaxHeaderListSize(metadataBytes), grpc.HeaderTableSize(listener.HeaderTableBytes),
		grpc.MaxConcurrentStreams(uint32(s.maxStreams())), grpc.ReadBufferSize(readBufferBytes),
		grpc.StaticStreamWindowSize(listener.StreamWindowBytes), grpc.StaticConnWindowSize(listener.WindowBytes),
		grpc.KeepaliveParams(s.cfg.Options.pings()), grpc.KeepaliveEnforcementPolicy(s.cfg.Options.pingPolicy()),
	)
}

// codec is gRPC's codec for protocol buffers. It passes messages that are encoded already.
type codec struct{ encoding.CodecV2 }

func (c codec) Marshal(v any) (mem.BufferSlice, error) {
	if data, ok := v.(mem.BufferSlice); ok {
		return data, nil
	}
	return c.CodecV2.Marshal(v)
}

// messageReader is the part of gRPC's transport stream below RecvMsg. RecvMsg itself buffers a whole message before anything
// can admit it. gRPC doesn't promise these methods; every test of this package fails without them.
type messageReader interface {
	ReadMessageHeader(header []byte) error
	Read(n int) (mem.BufferSlice, error)
}

// grpcStream bounds the memory and the time of the messages of a gRPC stream. It closes the connection of a client that stalls
// within a message, because gRPC has no other way to free the message.
type grpcStream struct {
	grpc.ServerStream
	s  *Server
	x  *exchange
	in messageReader

	request  *gate.Transfer // while nothing is reserved for the message
	response *gate.Transfer // nil until a message may have to wait for the client

	begun pieceEncoder // the first fields of the next response, if its handler has encoded them

	sent, sentBytes int        // small messages of the current run, and their memory
	runWritten      signalPool // see sendSmall
}

// newTransfer completes cfg. A watch may stall for as long as nobody needs its memory.
func (g *grpcStream) newTransfer(cfg gate.TransferConfig) *gate.Transfer {
	cfg.Evict = func() { go g.x.conn.drop() } // TLS may wait for the client to take its last alert
	if cfg.Watch {
		cfg.Holds = g.x.holdsMemory
	} else {
		cfg.Limit = pieceTimeout
	}
	return g.s.gate.NewTransfer(cfg)
}

func (s *Server) serveGRPC(m *method, st grpc.ServerStream) error {
	ctx := st.Context()
	p, _ := peer.FromContext(ctx)
	local, known := p.LocalAddr.(connAddr)
	in, readable := grpc.ServerTransportStreamFromContext(ctx).(messageReader)
	if !known || !readable {
		return status.Error(codes.Internal, "sett: this build has an unsupported version of grpc-go")
	}
	header := func(name string) []string { return metadata.ValueFromIncomingContext(ctx, name) }
	x := s.newExchange(m, local.conn, header, header)
	g := &grpcStream{ServerStream: st, s: s, x: x, in: in}
	g.request = g.newTransfer(gate.TransferConfig{Link: x.conn.Requests(), Holds: func() bool { return false }})
	x.ServerStream, x.request.Method = g, "gRPC"
	if phase := s.cfg.Store.StandbyPhase(); phase != kv.StandbyNone {
		_ = st.SetHeader(metadata.Pairs(gate.HeaderStandby, string(phase))) // it fails if the client is gone
	}
	if m.follows() {
		s.followers.Add(1)
		defer s.followers.Add(-1)
	}
	defer s.dismiss(x.conn)
	return s.serveCall(ctx, x)
}

// hiddenDeadline ends with its context, but shows no deadline, so that the gate applies its own timeout to each operation.
// A patient client then learns that a node is cut off, and tries another.
type hiddenDeadline struct{ context.Context }

func (hiddenDeadline) Deadline() (deadline time.Time, ok bool) { return deadline, false }

// RecvMsg implements grpc.ServerStream.
func (g *grpcStream) RecvMsg(m any) error {
	defer g.request.Done()
	if !g.x.method.duplex { // otherwise the client may pause between messages
		g.request.Wait()
	}
	var header [5]byte
	if err := g.in.ReadMessageHeader(header[:]); errors.Is(err, io.EOF) && g.x.method.duplex {
		return io.EOF
	} else if err != nil {
		return errIncomplete(g.Context())
	}
	size, err := g.s.messageSize(g.x.method, header)
	if err != nil {
		return err
	}
	data, err := g.readMessage(size)
	if err != nil {
		data.Free()
		return err
	}
	whole := data.MaterializeToBuffer(poolFor(size))
	defer whole.Free()
	data.Free()
	return g.x.decodeProto(whole.ReadOnlyData(), m)
}

// messageSize checks the header of a request message of m, which says whether it is compressed, and its length.
func (s *Server) messageSize(m *method, header [5]byte) (int64, error) {
	size := int64(binary.BigEndian.Uint32(header[1:]))
	if header[0] != 0 {
		return 0, status.Error(codes.Unimplemented, "sett: compressed requests are not supported")
	} else if size > int64(s.requestLimit(m)) {
		return 0, rpctypes.ErrGRPCRequestTooLarge
	}
	return size, nil
}

// decodeProto decodes a request into the message m, once its memory is admitted.
func (x *exchange) decodeProto(data []byte, m any) error {
	message, _ := m.(proto.Message)
	var s shape
	if err := s.addProto(data, message.ProtoReflect().Descriptor(), 1); err != nil {
		return err
	}
	return x.decodeWithin(&s, len(data), func() error { return proto.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(data, message) })
}

// readMessage reads and admits a message. One that fits a frame is admitted once it has arrived. A longer one stays
// in gRPC's buffer until it is admitted, because the listener counts it there.
// The caller must free data, also after an error.
func (g *grpcStream) readMessage(size int64) (data mem.BufferSlice, err error) {
	if size <= listener.MaxFrameBytes {
		if g.x.method.duplex {
			g.request.Wait()
		}
		if data, err = g.in.Read(int(size)); err != nil {
			return nil, errIncomplete(g.Context())
		}
		g.request.Done()
		if size > freeRequestBytes {
			err = g.x.admitRequestMemory(size)
		}
		return data, err
	}
	g.request.Done()
	// gRPC widens the window by the size of each read, so each piece costs a round trip. But a client that stalls keeps
	// its piece, so the whole message is one piece only while half of the memory stays free.
	step := int64(pieceBytes)
	if all := g.x.memory.Account; size > step && all.Used()+size <= all.Capacity()/2 {
		step = size
	}
	reserved := g.newTransfer(gate.TransferConfig{Link: longTurns{g.x.conn.Requests(), float64(step) / pieceBytes}})
	for left := size; left > 0; left -= step {
		n := min(left, step)
		if err := g.x.admitRequestMemory(n); err != nil {
			return data, err
		}
		reserved.Wait()
		piece, err := g.in.Read(int(n))
		reserved.Done()
		if err != nil {
			return data, errIncomplete(g.Context())
		}
		data = append(data, piece...)
	}
	return data, nil
}

// longTurns is the link of a stream whose pieces are factor times as long as gate.TurnBytes.
type longTurns struct {
	gate.Link
	factor float64
}

func (l longTurns) Progress() (moved time.Time, bytes int64, shareBytes float64) {
	moved, bytes, shareBytes = l.Link.Progress()
	return moved, bytes, shareBytes / l.factor
}

// poolFor returns the pool for a message of that size. The next size in gRPC's own pool after 32 KiB is 1 MiB.
func poolFor(size int64) mem.BufferPool {
	if size > 32<<10 {
		return mem.NopBufferPool{}
	}
	return mem.DefaultBufferPool()
}

// errIncomplete returns the error of a call whose request has ended within a message.
func errIncomplete(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	return status.Error(codes.InvalidArgument, "sett: the request ends before its message is complete")
}

// SendMsg implements grpc.ServerStream. gRPC only queues a message. SendMsg waits until a big one is written, so that the
// call's memory stays admitted until then. The caller must not use a big message again.
func (g *grpcStream) SendMsg(m any) error {
	message, _ := m.(proto.Message)
	e := g.begun
	g.begun = pieceEncoder{}
	begunBytes := e.cutBytes + len(e.buf)
	size := int64(begunBytes + proto.Size(message))
	small := size <= budget.FreeBytes
	if small && !g.x.method.streams {
		if begunBytes == 0 {
			return g.ServerStream.SendMsg(m)
		}
		e.cut()
		data, err := sized.MarshalAppend(slices.Concat(e.pieces...), message)
		if err != nil {
			return err
		}
		return g.ServerStream.SendMsg(mem.BufferSlice{mem.SliceBuffer(data)})
	}
	if g.response == nil {
		g.response = g.newTransfer(gate.TransferConfig{Link: g.x.conn.Responses(), Watch: g.x.method.follows()})
	}
	g.response.WaitToSend(0, size) // the link counts the bytes
	defer g.response.Done()
	if small { // it may stay queued for long, and a buffer of gRPC's pool can have 32 times its size
		return g.sendSmall(message)
	}
	pieces, err := e.finish(message)
	if err != nil {
		return err
	}
	data, written := reportingBuffers(pieces)
	if err := g.ServerStream.SendMsg(data); err != nil {
		return err
	}
	for range cap(written) {
		select {
		case <-written:
			g.response.WaitToSend(0, size)
		case <-g.Context().Done():
			return context.Cause(g.Context())
		}
	}
	return nil
}

// noBytes is the content of a buffer that only reports that gRPC has reached it. gRPC doesn't return tiny buffers.
var noBytes = make([]byte, 0, 2<<10)

// reportingBuffers wraps the pieces of a message. gRPC signals written after about each pieceBytes and at the end,
// cap(written) times in all.
func reportingBuffers(pieces [][]byte) (data mem.BufferSlice, written signalPool) {
	data = make(mem.BufferSlice, 0, len(pieces)*9/8+1)
	var reports []int
	unreported := 0
	for i, piece := range pieces {
		data = append(data, (*mem.SliceBuffer)(&pieces[i]))
		unreported += len(piece)
		if i == len(pieces)-1 || unreported+len(pieces[i+1]) > pieceBytes {
			reports, unreported = append(reports, len(data)), 0
			data = append(data, nil)
		}
	}
	written = make(signalPool, len(reports))
	for _, i := range reports {
		data[i] = mem.NewBuffer(&noBytes, written)
	}
	return data, written
}

// sendSmall queues a small message of a stream. gRPC bounds only the bytes in its queue, but a tiny message takes many
// times its size there. So the last message of each run reports when it is written, and at most two runs are queued.
func (g *grpcStream) sendSmall(message proto.Message) error {
	const reportedBytes = 2 << 10 // gRPC doesn't return tiny buffers
	data, err := proto.Marshal(message)
	if err != nil {
		return err
	}
	g.sent, g.sentBytes = g.sent+1, g.sentBytes+queuedBytes+len(data)
	if !g.runIsFull() {
		return g.ServerStream.SendMsg(mem.BufferSlice{mem.SliceBuffer(data)})
	}
	g.sent, g.sentBytes = 0, 0
	if g.runWritten == nil {
		g.runWritten = make(signalPool, 1)
	} else {
		select {
		case <-g.runWritten:
		case <-g.Context().Done():
			return context.Cause(g.Context())
		}
	}
	last := slices.Grow(data, max(0, reportedBytes-len(data)))
	return g.ServerStream.SendMsg(mem.BufferSlice{mem.NewBuffer(&last, g.runWritten)})
}

// runIsFull reports whether the current run ends. Runs of events are the shorter the more streams there are, because
// all of their clients may stop reading.
func (g *grpcStream) runIsFull() bool {
	if !g.x.method.follows() {
		return g.sent == renewalRun
	}
	all := g.s.gate.Shares().Runs
	return g.sent == eventRun || all > 0 && int64(g.sentBytes)*g.s.followers.Load() >= all
}

// signalPool is a mem.BufferPool that reports each buffer that gRPC has finished with.
type signalPool chan struct{}

func (signalPool) Get(n int) *[]byte { return new(make([]byte, n)) }
func (p signalPool) Put(*[]byte)     { p <- struct{}{} }
