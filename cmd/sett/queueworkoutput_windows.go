package main

import "io"

// lacksReader returns false, because Windows can't poll a pipe.
func lacksReader(io.Writer) bool { return false }
