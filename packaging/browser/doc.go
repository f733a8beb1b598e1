//go:build browser

// Package browser tests both pages from outside: the real programs, in Debian's Chromium. It draws the pictures of
// `make pictures` and has the pages' benchmarks. It boots no machine; the tests that need a host are in packaging/lab.
// Read deployment_test.go first.
package browser
