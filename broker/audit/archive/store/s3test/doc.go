// Package s3test runs a real S3 server for tests: SeaweedFS, on loopback, with authentication enabled.
//
// No shipped program imports it. packaging/doc/dev/testing.md explains how to get the server. The code is in server.go.
package s3test
