package supervise

import "io"

// LacksReader returns false, because Windows can't poll a pipe.
func LacksReader(io.Writer) bool { return false }
