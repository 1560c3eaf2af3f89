package input

import (
	"math/big"
	"strings"
)

// sizeUnits has the bytes of each unit, without its final b.
var sizeUnits = map[string]int64{
	"": 1, "byte": 1, "bytes": 1,
	"k": 1e3, "m": 1e6, "g": 1e9, "t": 1e12, "p": 1e15,
	"ki": 1 << 10, "mi": 1 << 20, "gi": 1 << 30, "ti": 1 << 40, "pi": 1 << 50,
}

// Size parses a number of bytes: plain (1048576), with a unit that is a power of 1024 (1.5GiB, 8Mi), or with a unit
// that is a power of 1000 (64MB, 512M). It rounds down to a byte. A size is never negative.
func Size(s string) (int64, error) {
	const want = "a size such as 1048576, 8MiB or 64MB"
	s, negative := cutSign(s)
	n, unit := cutDecimal(s)
	factor, known := sizeUnits[strings.TrimSuffix(strings.ToLower(unit), "b")]
	if n == nil || !known {
		return 0, malformed(s, want)
	}
	if _, err := whole(strings.TrimSuffix(s, unit)); err != nil && factor == 1 {
		return 0, malformed(s, want+" (a fraction needs a unit)")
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
