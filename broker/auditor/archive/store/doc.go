// Package store keeps immutable files in an archive location, which is a directory or an S3-compatible bucket. It does
// not interpret their content, and its API offers no call to replace or delete a stored file. If a server refuses
// conditional writes, two racing writers can still overwrite each other, so the bucket must then have versioning
// enabled.
//
// A bucket's endpoint, region and credentials come from the same variables and files as for the AWS CLI. The package
// itself never asks an instance metadata service for credentials (a credential_process may), and never follows an HTTP
// redirect.
//
// Read location.go first.
package store
