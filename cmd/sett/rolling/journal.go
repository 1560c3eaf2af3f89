package rolling

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/kv"
)

const (
	journalFormat = 1
	journalPrefix = "rolling-restore-"
)

// Server is a member as it was before the rolling restore.
type Server = kv.RollingServer

// journal is this machine's file about the rolling restore of one cluster. It shows that the run was here, and has the
// addresses of the other nodes.
type journal struct {
	Format    int      `json:"format"`
	Cluster   string   `json:"cluster"`
	Source    Source   `json:"source"`
	Endpoints []string `json:"endpoints"`
	kv.RollingRestore
}

func journalPath(dir, cluster string) string {
	return filepath.Join(dir, journalPrefix+url.QueryEscape(cluster)+".json")
}

// readJournal returns the zero journal if the file does not exist.
func readJournal(path string) (j journal, err error) {
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return j, nil
	}
	if err != nil {
		return j, err
	}
	if json.Unmarshal(data, &j) != nil || j.Format != journalFormat {
		return j, fmt.Errorf("%s is corrupt, or from a newer version of sett; "+
			"delete it, and give --continue", path)
	}
	return j, nil
}

func (j journal) write(dir string) error {
	data, err := json.MarshalIndent(j, "", "  ")
	if err == nil {
		err = files.Replace(journalPath(dir, j.Cluster), append(data, '\n'))
	}
	if err != nil {
		return fmt.Errorf("record the progress: %w", err)
	}
	return nil
}

// journalAt returns the newest journal in dir that names the endpoint, or the zero journal.
func journalAt(dir, endpoint string) (newest journal) {
	entries, _ := os.ReadDir(dir) // the lock reports an unusable directory
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), journalPrefix) || filepath.Ext(e.Name()) != ".json" {
			continue
		}
		j, err := readJournal(filepath.Join(dir, e.Name()))
		if err == nil && slices.Contains(j.Endpoints, endpoint) && j.Began.After(newest.Began) {
			newest = j
		}
	}
	return newest
}
