package wire

import (
	"encoding/base64"
	"errors"
	"math/bits"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/settkv/sett/kv"
)

// SizesHeader asks for the sizes of values in place of the values; see kv.Item.OmittedBytes. It is no query parameter,
// so that a node which does not know it sends the values, and they give the same sizes.
const SizesHeader = "Sett-Sizes"

// These fields name a key, and hold its value.
type (
	// keyForm and pairForm are the fields for a key, and for a key with its value.
	keyForm struct {
		Key       text `json:"key,omitzero"`
		KeyBase64 blob `json:"key_base64,omitzero"`
	}
	pairForm struct {
		keyForm
		Value       text `json:"value,omitzero"`
		ValueBase64 blob `json:"value_base64,omitzero"`
	}
)

// itemForm is the JSON form of an item, for parsing. AppendItem writes the same form.
type itemForm struct {
	pairForm
	CreateRevision kv.Revision `json:"create_revision"`
	ModRevision    kv.Revision `json:"mod_revision"`
	Version        uint64      `json:"version"`
	ContentType    string      `json:"content_type"`
	// ExpiresAt is nil if the item does not expire. A zero time is a valid expiry.
	ExpiresAt *time.Time `json:"expires_at"`
	Lease     LeaseID    `json:"lease"`
}

// readForm is the form of an item in a response. A bulk load must not accept a value that was cut.
type readForm struct {
	itemForm
	OmittedBytes int `json:"omitted_bytes"`
}

func (f *readForm) item() (it kv.Item, err error) {
	key, err := f.key()
	if err != nil {
		return it, err
	}
	it = kv.Item{Key: key, CreateRevision: f.CreateRevision, ModRevision: f.ModRevision, Version: f.Version}
	it.ContentType, it.Lease = f.ContentType, kv.LeaseID(f.Lease)
	it.OmittedBytes = f.OmittedBytes
	if f.ExpiresAt != nil {
		it.ExpiresAt = f.ExpiresAt.UTC()
	}
	it.Value, err = join(f.Value, f.ValueBase64)
	return it, err
}

func readItem(dec *jsontext.Decoder, it *kv.Item) error {
	var f readForm
	err := json.UnmarshalDecode(dec, &f)
	if err == nil {
		*it, err = f.item()
	}
	return err
}

// AppendItem appends the JSON form of an item, or null if it is nil. It appends the value in parts, because escaping can
// make it six times as long. After each part it calls next with the buffer, unless next is nil. next returns the buffer
// for the following part.
func AppendItem(dst []byte, it *kv.Item, next func([]byte) []byte) []byte {
	if it == nil {
		return append(dst, "null"...)
	}
	dst = appendValue(append(appendKey(append(dst, '{'), it.Key), ','), it.Value, utf8.Valid(it.Value), next)
	return append(appendRest(dst, it), '}')
}

// AppendStreamItem is AppendItem for the line of a stream or an export, which a bulk load must accept again. So it
// writes text in base64 if escapes would make that too long.
func AppendStreamItem(dst []byte, it *kv.Item, next func([]byte) []byte) []byte {
	dst = appendValue(append(appendKey(append(dst, '{'), it.Key), ','), it.Value, loadsAsText(it.Value), next)
	return append(appendRest(dst, it), '}')
}

// maxEscapedBytes is the length of an escaped value above which a line has base64 instead, if that is shorter. It is
// half of the default of max_request_bytes.
const maxEscapedBytes = 16 << 20

// loadsAsText reports whether a line of a bulk load has the value v as text.
func loadsAsText(v []byte) bool { return fitsAsText(v, maxEscapedBytes) }

// fitsAsText reports whether v is valid UTF-8, and with its escapes no longer than limit or than its base64.
func fitsAsText(v []byte, limit int) bool {
	var longest [len(`\u0000`)]byte
	n := len(v) // with the escapes, if they can matter
	if len(v)*len(longest) > limit {
		for i := plain(v); i < len(v); i += 1 + plain(v[i+1:]) {
			n += len(appendEscape(longest[:0], v[i])) - 1
		}
	}
	return n <= max(limit, base64.StdEncoding.EncodedLen(len(v))) && utf8.Valid(v)
}

