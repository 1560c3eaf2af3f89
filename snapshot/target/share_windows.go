package target

import "os"

// makeDir creates a directory in the target.
func (t directory) makeDir(name string) error { return os.Mkdir(t.path(name), 0o700) }

// share does nothing, because a file inherits the permissions of its directory.
func (directory) share(*os.File) {}
