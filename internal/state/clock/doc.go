// Package clock tracks the cluster time on one node, in milliseconds. It reads only the monotonic clock, and holds no
// replicated state: the state machine knows the time only from the stamps that the leader puts on entries.
package clock
