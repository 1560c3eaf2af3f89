// Package format recognizes the formats of data by their first bytes. It has the only table of them, with the advice
// for a reader that got another format than its own.
package format

import (
	"bufio"
	"bytes"

	"github.com/settkv/sett/internal/badgerfile"
)

// Kind is a format of data, or of the wrapping around it.
type Kind string

// The four formats, and Unknown.
const (
	Unknown Kind = ""
	Sett    Kind = "Sett"
	Badger  Kind = "Badger"
	Etcd    Kind = "etcd"
	JSON    Kind = "JSON"
)

// The wrappings. Only Of returns them.
const (
	Age   Kind = "age"
	Zstd  Kind = "zstd"
	Gzip  Kind = "gzip"
	UTF16 Kind = "UTF-16"
)

// The magic numbers that writers need too.
const (
	SettMagic = "SETTBACK"
	AgeMagic  = "age-encryption.org/"
	ZstdMagic = "\x28\xb5\x2f\xfd"
)

// boltStart is the header of page 0 of a bbolt file, and its magic number.
const boltStart = "\x00\x00\x00\x00\x00\x00\x00\x00\x04\x00\x00\x00\x00\x00\x00\x00\xed\xda\x0c\xed"

const useCommands = "sett restore FILE and sett import FILE read that"

// kinds is ordered. Badger is first, because it begins with a length that can look like any magic number.
var kinds = []struct {
	Kind
	begins func(*bufio.Reader) bool
	advice string
}{
	{Badger, badgerfile.Begins, "in Badger's format; " + useCommands +
		", if it is neither encrypted nor mixed with other formats"},
	{Sett, magic(SettMagic), "a backup of Sett; " + useCommands},
	{Age, magic(AgeMagic), "encrypted; if it is a backup of Sett, " + useCommands},
	{Etcd, magic(boltStart), "a snapshot of etcd; " + useCommands + " if it is a plain file, " +
		"and sett import --from-etcd-snapshot FILE keeps its revisions and users"},
	{Zstd, buffered(IsZstd), "compressed with zstd; if it is a backup of Sett or Badger, " + useCommands},
	{Gzip, magic("\x1f\x8b"), "compressed with gzip; decompress it first"},
	{JSON, buffered(isJSON), "JSON: an error that was saved in place of the data, or an export; " + useCommands +
		" if it is a plain file"},
	{UTF16, magic("\xff\xfe"), "UTF-16 text; the > of Windows PowerShell corrupts a backup, " +
		"so give sett snapshot save the name of the file"},
}

// Of returns the outermost kind of the data in r. It consumes nothing. For text it waits for only 8 bytes.
func Of(r *bufio.Reader) Kind {
	for _, k := range kinds {
		if k.begins(r) {
			return k.Kind
		}
	}
	return Unknown
}

// Advice continues the words "the data is", for a reader of another format. It is empty for Unknown.
func (k Kind) Advice() string {
	for _, row := range kinds {
		if row.Kind == k {
			return row.advice
		}
	}
	return ""
}

// Binary reports whether the data is known to be no text.
func (k Kind) Binary() bool { return k != Unknown && k != JSON && k != UTF16 }

// IsZstd reports whether head begins with a frame or a skippable frame of RFC 8878.
func IsZstd(head []byte) bool {
	skippable := len(head) >= len(ZstdMagic) && head[0]&0xf0 == 0x50 && string(head[1:4]) == "\x2a\x4d\x18"
	return skippable || bytes.HasPrefix(head, []byte(ZstdMagic))
}

// isJSON reports whether head begins with an object or an array, in UTF-8 or UTF-16.
func isJSON(head []byte) bool {
	for _, mark := range []string{"\xef\xbb\xbf", "\xff\xfe", "\xfe\xff"} {
		head = bytes.TrimPrefix(head, []byte(mark))
	}
	head = bytes.TrimLeft(head, " \t\r\n\x00")
	return len(head) > 0 && (head[0] == '{' || head[0] == '[')
}

// magic returns a test that waits for further bytes only while they match.
func magic(want string) func(*bufio.Reader) bool {
	return func(r *bufio.Reader) bool {
		for n := 1; n <= len(want); n++ {
			if head, _ := r.Peek(n); string(head) != want[:n] { // a read reports the error
				return false
			}
		}
		return true
	}
}

func buffered(test func(head []byte) bool) func(*bufio.Reader) bool {
	return func(r *bufio.Reader) bool {
		head, _ := r.Peek(r.Buffered()) // these bytes are there
		return test(head)
	}
}
