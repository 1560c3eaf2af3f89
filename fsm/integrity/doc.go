// Package integrity checks that the data store holds what the log has put there. A checksum shows changed bytes, but
// not a record that is missing or stale. So each change also updates a Digest of all keys, and reading the keys must
// give the same digest: in the background (Scrub), in a received snapshot (Verify), and in a backup (Tally).
//
// Invariants:
//
//   - same data, same digest: it depends only on the keys of a revision, not on the order or the bundling of changes.
//   - checks read the disk: no check uses a cache of records, and none writes.
//
// # The set hash
//
// [LtHash] is the set hash of the digest (Lewi, Kim, Maykov, Weis: "Securing Update Propagation with Homomorphic
// Hashing", 2019) with 1024 lanes of 16 bits.
//
// An element is the key of AES-256 in counter mode, from a counter of zero, and the key stream is the element's vector.
// The hash of a set is the lane-wise sum of its elements' vectors. So the cost of adding or removing an element does
// not depend on the size of the set, and the order of the elements does not matter.
package integrity
