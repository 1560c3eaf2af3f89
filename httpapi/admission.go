package httpapi

const (
	// requestWeight is the weight of a write besides its body: key, headers, command and its place in the proposal queue.
	requestWeight = 1 << 10
	// itemWeight is the memory of an item of a response, without its key and its value.
	itemWeight = 256
	// waitingBytes is the memory of a waiting request, for example one that waits for a leader: its goroutine, its
	// connection's buffers and its headers. It was measured with 20 000 such requests.
	waitingBytes = 14 << 10
	// adminRequests is how many requests about the cluster are served beyond the limit. An administrator must reach a node
	// whose clients all wait for a leader.
	adminRequests = 64
)

// admitRead admits an item of n bytes that is about to be read for the response. It stays in memory until the client has
// received it.
func (x *exchange) admitRead(n int) error { return x.hold.Keep(int64(n) + itemWeight) }
