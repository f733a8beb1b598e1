// Package program is what every program of pim-ssh needs in order to be one: the commit that it was built from, a
// standard output that remembers a failed write, a log for the journal, and a strict reader of YAML settings.
package program
