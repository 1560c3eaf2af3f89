package datadir

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/internal/roster"
)

// RecordName is the file of the Record.
const RecordName = "etcd-origin.json"

// Fingerprint identifies the content of etcd's files. Each run of etcd changes it.
type Fingerprint struct {
	Cluster  uint64 `json:"cluster"`
	Member   uint64 `json:"member"`
	Applied  uint64 `json:"applied"`
	Revision uint64 `json:"revision"`
	Checksum uint32 `json:"log_checksum"`
}

// Record says where a directory's data comes from, and who owns the directory. Sett 0.1.0 reads Files and Done.
type Record struct {
	// Files is zero if the member has never had files of etcd.
	Files Fingerprint `json:"files"`
	// Modified is the Unix time that etcd's database had at the last start of Sett 0.1.0, which gives this record's
	// file the same time.
	Modified int64 `json:"modified,omitempty"`
	// Done is set before the node serves its first client.
	Done bool `json:"done"`
	// Fenced is set before etcd's files leave their place. Files that appear there afterwards are new.
	Fenced bool `json:"fenced,omitempty"`
	// New is set from the first start in an unused directory until the node has a cluster. Without it, a fence
	// proves that there was data.
	New bool `json:"new,omitempty"`
	// Report replaces etcd's files while Fenced is set and Done is not.
	Report *Report `json:"report,omitempty"`
	// Aside names the directory into which etcd's files are moving.
	Aside string `json:"aside,omitempty"`
	// Successor is the id of the cluster of etcd for which HandBack has last written files.
	Successor uint64 `json:"successor,omitempty"`
	Flags
}

// Report is the knowledge of etcd's files that a member needs to complete a takeover.
type Report struct {
	Data     cluster.EtcdData      `json:"data"`
	Members  []roster.ListedMember `json:"members"`
	Self     roster.ListedMember   `json:"self"`
	Restored bool                  `json:"restored"`
}

// Flags are the settings of the member's last start that the way back needs. Paths come from Dir.Portable.
type Flags struct {
	WALDir      string `json:"wal_dir,omitempty"`
	KeyFile     string `json:"encryption_key_file,omitempty"`
	SecurePeers bool   `json:"secure_peers,omitempty"`
	// Home is the path of the data directory to which WALDir belongs. A copy has another path.
	Home string `json:"home,omitempty"`
}

// Pending reports whether a takeover has begun, and still needs etcd's files.
func (r Record) Pending() bool { return r.Files != Fingerprint{} && !r.Done && !r.Fenced }

// Open reads the record of the data directory root, if it has one. Only the holder of the node's lock may change it.
func Open(root string) (*Dir, error) {
	d := &Dir{root: root}
	b, err := os.ReadFile(d.Path(RecordName))
	if errors.Is(err, os.ErrNotExist) {
		return d, nil
	} else if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(b, &d.Record); err != nil {
		return nil, fmt.Errorf("read %s: %w; to go on with Sett's data, delete that file, and %s",
			d.Path(RecordName), err, KeepSett)
	}
	return d, nil
}

// Rewritten reports whether both etcd's database and its log were written after the last start of Sett 0.1.0. A restore
// does that, and no other tool of etcd. In a copy that has lost the times of all files, the result is false.
func (d *Dir) Rewritten() bool {
	modified := func(path string) int64 {
		if info, err := os.Stat(path); err == nil {
			return info.ModTime().Unix()
		}
		return 0
	}
	logs, _ := Logs(d.LogDir())
	return len(logs) > 0 && modified(d.Path(RecordName)) == d.Modified &&
		min(modified(Database(d.root)), modified(logs[0])) > d.Modified
}

// Save stores the record durably. It writes nothing if the record is unchanged, so a member starts on a full disk.
func (d *Dir) Save() error {
	b, err := json.Marshal(d.Record)
	if err != nil {
		return err
	}
	b = append(b, '\n')
	if old, err := os.ReadFile(d.Path(RecordName)); err == nil && bytes.Equal(old, b) {
		return d.sync(d.root)
	}
	return d.write(d.Path(RecordName), b)
}
