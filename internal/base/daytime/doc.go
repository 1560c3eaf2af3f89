// Package daytime converts between cluster time and the time of day. It reads no clock.
//
// The cluster clock never goes back and never jumps while the cluster runs, so expiry and the order of stored data go
// by it. The time of day is that of the majority of the wall clocks. Users read and type it. See ADR 0014.
package daytime
