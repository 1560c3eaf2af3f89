package manifest

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"io"
	"sort"

	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/framing"
	"github.com/settkv/sett/kv"
)

// authorsMagic begins the frame with the authors, which follows the manifest. It is another skippable frame of zstd,
// so version 0.1.0 passes over it.
const authorsMagic = "\x5c\x2a\x4d\x18"

var authorsFormat = framing.Format{Magic: "SETTAUTH", Version: 1, Name: "list of authors"}

// Author says who has made a revision.
type Author struct {
	Name  string
	Cause kv.Cause
	// Expiry is set if the revision's deletions are of the kind kv.ChangeExpire.
	Expiry bool
}

// Authors has the authors of a journal's revisions. Each element holds up to the next one.
type Authors []authorFrom

type authorFrom struct {
	from kv.Revision
	Author
}

// Add notes the author of a revision. Revisions must not decrease.
func (as *Authors) Add(rev kv.Revision, a Author) {
	if n := len(*as); n == 0 || (*as)[n-1].Author != a {
		*as = append(*as, authorFrom{rev, a})
	}
}

// Of returns the author of a revision. ok is false if the journal does not record it.
func (as Authors) Of(rev kv.Revision) (a Author, ok bool) {
	i := sort.Search(len(as), func(i int) bool { return as[i].from > rev })
	if i == 0 {
		return a, false
	}
	return as[i-1].Author, true
}

// write writes the frame, unless the list is empty. docs/reference/backup-format.md describes the format.
func (as Authors) write(w io.Writer) error {
	if len(as) == 0 {
		return nil
	}
	b := authorsFormat.Begin()
	numbers := map[Author]uint64{}
	var last kv.Revision
	for _, a := range as {
		_, known := numbers[a.Author]
		if !known {
			numbers[a.Author] = uint64(len(numbers))
		}
		b = binary.AppendUvarint(b, uint64(a.from-last))
		b = binary.AppendUvarint(b, numbers[a.Author])
		if !known {
			b = a.appendTo(b)
		}
		last = a.from
	}
	return writeFrame(w, authorsMagic, framing.Seal(b))
}

func (a Author) appendTo(b []byte) []byte {
	var expiry byte
	if a.Expiry {
		expiry = 1
	}
	b = append(binary.AppendUvarint(b, uint64(len(a.Name))), a.Name...)
	return append(b, byte(a.Cause), expiry)
}

// ReadAuthors sets m.Authors, if their frame is next in r.
func (m *Manifest) ReadAuthors(r *bufio.Reader) error {
	head, err := r.Peek(len(authorsMagic))
	if string(head) != authorsMagic {
		return err
	}
	var sealed bytes.Buffer
	if err := copyFrame(&sealed, r); err != nil {
		return err
	}
	b, err := authorsFormat.Unseal(sealed.Bytes())
	if err != nil {
		return kv.Errorf(kv.CodeInvalidArgument, "backup is corrupt: %v", err)
	}
	var known []Author
	var rev kv.Revision
	for d := (codec.Decoder{Buf: b}); len(d.Buf) > 0; {
		rev += d.Revision()
		number := d.Uvarint()
		if number == uint64(len(known)) {
			known = append(known, Author{Name: d.Text(), Cause: kv.Cause(d.Byte()), Expiry: d.Byte() == 1})
		}
		if d.Err != nil || number >= uint64(len(known)) {
			return kv.Errorf(kv.CodeInvalidArgument, "backup is corrupt: malformed list of authors")
		}
		m.Authors.Add(rev, known[number])
	}
	return nil
}
