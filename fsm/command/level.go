package command

import "github.com/settkv/sett/internal/feature"

// Level returns the feature level that the kind of a valid command needs. The command must not be proposed while the
// cluster's level is lower.
func Level(cmd []byte) uint64 {
	c, err := Parse(cmd)
	if err != nil {
		return feature.Base
	}
	return c.level
}

// MaxMetadataBytes is the size of the biggest record that takes only one value of the data store.
const MaxMetadataBytes = 256 << 10
