// Package recorder is the work of pim-record: it stands between a command and its terminal or pipes, passes every byte
// on unchanged, and hands a copy to the agent through package record.
//
// It gives no access and holds no key. It never copies keystrokes, or the bytes of a file transfer. It owns the
// standard descriptors of its process, so Login and Sudo are called once, and the process exits after them.
//
// Read login.go for sshd's forced command, sudo.go for what pam_pim.so starts, and stream.go for what both rest on.
package recorder
