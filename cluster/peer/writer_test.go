package peer

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"net"
	"sync"
	"testing"
)

// watchedConn records where the written bytes lie in memory.
type watchedConn struct {
	net.Conn
	starts map[*byte]bool
}

func (c *watchedConn) Write(b []byte) (int, error) {
	c.starts[&b[0]] = true
	return c.Conn.Write(b)
}

func TestBigResultsAreWrittenInOrderWithoutACopy(t *testing.T) {
	near, far := net.Pipe()
	defer func() { _ = far.Close() }()
	conn := &watchedConn{Conn: near, starts: map[*byte]bool{}}
	w := &writer{conn: conn}

	// Nothing is read yet, so all responses wait behind the first.
	sizes := []int{3 * writeBytes, 10, maxSmallBytes + 1, 2*writeBytes + 7, 0, maxSmallBytes}
	results := make([][]byte, len(sizes))
	var sent sync.WaitGroup
	for id, size := range sizes {
		results[id] = bytes.Repeat([]byte{byte('a' + id)}, size)
		sent.Add(1)
		if err := w.respond(uint64(id), Answer{Result: results[id], Sent: sent.Done}, nil); err != nil {
			t.Fatal(err)
		}
	}

	r := bufio.NewReader(far)
	for want, result := range results {
		n, err := binary.ReadUvarint(r)
		if err != nil {
			t.Fatal(err)
		}
		frame, err := readBody(r, n)
		if err != nil {
			t.Fatal(err)
		}
		id, a, _, err := parseResponse(frame)
		if err != nil || id != uint64(want) || !bytes.Equal(a.Result, result) {
			t.Fatalf("response %d: got number %d, %d of %d bytes, error %v", want, id, len(a.Result), len(result), err)
		}
	}
	sent.Wait()
	for id, result := range results {
		if len(result) > maxSmallBytes && !conn.starts[&result[0]] {
			t.Errorf("result %d of %d bytes was copied", id, len(result))
		}
	}
}
