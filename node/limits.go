package node

import (
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
	"runtime/debug"
	"strings"

	"github.com/pbnjay/memory"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/files"
)

// FitDefaults sizes the defaults of l for the memory and the files that a node in this process may use. The Go
// runtime's memory limit must be set before.
func FitDefaults(l *config.Loaded) {
	l.FitMemory(nodeMemoryBytes())
	if f, err := measureFiles(&dataDir{root: l.Config.DataDir}); err == nil { // Open returns these errors
		l.FitOpenFiles(f.conns)
	}
}

// assumedMemoryBytes stands for the machine's memory on systems that don't report it.
const assumedMemoryBytes = 2 << 30

// nodeMemoryBytes returns the memory that the node may use: the Go runtime's memory limit, which the program sets from its
// control group, or the machine's memory if that is less. The guards take their sizes from it.
func nodeMemoryBytes() int64 {
	machine := int64(memory.TotalMemory())
	if machine <= 0 {
		machine = assumedMemoryBytes
	}
	return min(debug.SetMemoryLimit(-1), machine)
}

const (
	// spareDescriptors are reserved for connections to other nodes and for temporary files.
	spareDescriptors = 512
	// minConns is the smallest number of client connections with which a node starts.
	minConns = 64
	// fewConns is the number of connections below which a default that the limit has lowered gets a warning.
	fewConns = 16384
)

// maxConns returns how many connections clients may open. The other file descriptors are left for the data, because the
// stores fail if they can't create a file. Go's runtime has already raised the soft limit to the hard limit.
func (n *Node) maxConns() (int, error) {
	f, err := measureFiles(n.dir)
	want := n.cfg.MaxConnections
	if err == nil && (f.conns < want || f.conns == want && want < fewConns) {
		n.log.Warn("the limit on open files allows only few client connections; raise it (LimitNOFILE in systemd, --ulimit nofile in Docker)",
			"limit", f.limit, "data_files", f.data, "client_connections", f.conns)
	}
	return min(f.conns, want), err
}

// openFiles is the process's limit on open files, the number of data files, and the connections that fit.
type openFiles struct {
	limit       uint64
	data, conns int
}

func measureFiles(dir *dataDir) (f openFiles, err error) {
	if f.limit, err = files.OpenLimit(); err != nil {
		return f, fmt.Errorf("read the limit on open files: %w", err)
	}
	for _, place := range dir.places() {
		f.data += countFiles(place)
	}
	f.conns, err = connsWithin(f.limit, math.MaxInt, f.data)
	return f, err
}

// countFiles returns the number of tables and value logs below dir. It leaves out data that stays closed: what was given up,
// and what an upgrade has left. It ignores directories that it can't read: they hold no data of this node, or the stores
// return the error.
func countFiles(dir string) (n int) {
	_ = files.Walk(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && filepath.Clean(path) != filepath.Clean(dir) && (strings.HasPrefix(d.Name(), lostPrefix) || d.Name() == formerName || d.Name() == upgradeName) {
			return fs.SkipDir
		}
		if err == nil && (strings.HasSuffix(d.Name(), ".sst") || strings.HasSuffix(d.Name(), ".vlog")) {
			n++
		}
		return nil
	})
	return n
}

// connsWithin returns how many of want connections fit under a limit on descriptors. It reserves two descriptors for each
// data file, because an install makes a second copy of the data.
//
// A node that has worked under this limit must not stay down after a crash. So connsWithin fails only for a limit that is
// too low for an empty node, or that is below the number of data files, all of which a running node holds open.
func connsWithin(limit uint64, want, dataFiles int) (int, error) {
	if limit < uint64(max(dataFiles, spareDescriptors+minConns)) {
		return 0, fmt.Errorf("this process may open %d files, but needs %d for the %d files of its data and some connections: raise the limit (ulimit -Hn in a shell, LimitNOFILE in systemd, --ulimit nofile in Docker)",
			limit, dataFiles+spareDescriptors+minConns, dataFiles)
	}
	left := int(min(limit, math.MaxInt)) - 2*dataFiles - spareDescriptors
	return min(max(left, minConns), want), nil
}
