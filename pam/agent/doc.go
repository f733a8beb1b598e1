// Package agent opens and ends grants on this host, and answers sshd and sudo whether something may start.
//
// pam/agent/ledger says which grants are proved and may start. The agent makes the machine agree: for each grant a unit, the
// timers that kill it, sudo rules and groups, which together are the grant's window. It puts whatever starts into that
// unit. Everything that ends a window exists before the first start, so killing the agent takes access away and gives
// none.
//
// The agent assumes that the kernel tells the truth about who asks, that systemd's timers fire, and that only root can
// write /run/pim-ssh. What a question says is only the caller's claim. The Observer and the Connection are not trusted:
// nothing that they do or return allows a start.
//
// One goroutine, the loop, opens and ends windows. Answers only read, and move a process into a unit that exists.
//
// Read login.go first (a login), then sudo.go and session.go (a start), window.go (the state and its locks), loop.go,
// open.go and end.go.
package agent
