// Package wire is the protocol of the agent's sockets: the questions of pam_pim.so, pim-principals and pim-ssh sudo,
// and the answers of pim-hostd.
//
// It refuses every question and answer that is not well formed: wrong magic, wrong number of fields, a NUL, a wrong
// length, an extra byte. The zero Answer denies, and the C module treats everything unreadable as a denial.
//
// The package never opens a socket or reads a clock. It does not check fields, which are only the caller's claims;
// pam/agent does. The C side of the protocol is pam/module/client.c. Both sides run the test vectors in testdata.
//
// One connection carries one question and one answer, and then the agent closes it for writing: the C module accepts an
// answer only if the stream ends after it. If the answer to Account names a session, the module may keep the connection
// open. It then sends one Begun when the session begins, and closes the connection when the session ends.
//
// Read question.go first, then answer.go, then frame.go, which both use.
package wire
