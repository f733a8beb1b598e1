// Package reader reads and verifies the audit log for the commands and web pages that show it.
//
// Connect opens the logs of the brokers that answer (PIM_SSH_BROKER can select one), and OpenCopy opens a local copy.
// Before a query is answered, the log is compared with the other brokers' checkpoints, and with those that earlier
// audits saved. A contradiction is an error. If a comparison cannot be made, the result's verdict is "incomplete", and
// says why.
//
// Once the log is open, a Selection answers a query. Where it can, it uses an index to choose the events to read, and
// otherwise it scans the log. Logs.Replay and Logs.Verify replay the brokers' decisions, using package verifylog. If
// Verify does not read the archive, it skips the archived events and its verdict is "incomplete". The Recordings type
// finds a grant's recordings.
//
// The Reports type is for users who may not read the log. It verifies what one broker shows about one grant: what was
// done under the grant, and which hosts have confirmed its end.
//
// The package's root of trust is the policy history that it is given. Packages verifylog and hostverify say what still
// rests on the brokers' honesty. Warnings and progress go to the callbacks in Config. The package writes saved
// checkpoints, evidence folders and the archive, and the client that it is given may save newer policy revisions and
// hosts. Read logs.go first, then compare.go, selection.go and gaps.go.
package reader
