package client

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/wire"
)

// ExportResult is the number of keys in an export, and their revision.
type ExportResult struct {
	Count    uint64
	Revision kv.Revision
}

// Export writes all keys with the prefix to w, at one revision and in constant memory. It
// writes a "begin" line, one line of JSON for each key, and an "end" line with their number.
// Import rejects an export without the "end" line as incomplete. ctx is as for Scan.
func (c *Client) Export(ctx context.Context, w io.Writer, prefix string, o kv.ReadOptions) (ExportResult, error) {
	s, err := c.Scan(ctx, kv.PrefixRange(prefix), ScanOptions{ReadOptions: o})
	if err != nil {
		return ExportResult{}, err
	}
	defer s.Close()
	begin := wire.BeginExport(s.Revision(), prefix)
	if c.token != "" || c.login != nil { // without a response, the data counts as protected
		id, err := c.WhoAmI(ctx)
		begin.RequiresTokens = id.Name != "" || err != nil
	}
	if err := writeLine(w, begin); err != nil {
		return ExportResult{}, err
	}
	for s.nextLine(ctx) {
		if item, ok := bytes.CutSuffix(s.line, []byte(wire.ProtectedEnd)); ok { // the first line says so already
			s.line = append(item, '}')
		}
		if _, err := w.Write(append(s.line, '\n')); err != nil {
			return ExportResult{}, fmt.Errorf("write the export: %w", err)
		}
	}
	if s.Err() != nil {
		return ExportResult{}, s.Err()
	}
	res := ExportResult{Count: s.Count(), Revision: s.Revision()}
	return res, writeLine(w, wire.EndExport(res.Revision, res.Count))
}

func writeLine(w io.Writer, m wire.StreamMarker) error {
	data, err := wire.Marshal(m)
	if err == nil {
		_, err = w.Write(append(data, '\n'))
	}
	if err != nil {
		return fmt.Errorf("write the export: %w", err)
	}
	return nil
}

// edgeBytes is how much of the start and of the end of an export is checked. It is more than
// the "begin" and the "end" line have.
const edgeBytes = 64 << 10

// errNoEnd returns the error of a truncated export.
func errNoEnd() *kv.Error {
	return kv.Errorf(kv.CodeCorruption, "the export has a beginning and no end, so it is not whole: make it again, or load what there is with --partial")
}

// CheckExport returns an error with the code kv.CodeCorruption if f is a truncated export. size
// is the size of f in bytes.
func CheckExport(f io.ReaderAt, size int64) error {
	e := &edges{r: input.Text(bufio.NewReaderSize(io.NewSectionReader(f, 0, size), edgeBytes))}
	if _, err := io.Copy(io.Discard, e); err != nil {
		return fmt.Errorf("read the export: %w", err)
	}
	if !e.whole() {
		return errNoEnd()
	}
	return nil
}

// begins reports whether the first line is the "begin" line of an export.
func begins(head []byte) bool {
	line, _, _ := bytes.Cut(bytes.TrimLeft(head, "\uFEFF \t\r\n"), []byte{'\n'})
	var m wire.StreamMarker
	return wire.Unmarshal(line, &m) == nil && m.Begin
}

// ends reports whether the last line is the "end" line of an export.
func ends(tail []byte) bool {
	tail = bytes.TrimSpace(tail)
	line := tail[bytes.LastIndexByte(tail, '\n')+1:]
	var m wire.StreamMarker
	if wire.Unmarshal(line, &m) != nil {
		// An "end" line with a mistake is no sign of truncation. The node names the mistake.
		return bytes.HasPrefix(line, []byte(`{"end":`)) && bytes.ContainsRune(line, '}')
	}
	return m.End
}

// edges reads from r and keeps the start and the end of the data.
type edges struct {
	r          io.Reader
	head, tail []byte
}

func (e *edges) Read(p []byte) (int, error) {
	n, err := e.r.Read(p)
	if free := edgeBytes - len(e.head); free > 0 {
		e.head = append(e.head, p[:min(n, free)]...)
	}
	e.tail = append(e.tail, p[max(0, n-edgeBytes):n]...)
	if len(e.tail) > 8*edgeBytes {
		e.tail = append(e.tail[:0], e.tail[len(e.tail)-edgeBytes:]...)
	}
	return n, err
}

func (e *edges) whole() bool { return !begins(e.head) || ends(e.tail) }

// copyWholeLines copies the complete lines of a truncated export. It skips the line that reports the failure of the
// export.
func copyWholeLines(w io.Writer, r io.Reader) error {
	in, out := newLineReader(r), bufio.NewWriterSize(w, uploadPieceBytes)
	for {
		line, err := in.next()
		ended := errors.Is(err, io.EOF)
		if whole := err == nil || ended && json.Valid(line); whole && !bytes.HasPrefix(line, []byte(`{"error":`)) {
			_, _ = out.Write(line) // WriteByte returns its error too
			err = cmp.Or(out.WriteByte('\n'), err)
		}
		switch {
		case ended:
			return out.Flush()
		case err != nil:
			return cmp.Or(out.Flush(), err)
		}
	}
}

// ImportOptions are the options of Import and ImportChanges.
type ImportOptions struct {
	// Partial makes Import load the complete lines of a truncated export.
	Partial bool
	// KeysOnly is as in RestoreOptions, for an export of a cluster that required tokens.
	KeysOnly bool
	// Force loads jobs of queues that the cluster may have finished. They run again.
	Force bool
	// SkipEqual leaves out the puts whose keys have the same value, content type, lease and expiry, so they cause no
	// event. It needs the permission to read all keys of the input. Without that, or at a node of 0.3.0, they are put.
	SkipEqual bool
}

func (o ImportOptions) header() http.Header {
	header := uploadHeader(wire.NDJSON, o.KeysOnly, o.Force)
	header.Set("Sett-Partial", "true") // the client checks the end
	header.Set("Sett-Skip-Equal", fmt.Sprint(o.SkipEqual))
	return header
}

// Import loads lines as Load does. An input that starts with the "begin" line of an export must
// end with its "end" line. Import finds a missing "end" line only after it has loaded the other
// lines. It then returns an error with the code kv.CodeCorruption and the number of loaded lines.
// Call CheckExport first to check a file before anything is loaded. The input may have a byte
// order mark, and may be UTF-16.
func (c *Client) Import(ctx context.Context, r io.Reader, o ImportOptions) (LoadResult, error) {
	r = input.Text(r)
	if o.Partial {
		return c.load(ctx, newUpload(func(w io.Writer) error { return copyWholeLines(w, r) }), o.header())
	}
	e := &edges{r: r}
	res, err := c.load(ctx, newUpload(copyOf(e)), o.header())
	if err == nil && !e.whole() {
		bad := errNoEnd()
		bad.Msg = fmt.Sprintf("%d keys were loaded, and then the input ended: %s", res.Applied, bad.Msg)
		bad.Applied = res.Applied
		return res, bad
	}
	return res, err
}
