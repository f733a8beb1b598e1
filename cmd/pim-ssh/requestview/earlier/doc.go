// Package earlier describes a requester's previous grants of the same role, so that an approver can see how they were
// used. The CLI and the web pages both show it. It fetches and verifies nothing itself, and marks everything that no
// signature proves as unverified. Start with Fields in earlier.go.
package earlier
