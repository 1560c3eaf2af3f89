package datadir

// chown does nothing, because no node runs on Windows.
func (*Dir) chown(string) error { return nil }
