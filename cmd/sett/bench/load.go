package bench

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
)

// Op is a kind of request.
type Op int

// The kinds of requests.
const (
	Put Op = iota
	Get
	opCount
)

var opNames = []string{Put: "put", Get: "get"}

func (o Op) String() string { return opNames[o] }

// Mix has the weight of each Op.
type Mix [opCount]int

const maxWeight = 1_000_000

// ParseMix parses weights such as "put=20,get=80". A name alone has the weight 1.
func ParseMix(text string) (Mix, error) {
	var m Mix
	var seen [opCount]bool
	for part := range strings.SplitSeq(text, ",") {
		name, weight, weighted := strings.Cut(part, "=")
		op := slices.Index(opNames, input.Word(name))
		if op < 0 {
			return m, fmt.Errorf("unknown operation %q; want put or get, as in put=20,get=80", name)
		}
		if seen[op] {
			return m, fmt.Errorf("%s appears twice", Op(op))
		}
		seen[op], m[op] = true, 1
		if weighted {
			n, err := input.Uint(weight)
			if err != nil || n > maxWeight {
				return m, fmt.Errorf("the weight of %s is %q; want a whole number from 0 to %d", Op(op), weight, maxWeight)
			}
			m[op] = int(n)
		}
	}
	if m == (Mix{}) {
		return m, errors.New("all weights are 0")
	}
	return m, nil
}

func (m Mix) String() string { return fmt.Sprintf("put=%d,get=%d", m[Put], m[Get]) }

func (m Mix) pick(rng *rand.Rand) Op {
	if rng.IntN(m[Put]+m[Get]) < m[Put] {
		return Put
	}
	return Get
}

// MaxKeys is the highest Load.Keys. The number of a key has nine digits.
const MaxKeys = 1_000_000_000

// Load describes the keys and the requests of a measurement.
type Load struct {
	// Prefix begins each key, and nine digits from 0 to Keys-1 end it. Each request chooses a key at random.
	Prefix string
	Keys   int
	// ValueBytes is the size of a value. Each put has new random letters.
	ValueBytes  int
	Mix         Mix
	Consistency kv.Consistency
	// Clients is the highest number of requests in flight.
	Clients  int
	Duration time.Duration
	// Rate is the number of requests a second of an open loop. 0 means a closed loop.
	Rate float64
	// Progress, if not nil, is called when Run has connected its clients, and then every second.
	Progress func(Progress)
}

// Progress describes a Run so far.
type Progress struct {
	Elapsed       time.Duration
	Count, Errors int64
}

// Key returns the key with the number i.
func (l Load) Key(i int) string { return fmt.Sprintf("%s%09d", l.Prefix, i) }

// Letters returns n random lower-case letters.
func Letters(rng *rand.Rand, n int) []byte {
	letters := make([]byte, n)
	var bits uint64
	for i := range letters {
		if i%8 == 0 {
			bits = rng.Uint64()
		}
		letters[i], bits = 'a'+byte((bits&0xff)*26>>8), bits>>8
	}
	return letters
}

func newRand() *rand.Rand { return rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64())) }
