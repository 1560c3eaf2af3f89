package dbdir

import (
	"fmt"
	"path/filepath"

	"github.com/settkv/sett/internal/base/files"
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
