package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/settkv/sett/internal/testing/blackbox"
)

// streamed is the value of Accept that makes a listing one stream.
const streamed = "application/x-ndjson, */*"

// received describes a response. Nothing decodes it, because that would take the CPU time of the nodes.
type received struct {
	size, lines int
	tail        []byte // the last bytes
	whole       bool   // false if a time limit has ended the download
}

// download reads a response to its end, or for the time limit unless that is 0.
func download(ctx context.Context, url, accept string, limit time.Duration) (got received, err error) {
	body, err := open(ctx, url, accept)
	if err != nil {
		return got, err
	}
	defer body.Close()
	buf := make([]byte, 1<<20)
	for began := time.Now(); err == nil && (limit == 0 || time.Since(began) < limit); {
		var n int
		n, err = body.Read(buf)
		got.size, got.lines = got.size+n, got.lines+bytes.Count(buf[:n], []byte{'\n'})
		got.tail = append(got.tail[max(0, len(got.tail)-100):], buf[max(0, n-100):n]...)
	}
	if errors.Is(err, io.EOF) {
		got.whole, err = true, nil
	}
	return got, err
}

// open sends a GET and returns the body of the response, whose status must be 200.
func open(ctx context.Context, url, accept string) (io.ReadCloser, error) {
	get := blackbox.Request{Method: http.MethodGet, Header: blackbox.Header("Accept", accept)}
	resp, err := get.Open(ctx, http.DefaultClient, url)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK {
		return nil, errors.Join(fmt.Errorf("GET %s: %s", url, resp.Status), resp.Body.Close())
	}
	return resp.Body, nil
}
