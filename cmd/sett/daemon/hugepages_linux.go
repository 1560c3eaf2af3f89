package daemon

import (
	"os"
	"runtime/debug"
	"strings"
	"syscall"
)

const (
	// hugeHeapBytes is where the huge pages of the heap end. The runtime fills its lowest addresses first, so they are
	// the part that it uses most. It also bounds the memory that half-empty huge pages can waste. Where memory is
	// plenty, the caches are added and the sum is doubled, to leave space for garbage, up to maxHugeBytes.
	hugeHeapBytes = 128 << 20
	maxHugeBytes  = 1 << 30
	// smallHeapBytes is the start of the heap, which gets no huge pages. Half-empty ones would double the memory of an
	// idle node.
	smallHeapBytes = 64 << 20
	// hugePieceBytes is the size of one allocation. The runtime clears all of an allocation if any of its pages was used
	// before, so a single big one could become resident.
	hugePieceBytes = 2 << 20
)

// adviseHugePages asks the kernel for huge pages for a heap that grows, unless memory is scarce. Many systems give them
// only on request, and the runtime makes none. Untouched slices make it map the range; the advice outlasts them.
func adviseHugePages(cacheBytes int64) {
	size, limit := int64(hugeHeapBytes), debug.SetMemoryLimit(-1)
	if limit < 3*hugeHeapBytes || strings.Contains(os.Getenv("GODEBUG"), "disablethp=1") {
		return
	}
	if limit >= 8*hugeHeapBytes {
		size = min(2*(size+cacheBytes), maxHugeBytes, limit/3)
	}
	pieces := make([][]byte, size/hugePieceBytes)
	defer debug.FreeOSMemory()
	for i := range pieces {
		pieces[i] = make([]byte, hugePieceBytes)
	}
	for _, piece := range pieces[smallHeapBytes/hugePieceBytes:] {
		_ = syscall.Madvise(piece, syscall.MADV_HUGEPAGE) // only slower without
	}
}
