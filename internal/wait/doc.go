// Package wait has contexts and timers. It waits for a time that a context can cut short, and measures time without the
// pauses of the process. A [DeadlineContext] costs no timer until somebody waits for it.
package wait
