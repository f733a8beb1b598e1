// Package s3test runs a real S3 server for tests: SeaweedFS, on loopback, with authentication on.
//
// It is test support. packaging/doc/dev/testing.md says where the server comes from.
package s3test
