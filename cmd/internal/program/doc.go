// Package program has the plumbing that pim-ssh's programs share: the daemons' command line (commandline.go),
// checks of addresses in settings (address.go), logging to the journal (journal.go), the commit that a program was built from
// (commit.go), and a standard output that remembers a failed write (output.go).
//
// It makes no access decisions. It is linked into programs that run as root on hosts, so it never imports a CLI
// framework or a terminal library.
package program
