// Package laptop has the tests that also run on macOS and Windows. They use the real programs, and need only Go and ssh.
package laptop
