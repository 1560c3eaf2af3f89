package main

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/blackbox"
)

// dataset generates bulk loads. Each key is the prefix and a number, which with the seed determines the value.
type dataset struct {
	prefix      string
	first, keys int // the numbers go from first to keys-1
	valueBytes  int
	seed        uint64
	// grow appends at least one byte to a value. Default: randomText.
	grow func(value []byte, rng *rand.Rand) []byte
	// binary is set if the values are no text.
	binary bool
	// members are further JSON members of each line, each after a comma.
	members string
}

// Values that repeat would be compressed, and take less disk than a measurement says.
func randomBytes(value []byte, rng *rand.Rand) []byte {
	return binary.LittleEndian.AppendUint64(value, rng.Uint64())
}

func randomText(value []byte, rng *rand.Rand) []byte {
	var noise [8]byte
	return base64.RawURLEncoding.AppendEncode(value, randomBytes(noise[:0], rng)[:6])
}

func (d dataset) key(i int) string { return fmt.Sprintf("%s%09d", d.prefix, i) }

// value returns the value of key i. It overwrites buf.
func (d dataset) value(buf []byte, i int) []byte {
	rng, grow := rand.New(rand.NewPCG(uint64(i), d.seed+1)), d.grow
	if grow == nil {
		grow = randomText
	}
	for buf = buf[:0]; len(buf) < d.valueBytes; {
		buf = grow(buf, rng)
	}
	return buf[:d.valueBytes]
}

// load sends the keys as one bulk load, and returns the time that it took.
func (d dataset) load(ctx context.Context, c *client.Client) (time.Duration, error) {
	began := time.Now()
	if _, err := c.Load(ctx, d.lines()); err != nil {
		return 0, fmt.Errorf("bulk load: %w", err)
	}
	return time.Since(began), nil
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

// lines returns the lines of the bulk load.
func (d dataset) lines() io.Reader { return &datasetReader{data: d, next: d.first} }

type datasetReader struct {
	data    dataset
	next    int
	value   []byte
	pending bytes.Buffer
}

func (r *datasetReader) Read(p []byte) (int, error) {
	for d := r.data; r.pending.Len() < len(p) && r.next < d.keys; r.next++ {
		r.value = d.value(r.value, r.next)
		line := fmt.Appendf(r.pending.AvailableBuffer(), `{"key":"%s"%s,`, d.key(r.next), d.members)
		if d.binary {
			line = base64.StdEncoding.AppendEncode(append(line, `"value_base64":"`...), r.value)
		} else {
			line = append(append(line, `"value":"`...), r.value...)
		}
		r.pending.Write(append(line, "\"}\n"...))
	}
	return r.pending.Read(p)
}

// streamed is the value of Accept that makes a listing one stream.
const streamed = "application/x-ndjson, */*"

// received describes a response. Nothing decodes it, because that would take the CPU time of the nodes.
type received struct {
	size, lines int
	tail        []byte // the last bytes
	whole       bool   // false if a time limit has ended the download
}

// download reads a response to its end, or for the time limit unless that is 0.
func download(ctx context.Context, url string, limit time.Duration) (got received, err error) {
	get := blackbox.Request{Method: http.MethodGet, Header: blackbox.Header("Accept", streamed)}
	resp, err := get.Open(ctx, http.DefaultClient, url)
	if err != nil {
		return got, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return got, fmt.Errorf("GET %s: %s", url, resp.Status)
	}
	buf := make([]byte, 1<<20)
	for began := time.Now(); err == nil && (limit == 0 || time.Since(began) < limit); {
		var n int
		n, err = resp.Body.Read(buf)
		got.size, got.lines = got.size+n, got.lines+bytes.Count(buf[:n], []byte{'\n'})
		got.tail = append(got.tail[max(0, len(got.tail)-100):], buf[max(0, n-100):n]...)
	}
	if errors.Is(err, io.EOF) {
		got.whole, err = true, nil
	}
	return got, err
}
