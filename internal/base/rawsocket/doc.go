// Package rawsocket reads and writes TCP sockets without telling Go's scheduler of each system call (ADR 0024).
//
// The sockets never block. An ordinary call still wakes the runtime's monitor thread, which then polls every 20 µs and
// hands the caller's processor to another thread.
package rawsocket
