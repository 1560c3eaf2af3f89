package queues

// Waiting returns the number of waiters for a queue, once one of them is the first.
func (w *Waiters) Waiting(queue string) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	if l := w.lines[queue]; l != nil && len(l.first) > 0 {
		return l.members
	}
	return 0
}

// Lines returns the number of queues that have a line.
func (w *Waiters) Lines() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.lines)
}
