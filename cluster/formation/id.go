package formation

import (
	"strings"

	"github.com/google/uuid"
)

// A cluster id is a UUID whose version says how the cluster began. Every member has the id, at any feature level and in
// any version of Sett. The ids from before 0.1.0, of converted data and of recovered clusters have version 4.
const (
	plainUUIDVersion = 5 // formed without a token
	tokenUUIDVersion = 8 // formed with a token
)

// newClusterID returns a random cluster id that ends in the hash of a token, unless that is "".
func newClusterID(hash string) string {
	id, version := uuid.New(), byte(tokenUUIDVersion)
	if hash == "" {
		version = plainUUIDVersion
	}
	id[6] = id[6]&0x0f | version<<4
	text := id.String()
	return text[:len(text)-len(hash)] + hash
}

// restoreMark precedes the hash of Origin.restore at the end of the id of a cluster that restored members have formed.
// 0.1.0 wrote none, so a member that first starts with a later version joins such a cluster only with an empty disk.
const restoreMark = "5e-e7cd"

// proposedID returns a new id for a cluster that this node forms.
func (f *Formation) proposedID() string {
	hash := f.Origin().restore()
	if hash == "" {
		return newClusterID(f.cfg.founderToken())
	}
	id, end := newClusterID(""), restoreMark+hash
	return id[:len(id)-len(end)] + end
}

// RestoreOf returns the hash of Origin.restore in a cluster id, or "" if the id has none.
func RestoreOf(clusterID string) string {
	at := max(len(clusterID)-2*tokenHashBytes, 0)
	if !strings.HasSuffix(clusterID[:at], restoreMark) {
		return ""
	}
	return clusterID[at:]
}

// FormedWithUndo reports whether the cluster was formed by a version of Sett that has undo.
func FormedWithUndo(clusterID string) bool {
	id, err := uuid.Parse(clusterID)
	return err == nil && (id.Version() == plainUUIDVersion || id.Version() == tokenUUIDVersion)
}
