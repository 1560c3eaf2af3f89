// Package awsconfig finds the region, endpoints and credentials for S3 in the places that the AWS tools use.
//
// The first configured source supplies the credentials: the environment, a profile, a web identity, a container role, or
// an instance role.
//
// Invariants:
//
//   - A configured source that fails is an error. The next source is not tried, because it may be another identity.
//   - With AWS_EC2_METADATA_DISABLED, no request goes to the instance metadata service.
//   - Errors contain no secrets.
//
// The package uses minio-go's providers for assumed roles and single sign-on. It does not use minio-go's
// chain, which ignores AWS_EC2_METADATA_DISABLED, the endpoint variables and the roles of profiles, and which sends
// unsigned requests if it finds no credentials.
package awsconfig