// AppendBareItem appends the JSON form of an item without its value.
func AppendBareItem(dst []byte, it *kv.Item) []byte {
	return append(appendRest(appendKey(append(dst, '{'), it.Key), it), '}')
}

// appendRest appends the fields after the value.
func appendRest(dst []byte, it *kv.Item) []byte {
	dst = appendUint(dst, `,"create_revision":`, uint64(it.CreateRevision))
	dst = appendUint(dst, `,"mod_revision":`, uint64(it.ModRevision))
	dst = appendUint(dst, `,"version":`, it.Version)
	if it.OmittedBytes > 0 {
		dst = appendUint(dst, `,"omitted_bytes":`, uint64(it.OmittedBytes))
	}
	return appendLease(appendAttributes(dst, it), it.Lease)
}

// appendLease appends the field of a lease, unless id is 0.
func appendLease(dst []byte, id kv.LeaseID) []byte {
	if id == 0 {
		return dst
	}
	return appendNamed(append(dst, ','), "lease", id.String(), true)
}

// appendAttributes appends the fields that a put sets in addition to the value.
func appendAttributes(dst []byte, it *kv.Item) []byte {
	if it.ContentType != "" {
		dst = appendNamed(append(dst, ','), "content_type", it.ContentType, true) // always ASCII, see kv.CheckContentType
	}
	if !it.ExpiresAt.IsZero() {
		dst = append(dst, `,"expires_at":"`...)
		dst = append(it.ExpiresAt.UTC().AppendFormat(dst, time.RFC3339Nano), '"')
	}
	return dst
}

// appendUint appends name, which includes the punctuation around it, and n.
func appendUint(dst []byte, name string, n uint64) []byte {
	return strconv.AppendUint(append(dst, name...), n, 10)
}

func appendKey(dst []byte, key string) []byte {
	return appendNamed(dst, "key", key, utf8.ValidString(key))
}

// appendValue appends the field of a value, as AppendItem does. isText is as in appendNamed.
func appendValue(dst, v []byte, isText bool, next func([]byte) []byte) []byte {
	const part = 12 << 10 // a multiple of 3, so that the base64 of a part needs no padding
	encode, name := appendEscaped[[]byte], `"value":"`
	if !isText {
		encode, name = appendBase64[[]byte], `"value_base64":"`
	}
	dst = append(dst, name...)
	for {
		n := min(part, len(v))
		dst = encode(dst, v[:n]) // a part may end within a character, because only ASCII bytes are escaped
		if next != nil {
			dst = next(dst)
		}
		if v = v[n:]; len(v) == 0 {
			return append(dst, '"')
		}
	}
}

// AppendString appends s as a JSON string. If s is not valid UTF-8, the string holds its base64.
func AppendString(dst []byte, s string) []byte { return appendQuoted(dst, s, utf8.ValidString(s)) }

// AppendCommonPrefix appends the line of a stream that stands for all keys with a common prefix.
func AppendCommonPrefix(dst []byte, prefix string) []byte {
	return append(appendNamed(append(dst, '{'), "common_prefix", prefix, utf8.ValidString(prefix)), '}')
}

// bytesOrText is the type of a key or a value.
type bytesOrText interface{ string | []byte }

// appendNamed appends a field with the value v. If isText is set, v must be valid UTF-8. Otherwise the field's
// name ends with _base64 and its value is the base64 of v.
func appendNamed[T bytesOrText](dst []byte, name string, v T, isText bool) []byte {
	dst = append(append(dst, '"'), name...)
	if !isText {
		dst = append(dst, "_base64"...)
	}
	return appendQuoted(append(dst, `":`...), v, isText)
}

func appendQuoted[T bytesOrText](dst []byte, v T, isText bool) []byte {
	dst = append(dst, '"')
	if isText {
		dst = appendEscaped(dst, v)
	} else {
		dst = appendBase64(dst, v)
	}
	return append(dst, '"')
}

