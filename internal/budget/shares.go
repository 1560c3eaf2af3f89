package budget

const (
	// storeBytes is the memory that the shares leave to the stores, if the node has twice as much. In a container,
	// the stores also have the quarter that is beyond the Go runtime's limit.
	storeBytes = 64 << 20
	// Beyond these sizes, Shares.Inflight grows more slowly, and Shares.Headers not at all.
	ampleInflightBytes = 256 << 20
	ampleHeaderBytes   = 32 << 20
)

// Shares divides the memory of a node among the uses that clients can fill. All fields are bytes.
//
// Invariant (shares add up): with all shares full at once, memory is left for the stores.
type Shares struct {
	// Inflight is the default of max-inflight-bytes, of which the accounts of a Budget are multiples.
	Inflight int64
	// Waits, Headers, Ledgers and Backlog are the capacities of the accounts of listener.Pool with these names.
	Waits, Headers, Ledgers, Backlog int64
	// Streams is for the streams that HTTP/2 connections borrow. Backlog lets all of them wait with full windows, so
	// the calls of a few connections never fill it, however many they are.
	Streams int64
	// Workers is for the watches of etcd's API that are sending, and Runs for the events that their streams queue.
	Workers, Runs int64
}

// SharesOf returns the shares of a node with so much memory.
func SharesOf(memoryBytes int64) Shares {
	all := max(memoryBytes/2, memoryBytes-storeBytes)
	part := all / 32
	return Shares{
		Inflight: max(min(4*part, ampleInflightBytes), part),
		Waits:    all / 3, Headers: min(part, ampleHeaderBytes), Ledgers: part, Backlog: 3 * part,
		Streams: part, Workers: part, Runs: part / 2,
	}
}
