// Package settsource lets a standby follow another cluster of Sett through that cluster's HTTP API
// (docs/design/standby.md).
//
// All data arrives as backup files with manifests, and the changes as a stream of small journals. A revision is passed
// on only after the checksum of its journal was verified. Each call takes one round trip while its endpoint works.
//
// The package does not use package client, which would have to export these routes. It tries each endpoint once, and
// leaves further retries to the follower.
package settsource
