package input

import (
	"errors"
	"math/big"
	"regexp"
	"strings"
)

// ErrRange matches the error for a well-formed number, size or duration that is too big, or negative where it must
// not be. A caller with narrower bounds uses it to name those bounds.
var ErrRange = errors.New("out of range")

type rangeError string

func (e rangeError) Error() string      { return string(e) }
func (rangeError) Is(target error) bool { return target == ErrRange }

// maxValueBytes bounds the text of a number, size or duration, and with it the cost of exact arithmetic.
const maxValueBytes = 128

// decimalPattern matches 10, 1_000, 1.5 and 1e+06. Template engines such as Helm write big numbers in the last form.
var decimalPattern = regexp.MustCompile(`^(\d+(_\d{3})*(\.\d*)?|\.\d+)([eE][-+]?\d{1,2})?`)

// cutDecimal returns the unsigned decimal number at the start of s, and the text after it. n is nil if there is none.
func cutDecimal(s string) (n *big.Rat, rest string) {
	if len(s) > maxValueBytes {
		return nil, s
	}
	text := decimalPattern.FindString(s)
	n, _ = new(big.Rat).SetString(strings.ReplaceAll(text, "_", "")) // nil for an empty text
	return n, strings.TrimSpace(s[len(text):])
}

// cutSign removes the blanks around s and its sign.
func cutSign(s string) (rest string, negative bool) {
	s = strings.TrimSpace(s)
	if rest, negative = strings.CutPrefix(s, "-"); negative {
		return rest, true
	}
	return strings.TrimPrefix(s, "+"), false
}

// floor returns the whole part of n, which must not be negative.
func floor(n *big.Rat) *big.Int { return new(big.Int).Quo(n.Num(), n.Denom()) }

// whole parses a whole number of any size. It rejects 1.000, which is one in English and a thousand in German.
func whole(s string) (*big.Int, error) {
	s, negative := cutSign(s)
	n, rest := cutDecimal(s)
	if n == nil || rest != "" || !n.IsInt() || strings.Contains(s, ".") && !strings.ContainsAny(s, "eE") {
		return nil, errors.New("want a whole number in decimal digits, such as 1000")
	}
	if negative {
		n.Neg(n)
	}
	return n.Num(), nil
}

// Int parses a whole number. It is decimal: 010 is ten.
func Int(s string) (int64, error) {
	n, err := whole(s)
	if err != nil {
		return 0, err
	}
	if !n.IsInt64() {
		return 0, rangeError("want a whole number that fits into 64 bits")
	}
	return n.Int64(), nil
}

// Uint is like Int, for a number that is not negative.
func Uint(s string) (uint64, error) {
	n, err := whole(s)
	if err != nil {
		return 0, err
	}
	if !n.IsUint64() {
		return 0, rangeError("want a whole number that is not negative and fits into 64 bits")
	}
	return n.Uint64(), nil
}

// UnquoteETag returns the text between the quotes of a tag. It removes the suffix that Apache and Caddy add when they compress
// a response. If tag is not in quotes, it returns tag and false.
func UnquoteETag(tag string) (string, bool) {
	text, opens := strings.CutPrefix(tag, `"`)
	text, closes := strings.CutSuffix(text, `"`)
	if !opens || !closes {
		return tag, false
	}
	switch number, coding, _ := strings.Cut(text, "-"); coding {
	case "gzip", "br", "zstd", "deflate":
		text = number
	}
	return text, true
}

// Revision parses a revision, as a number or as an ETag: 7, "7", W/"7" or "7-gzip". It accepts only digits, because
// a revision is copied and an exponent means that a tool has rounded it.
func Revision(s string) (uint64, error) {
	s = strings.TrimSpace(s)
	if strings.HasPrefix(s, "W/") || strings.HasPrefix(s, "w/") {
		s = s[2:]
	}
	s, _ = UnquoteETag(s)
	if s == "" || strings.Trim(s, "0123456789") != "" {
		return 0, errors.New(`want a revision such as 7, or an ETag such as "7"`)
	}
	return Uint(s)
}

// sizeUnits has the bytes of each unit, without its final b.
var sizeUnits = map[string]int64{
	"": 1, "byte": 1, "bytes": 1,
	"k": 1e3, "m": 1e6, "g": 1e9, "t": 1e12, "p": 1e15,
	"ki": 1 << 10, "mi": 1 << 20, "gi": 1 << 30, "ti": 1 << 40, "pi": 1 << 50,
}

// Size parses a number of bytes: plain (1048576), with a unit that is a power of 1024 (1.5GiB, 8Mi), or with a unit
// that is a power of 1000 (64MB, 512M). It rounds down to a byte. A size is never negative.
func Size(s string) (int64, error) {
	const want = "want a size such as 1048576, 8MiB or 64MB"
	s, negative := cutSign(s)
	n, unit := cutDecimal(s)
	factor, known := sizeUnits[strings.TrimSuffix(strings.ToLower(unit), "b")]
	if n == nil || !known {
		return 0, errors.New(want)
	}
	if _, err := whole(strings.TrimSuffix(s, unit)); err != nil && factor == 1 {
		return 0, errors.New(want + " (a fraction needs a unit)")
	}
	bytes := floor(n.Mul(n, big.NewRat(factor, 1)))
	switch {
	case negative || !bytes.IsInt64():
		return 0, rangeError("want a size from 0 to 8191PiB")
	case bytes.Sign() == 0 && n.Sign() != 0: // 0 often means no limit
		return 0, rangeError("want a size of 0 or at least one byte")
	}
	return bytes.Int64(), nil
}
