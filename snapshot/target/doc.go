// Package target stores backup files in a directory, or in a bucket on S3 or an S3-compatible server.
//
// minio-go transfers the files of a bucket. The AWS SDK parses the profiles and fetches the credentials. This
// package chooses their source, in the order of the SDK; docs/develop/dependencies.md says why.
//
// Invariants:
//
//   - A file is visible under its name only when it is complete and the target has confirmed it.
//   - A configured source of credentials that fails is an error. The next one is not tried: it may be another identity.
//   - All requests use the bucket's transport or a copy of it, and so its root certificates and timeouts.
//   - With AWS_EC2_METADATA_DISABLED, no request goes to the instance metadata service.
//   - Errors contain no secrets.
//
// The package does not interpret the files. Package schedule and the command line use it.
package target
