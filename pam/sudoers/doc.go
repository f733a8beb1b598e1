// Package sudoers writes the sudo rules of a grant and reads sudo's log.
//
// It renders rules from typed values only, has sudo's own parsers read them back, compares the result with the
// intended rules, and then writes the file in one step. Probe asks this machine's sudo what it understands. Parse
// reads what cvtsudoers prints; Log is the file in which sudo logs what it ran. The package never decides which rules a
// grant has (broker.Grant does) or when their file exists (pam/agent does).
//
// Read rules.go first, then probe.go, cvtsudoers.go and log.go.
package sudoers
