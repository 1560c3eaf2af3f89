package node

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/snapshot/target"
)

// targetPatience is how long a start waits for the directory of the backup target. One that hangs is not on the
// disk of the data.
const targetPatience = 2 * time.Second

// volumeFacts describes the file systems of this node, and whether its backup target lies in the data directory.
func (n *Node) volumeFacts() (v health.Volumes, targetInData bool) {
	mounts, _ := os.ReadFile("/proc/self/mounts") // only Linux has it
	places := n.dir.places()
	for _, dir := range places {
		if why := unsafeMount(string(mounts), resolved(dir)); why != "" {
			v.Unsafe = why
		}
	}
	if at := n.cfg.BackupTarget; at != "" && !target.Remote(at) {
		v.HoldBackups = unlessHanging(targetPatience, func() bool {
			return slices.ContainsFunc(places, func(dir string) bool { return sameVolume(dir, at) })
		})
		targetInData = unlessHanging(targetPatience, func() bool {
			_, named := files.Within(n.cfg.DataDir, at) // it may not exist yet
			_, linked := files.Within(resolved(n.cfg.DataDir), resolved(at))
			return named || linked
		})
	}
	return v, targetInData
}

// unlessHanging returns the result of look, or false after patience. A network directory without its server blocks
// every call, and the node must start and stop all the same.
func unlessHanging(patience time.Duration, look func() bool) bool {
	result := make(chan bool, 1)
	go func() { result <- look() }()
	select {
	case found := <-result:
		return found
	case <-time.After(patience):
		return false
	}
}

// mountEscapes undoes the escapes of the kernel's list of mounts.
var mountEscapes = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)

// unsafeMount returns why the file system of path may not keep what was synced, or "". mounts is the kernel's list.
func unsafeMount(mounts, path string) string {
	var point, kind string
	var options []string
	for line := range strings.Lines(mounts) {
		fields := strings.Split(line, " ")
		if len(fields) < 4 {
			continue
		}
		at := mountEscapes.Replace(fields[1])
		if _, inside := files.Within(at, path); inside && len(at) >= len(point) {
			point, kind = at, fields[2]
			options = strings.Split(fields[3], ",")
		}
	}
	switch {
	case kind == "tmpfs", kind == "ramfs":
		return "in memory (" + kind + "), so a reboot deletes it"
	case kind == "overlay":
		return "in a container's own files, so it is deleted with the container"
	case slices.Contains(options, "nobarrier"):
		return "on a file system with nobarrier, so a power cut can lose acknowledged writes"
	case slices.Contains(options, "data=writeback"):
		return "on a file system with data=writeback, so its Raft log can count as corrupt after a power cut"
	}
	return ""
}

// sameVolume reports whether two paths are on one file system. A path that is absent is on that of its parent.
func sameVolume(a, b string) bool {
	infoA, infoB := nearest(a), nearest(b)
	return infoA != nil && infoB != nil && files.SameVolume(infoA, infoB)
}

// nearest describes path or the first of its parents that exists. It returns nil if none can be read.
func nearest(path string) fs.FileInfo {
	info, err := os.Stat(path)
	if parent := filepath.Dir(path); err != nil && parent != path {
		return nearest(parent)
	}
	return info
}
