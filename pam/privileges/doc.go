// Package privileges scans this machine for accounts and files that give privileges.
//
// It reads the files that give root to the users whom they name or who can write to them: accounts, sudoers, keys,
// units, scheduled jobs, setuid files, and the files of the loader and of PAM. TakeSnapshot returns the state of all of
// them, and Scan.Since lists the changes that neither enforce nor a package made. StandingPrivileges lists who has
// privileges without a grant. The only file it writes is the list of what enforce wrote, and it never decides about a
// grant. Root can hide changes from it, because root can replace the program.
//
// The descriptions that it produces are saved in snapshots, compared across releases and parsed by brokers, so they
// must not be reworded.
//
// pam/report decides when to scan. `pim-hostd surface` runs the scan outside the agent's unit, which cannot read home
// directories. Read snapshot.go first, then paths.go (what is read), changes.go and standing.go. stalls.go skips
// file systems that hang.
package privileges
