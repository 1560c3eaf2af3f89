package consensus

import (
	"bufio"
	"bytes"
	"encoding/hex"
	"errors"
	"io"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/settkv/sett/cluster/peer"
)

var sampleAppend = raft.AppendEntriesRequest{
	RPCHeader: headerOf("n"), Term: 3, PrevLogEntry: 7, PrevLogTerm: 2, LeaderCommitIndex: 6,
	Entries: []*raft.Log{
		{Index: 8, Term: 3, Type: raft.LogNoop},
		{Index: 9, Term: 3, Data: []byte("d"), Extensions: []byte("e"), AppendedAt: time.Unix(0, 5).UTC()},
	},
}

func TestFramesKeepTheirBytes(t *testing.T) {
	frame := encodeAppend(nil, frameAppend, &sampleAppend)
	if got := hex.EncodeToString(frame); got != "0000001601016e03070206020803010000000903000a01640165" {
		t.Errorf("the message is %s", got)
	}
	if _, got, err := decodeAppend(frame[lengthBytes:]); err != nil || !reflect.DeepEqual(*got, sampleAppend) {
		t.Errorf("decoded %+v, %v", got, err)
	}

	want := raft.AppendEntriesResponse{Term: 3, LastLog: 9, NoRetryBackoff: true}
	frame = encodeResponse(nil, raft.RPCResponse{Response: &want, Error: errors.New("no")})
	if got := hex.EncodeToString(frame); got != "0000000803026e6f03090001" {
		t.Errorf("the response is %s", got)
	}
	var got raft.AppendEntriesResponse
	refusal, err := readResponse(bufio.NewReader(bytes.NewReader(frame)), &got)
	if err != nil || refusal != "no" || !reflect.DeepEqual(got, want) {
		t.Errorf("decoded %+v, %q, %v", got, refusal, err)
	}
}

func FuzzFrame(f *testing.F) {
	f.Add(encodeAppend(nil, frameAppend, &sampleAppend)[lengthBytes:])
	f.Fuzz(func(t *testing.T, frame []byte) {
		kind, first, err := decodeAppend(frame)
		if err != nil {
			return
		}
		_, second, err := decodeAppend(encodeAppend(nil, kind, first)[lengthBytes:])
		if err != nil || !reflect.DeepEqual(first, second) {
			t.Errorf("%+v became %+v, %v", first, second, err)
		}
	})
}

func TestBadFrameEndsThePipe(t *testing.T) {
	t.Parallel()
	whole := encodeAppend(nil, frameAppend, &sampleAppend)
	crowded := raft.AppendEntriesRequest{Entries: slices.Repeat(sampleAppend.Entries, maxFrameEntries)}
	simulate(t, func(t *testing.T) {
		tc := newCluster(t, 1, nil)
		tc.leader()
		other := tc.listen("other", "other:1")
		defer func() { _ = other.Close() }()
		for name, frame := range map[string][]byte{
			"too long":         {1, 0, 0, 0},
			"never complete":   whole[:len(whole)-1],
			"unknown kind":     encodeAppend(nil, 99, &sampleAppend),
			"too many entries": encodeAppend(nil, frameAppend, &crowded),
		} {
			c, err := other.Streams(peer.Raft).Dial(t.Context(), peer.Target{Server: "n0", Addr: "n0:7000"})
			if err != nil {
				t.Fatal(err)
			}
			_ = c.SetDeadline(time.Now().Add(testPatience))
			_, _ = io.WriteString(c, framesOffer)
			if got, _ := io.ReadAll(io.LimitReader(c, int64(len(framesAccepted)))); string(got) != framesAccepted {
				t.Fatalf("the response to the offer is %x", got)
			}
			_, _ = c.Write(frame)
			if got, err := io.ReadAll(c); len(got) > 0 || err != nil {
				t.Errorf("%s: the server sent %x, %v", name, got, err)
			}
		}
		tc.put("still alive")
	})
}
