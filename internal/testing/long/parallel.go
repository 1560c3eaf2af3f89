package long

import (
	"flag"
	"strconv"
)

// Parallel sets the default of -parallel to n. Call it in TestMain of a package whose tests mostly wait, so that more of
// them run at once than there are CPUs. Under the race detector, which needs several times the CPU, it sets at most 4.
func Parallel(n int) {
	if raceDetector() {
		n = min(n, 4)
	}
	if err := flag.Set("test.parallel", strconv.Itoa(n)); err != nil {
		panic(err)
	}
}
