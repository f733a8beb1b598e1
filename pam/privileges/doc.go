// Package privileges scans this machine for who and what is privileged.
//
// It reads the files that give root to people whom they name or who may write them: accounts, sudoers, keys, units,
// jobs, setuid files, the loader's and PAM's files. TakeSnapshot returns the state of all of them, and Scan.Since lists
// what changed, other than by enforce or a package. StandingPrivileges lists who is privileged without any grant. The
// package writes only its list of own writes, and never judges a grant. Root can hide things from it, because root can
// replace the program.
//
// pam/report decides when to scan. `pim-hostd surface` scans outside of the agent's unit, which cannot read homes. Read
// snapshot.go first, then paths.go (what is read), changes.go and standing.go.
package privileges
