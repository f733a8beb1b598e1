// Package agent is pim-hostd at run time: it stores signed statements, checks them, opens and ends grants on this host,
// and answers PAM and sshd.
//
// It decides whether a start is allowed here and now, with the broker's own rule (broker.Prove and Grant.LiveOn) on
// proofs from its own disk; no unsigned claim allows anything. It never writes to /etc (package enforce does). A window
// neither stays open because the agent lives, nor needs the agent to end: systemd's timers, sudoers and the certificate
// have each end before the first start, so killing the agent takes access away and gives none.
//
// It uses pam/wire (the questions), pam/ledger (what is known, and the rule) and pam/system (systemd's units and the
// timers that end them). One goroutine, loop, opens and ends grants; answers only read the ledger and move a process
// into a unit that exists already.
//
// Read agent.go first (the loop), then grant.go (how a grant opens and ends), extend.go, socket.go (who asks),
// answer.go (what the answer is) and start.go (what starts). pam/ledger receives what brokers send; pam/report sends
// them reports.
package agent
