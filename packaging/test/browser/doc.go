//go:build browser

// Package browser contains end-to-end tests of the web UI and the mobile approval server, which run the real programs
// against Debian's Chromium. It also takes the screenshots for `make pictures` and has the benchmarks for the pages.
// It never boots a machine; tests that require a host are in packaging/lab. Read deployment_test.go first.
package browser
