package kv

import (
	"iter"
	"strings"
)

// A directory is a prefix of keys that ends in a slash and has MaxDirectoryBytes bytes at most. The empty prefix is the directory
// of all keys.
const (
	// MaxDirectoryLevels is the number of slashes up to which every directory is counted.
	MaxDirectoryLevels = 3
	// MaxDirectoryBytes keeps the counters of a long key small compared with the key.
	MaxDirectoryBytes = 128
	// MaxQuotas bounds the number of directories with a quota.
	MaxQuotas = 1000
	// MaxUsageLimit bounds the directories of one response.
	MaxUsageLimit = 10_000
)

// Usage is what a directory holds: its keys, and the bytes of these and their values.
type Usage struct {
	Directory   string
	Keys, Bytes uint64
	Quota       Quota
}

// Quota bounds what a directory may hold. A field that is 0 is no bound.
type Quota struct {
	Keys  uint64 `json:"keys,omitzero"`
	Bytes uint64 `json:"bytes,omitzero"`
}

// DirectoryQuota is the quota of a directory. The zero quota is none.
type DirectoryQuota struct {
	Directory string
	Quota
}

// Directories returns the directories of a key with up to MaxDirectoryLevels slashes, the shortest first.
// Without the bound MaxDirectoryBytes, a delete of 64 MiB of keys of 4 KiB could take 640 MB of memory on every node.
func Directories(key string) iter.Seq[string] {
	key = key[:min(len(key), MaxDirectoryBytes)]
	return func(yield func(string) bool) {
		for end, level := 0, 0; yield(key[:end]) && level < MaxDirectoryLevels; level++ {
			i := strings.IndexByte(key[end:], '/')
			if i < 0 {
				return
			}
			end += i + 1
		}
	}
}

// CheckDirectory returns an error if name is not a directory.
func CheckDirectory(name string) error {
	if name != "" && !strings.HasSuffix(name, "/") || len(name) > MaxDirectoryBytes {
		return NotApplied(CodeInvalidArgument, "%.100q is not a directory; a directory is a prefix that ends in a slash and has at most %d bytes", name, MaxDirectoryBytes)
	}
	return nil
}
