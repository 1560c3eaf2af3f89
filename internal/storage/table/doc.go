// Package table reads and writes single tables in Badger's format. A table is a file of sorted entries, in blocks, with an
// index at its end. Badger's own reader takes a corrupt block for the end of its table, and keeps whole indexes in memory.
// This one reports corruption, and keeps only an outline of each index.
//
// A Builder writes tables. A Reader reads those of an open database, through a Search for one key or a Scan for many. A
// File and a Scrub verify tables by their paths, without Badger. Package tree decides which tables to read or write.
//
// Invariants:
//
//   - verified reads: a block or a page of an index is copied into memory and compared with its checksum before any of it
//     is used. Caches hold only such copies. A mismatch is an error that matches dbdir.ErrCorrupt, never a missing key.
//   - Badger's format: for the same entries and block limits, a Builder writes the bytes that Badger's builder writes.
//   - bounded memory: a Builder holds one chunk of its table. When readers hold too many blocks together, a Scan that
//     rests frees its own, and a Recent takes no more.
//
// It maps no file. Even with MADV_RANDOM, one block would take several page faults in a row.
package table
