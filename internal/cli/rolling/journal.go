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
	"time"

	"github.com/settkv/sett/internal/base/files"
	"github.com/settkv/sett/kv"
)

const (
	journalFormat = 1
	journalPrefix = "rolling-restore-"
)

// Server is a member as it was before the rolling restore. With an empty disk, the node gets another ServerID.
type Server struct {
	ID       string `json:"id"`
	ServerID string `json:"server_id"`
	Voter    bool   `json:"voter"`
}

// journal records the progress of the rolling restore of one cluster.
type journal struct {
	Format    int       `json:"format"`
	Cluster   string    `json:"cluster"`
	Began     time.Time `json:"began"`
	Written   time.Time `json:"written"`
	Source    Source    `json:"source"`
	Endpoints []string  `json:"endpoints"`
	// Base is the revision of the cluster's last restore, or 0. Until Restored is set, that is the one before this run.
	Base     kv.Revision `json:"base"`
	Restored bool        `json:"restored"`
	Done     []string    `json:"done"`
	Left     []Server    `json:"left"`
	// Step is the progress of Left[0].
	Step step `json:"step"`
}

type step string

const (
	untouched step = ""
	removing  step = "removing" // the server may be removed, and its disk erased
	replaced  step = "replaced" // the Replacer has succeeded
)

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
			"if you delete it, the command restores the backup again", path)
	}
	return j, nil
}

func (j journal) write(dir string) error {
	j.Written = time.Now()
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
