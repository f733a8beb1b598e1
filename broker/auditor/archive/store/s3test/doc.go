// Package s3test runs a real S3 server for tests: SeaweedFS or MinIO, on loopback, with authentication enabled.
//
// No shipped program imports it. packaging/doc/dev/testing.md explains how to get the server. Read server.go first.
package s3test
