// Package target stores backup files in a directory, or in a bucket on S3 or an S3-compatible server.
//
// Invariant: a file is visible under its name only when it is complete and the target has confirmed it.
//
// The package does not interpret the files. Package schedule and the command line use it.
package target
