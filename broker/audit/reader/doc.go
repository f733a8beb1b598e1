// Package reader is the one way to read the audit log. Commands and web pages print what it returns.
//
// Connect opens every broker's log, and OpenCopy a copy of one. Before any event is read, the log is compared with
// the other brokers' checkpoints and with those that earlier audits saved. A contradiction is an error. Whatever could
// not be compared is a reason in the verdict that comes with the answer. A Selection then answers a question from the
// events that it needs, Replay and Verify repeat every decision, and Recordings finds a grant's recordings.
//
// Reports is for users who may not read the log. It verifies what one broker shows about one grant: what was done under
// it, and which hosts have confirmed its end.
//
// The package trusts only the policy history that it is given. It prints nothing, and writes only saved checkpoints and
// evidence folders. Read logs.go first, then compare.go, selection.go and gaps.go.
package reader
