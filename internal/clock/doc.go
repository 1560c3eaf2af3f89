// Package clock has the cluster's time, and its relation to the time of day.
//
// # The time of a node
//
// A [Clock] tracks the cluster time on one node, in milliseconds. It reads only the monotonic clock, and holds no
// replicated state: the state machine knows the time only from the stamps that the leader puts on entries.
//
// # The time of day
//
// [Corrections] convert between cluster time and the time of day. They read no clock.
//
// The cluster clock never goes back and never jumps while the cluster runs, so expiry and the order of stored data go
// by it. The time of day is that of the majority of the wall clocks. Users read and type it. See docs/design/data.md.
package clock
