package main

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
)

// dataset is a number of keys whose values can't be compressed. The number of a key determines its value.
type dataset struct{ keys, valueBytes int }

func (dataset) key(i int) string { return fmt.Sprintf("big/%010d", i) }

// value returns the value of key i. It overwrites buf.
func (d dataset) value(buf []byte, i int) []byte {
	rng := rand.NewPCG(uint64(i), 1)
	for buf = buf[:0]; len(buf) < d.valueBytes; {
		buf = binary.LittleEndian.AppendUint64(buf, rng.Uint64())
	}
	return buf[:d.valueBytes]
}

// checkRandom reads a random key and compares its value.
func (d dataset) checkRandom(ctx context.Context, c *client.Client) error {
	i := rand.IntN(d.keys)
	item, _, err := c.Get(ctx, d.key(i), kv.ReadOptions{})
	if err == nil && !bytes.Equal(item.Value, d.value(nil, i)) {
		err = fmt.Errorf("%s has a wrong value", d.key(i))
	}
	return err
}

// lines returns a bulk load of the keys from first on.
func (d dataset) lines(first int) io.Reader { return &datasetReader{data: d, next: first} }

type datasetReader struct {
	data    dataset
	next    int
	value   []byte
	pending bytes.Buffer
}

func (r *datasetReader) Read(p []byte) (int, error) {
	for ; r.pending.Len() < len(p) && r.next < r.data.keys; r.next++ {
		r.value = r.data.value(r.value, r.next)
		line := fmt.Appendf(r.pending.AvailableBuffer(), `{"key":"%s","value_base64":"`, r.data.key(r.next))
		r.pending.Write(append(base64.StdEncoding.AppendEncode(line, r.value), "\"}\n"...))
	}
	return r.pending.Read(p)
}

// lineCounter counts the lines that are written to it.
type lineCounter int

func (n *lineCounter) Write(p []byte) (int, error) {
	*n += lineCounter(bytes.Count(p, []byte{'\n'}))
	return len(p), nil
}
