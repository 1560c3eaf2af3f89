package datadir

// isLocked finds no lock, because no node runs on Windows.
func isLocked(string) (bool, error) { return false, nil }
