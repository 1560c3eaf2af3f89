// Package badgerfile reads and writes the files of Badger's own DB.Backup and DB.Load, with the plain keys and values
// of a program that embeds Badger. Badger v2, v3 and v4 share the format.
package badgerfile
