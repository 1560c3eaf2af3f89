package dbdir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/settkv/sett/internal/files"
)

// LogHeaderBytes is the size of a value log's header: the key id and the base of the initialisation vectors.
const LogHeaderBytes = 20

// ValueLogs returns the paths of the value-log files in dir, oldest first.
func ValueLogs(dir string) ([]string, error) {
	entries, err := files.ReadDir(dir) // filepath.Glob would find nothing if dir contains "["
	if err != nil {
		return nil, err
	}
	var logs []string
	for _, f := range entries { // sorted by name; all names have six digits, so this is the numeric order
		if filepath.Ext(f.Name()) == ".vlog" {
			logs = append(logs, filepath.Join(dir, f.Name()))
		}
	}
	return logs, nil
}

// LogPath returns the path of the value-log file with the given id.
func LogPath(dir string, id uint64) string { return filepath.Join(dir, fmt.Sprintf("%06d.vlog", id)) }

// TableFiles lists the ids of the table files in dir and counts its value logs.
func TableFiles(dir string) (ids map[uint64]bool, vlogs int, err error) {
	entries, err := files.ReadDir(dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil, 0, nil
	}
	if err != nil {
		return nil, 0, err
	}
	ids = make(map[uint64]bool)
	for _, e := range entries {
		switch filepath.Ext(e.Name()) {
		case ".vlog":
			vlogs++
		case ".sst":
			// Badger never creates a name that is no number, and ignores it.
			if id, err := strconv.ParseUint(strings.TrimSuffix(e.Name(), ".sst"), 10, 64); err == nil {
				ids[id] = true
			}
		}
	}
	return ids, vlogs, nil
}

// DropCached asks the kernel to drop the files below dir from the page cache, so that the next read goes to the disk.
// It ignores errors, and does nothing on systems other than Linux.
func DropCached(dir string) {
	_ = files.Walk(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			if f, err := os.Open(path); err == nil {
				AdviseDontNeed(f)
				_ = f.Close()
			}
		}
		return nil
	})
}
