// Package cmd tests the repository's own rules: imports, the trusted list, comments, the reason for each dependency, and
// that documents name what exists. Its folders are the programs. Read imports_test.go first.
package cmd