func appendBase64[T bytesOrText](dst []byte, v T) []byte {
	return base64.StdEncoding.AppendEncode(dst, []byte(v)) // the compiler doesn't copy a string that is only read
}

// appendEscaped appends v, which must be valid UTF-8, escaped for a JSON string.
func appendEscaped[T bytesOrText](dst []byte, v T) []byte {
	for {
		n := plain(v)
		dst = append(dst, v[:n]...)
		if n == len(v) {
			return dst
		}
		dst = appendEscape(dst, v[n])
		for n++; n < len(v) && v[n] < ' '; n++ { // a run, such as one of zeros, needs no search
			dst = appendEscape(dst, v[n])
		}
		v = v[n:]
	}
}

func appendEscape(dst []byte, c byte) []byte {
	switch c {
	case '"', '\\':
		return append(dst, '\\', c)
	case '\n':
		return append(dst, '\\', 'n')
	case '\r':
		return append(dst, '\\', 'r')
	case '\t':
		return append(dst, '\\', 't')
	}
	const hex = "0123456789abcdef"
	return append(dst, '\\', 'u', '0', '0', hex[c>>4], hex[c&15])
}

// plain returns the number of bytes at the start of v that need no escape in a JSON string.
func plain[T bytesOrText](v T) int {
	const (
		ones  = 0x0101010101010101
		highs = 0x8080808080808080
	)
	i := 0
	for ; i+8 <= len(v); i += 8 {
		w := uint64(v[i]) | uint64(v[i+1])<<8 | uint64(v[i+2])<<16 | uint64(v[i+3])<<24 |
			uint64(v[i+4])<<32 | uint64(v[i+5])<<40 | uint64(v[i+6])<<48 | uint64(v[i+7])<<56
		quote, slash := w^(ones*'"'), w^(ones*'\\')
		// Each term sets the high bit of the lowest byte that is a control character, a quote or a backslash.
		// It sets no lower bit, but may set wrong higher ones.
		found := (w-ones*' ')&^w | (quote-ones)&^quote | (slash-ones)&^slash
		if found &= highs; found != 0 {
			return i + bits.TrailingZeros64(found)/8
		}
	}
	for ; i < len(v); i++ {
		if c := v[i]; c < ' ' || c == '"' || c == '\\' {
			break
		}
	}
	return i
}

// AppendHistory appends a page of a key's history. Each change has the form of an event of a watch. cursor continues the
// history if h.More is set. next is used as in AppendItem, and is also called after each change.
func AppendHistory(dst []byte, h *kv.History, cursor string, next func([]byte) []byte) []byte {
	dst = appendUint(dst, `{"revision":`, uint64(h.Revision))
	dst = append(appendUint(dst, `,"oldest_revision":`, uint64(h.OldestRevision)), `,"changes":[`...)
	for i, e := range h.Changes {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = append(AppendEvent(dst, e, false, next), EventEnd(false)...)
		if next != nil {
			dst = next(dst)
		}
	}
	if !h.More {
		return append(dst, `],"more":false}`...)
	}
	return append(AppendString(append(dst, `],"more":true,"next":`...), cursor), '}')
}

// ParseHistory parses the output of AppendHistory.
func ParseHistory(data []byte) (h kv.History, cursor string, err error) {
	var f struct {
		Revision       kv.Revision      `json:"revision"`
		OldestRevision kv.Revision      `json:"oldest_revision"`
		Changes        []jsontext.Value `json:"changes"`
		More           bool             `json:"more"`
		Next           string           `json:"next"`
	}
	if err := Unmarshal(data, &f); err != nil {
		return h, "", err
	}
	if f.More && f.Next == "" {
		return h, "", errors.New("it reports another page without its position")
	}
	h = kv.History{Revision: f.Revision, OldestRevision: f.OldestRevision, More: f.More}
	for _, change := range f.Changes {
		l, err := ParseWatchLine(change)
		if err == nil && l.Event == nil {
			err = errors.New("a change is not a put, a delete or an expiry")
		}
		if err != nil {
			return kv.History{}, "", err
		}
		h.Changes = append(h.Changes, l.Event)
	}
	return h, f.Next, nil
}
