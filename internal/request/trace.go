package request

import (
	"time"
)

// Trace records which node served a request and how long each stage took.
type Trace struct {
	// By is the id of the node that served the request, or "" if the node that received it did.
	By        string
	Forward   time.Duration
	Queue     time.Duration
	Replicate time.Duration
	Apply     time.Duration
	Read      time.Duration
}
