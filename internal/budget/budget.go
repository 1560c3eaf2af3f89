package budget

import "crypto/sha256"

const (
	// FreeBytes is how much a response may hold without an account. The limits of requests and watches bound the sum.
	FreeBytes = 8 << 10
	// SmallBytes is the most that a response holds in the accounts small and streamed.
	SmallBytes = 256 << 10
)

// Budget is the memory of one node for requests and responses. It is safe for concurrent use.
type Budget struct {
	// Requests holds bodies and commands, and Streams the buffers of responses that last as long as their clients want.
	Requests, Streams *Account

	small, streamed, values *Account
	// Guarded by values.mu.
	shared map[[sha256.Size]byte]*sharedValue
}

// New returns the budget for the setting max-inflight-bytes.
func New(inflightBytes int64) *Budget {
	requests := NewAccount(inflightBytes)
	requests.allowance = inflightBytes / 8 // it admits one request of any size, and leaves that much for the others
	return &Budget{
		Requests: requests, Streams: NewAccount(inflightBytes / 2),
		small: NewAccount(inflightBytes / 4), streamed: NewAccount(inflightBytes / 8), values: NewAccount(inflightBytes - inflightBytes/4),
		shared: map[[sha256.Size]byte]*sharedValue{},
	}
}

// ResponseBytes returns what all responses hold.
func (b *Budget) ResponseBytes() int64 {
	return b.Streams.Used() + b.small.Used() + b.streamed.Used() + b.values.Used()
}

// Waiting returns the number of responses that wait for memory.
func (b *Budget) Waiting() int { return b.values.Waiting() }

// Value is memory that is about to be spent.
type Value struct {
	Bytes int64
	// Shared is the hash of a value whose readers all use the same memory. Such a value counts once. It is zero for others.
	Shared [sha256.Size]byte
}

func (v *Value) isShared() bool { return v.Shared != [sha256.Size]byte{} }

// sharedValue is a Value that some holds share. It counts for the token of the first.
type sharedValue struct {
	Value
	token string
	holds int
}
