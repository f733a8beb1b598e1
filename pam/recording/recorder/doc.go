// Package recorder implements pim-record. It sits between a command and its terminal or pipes, passes every byte on
// unchanged, and sends a copy to the agent through pam/recording/protocol.
//
// It never grants access, holds no key, and never copies keystrokes or the contents of a file transfer. It takes over
// the standard file descriptors of its process, so Run is called once, and the process then exits.
//
// Read launch.c first: it runs before main in every program that imports this package, and handles a recorder that cannot
// start. Then read login.go for sshd's forced command, sudo.go and sudostreams.go for what pam_pim.so starts, and
// stream.go for the code they share.
package recorder
