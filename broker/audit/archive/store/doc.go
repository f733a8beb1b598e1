// Package store keeps files that never change: in a directory, or in an S3-compatible bucket. It knows nothing of what
// is in them, and can neither replace nor delete one.
//
// A bucket's endpoint, region and keys come from the variables and files that the AWS command line reads. No instance
// metadata service is asked, and no redirect is followed.
//
// Read place.go first.
package store
