// Package term is the only code of pim-ssh that writes to a terminal.
//
// Results go to stdout, messages and progress to stderr, and questions to /dev/tty. Every argument is escaped, so text
// from another user or from a broker cannot move the cursor, or hide or imitate what pim-ssh says. On a terminal, tables
// fit the width and have colour. In a pipe they keep one fixed layout, which scripts depend on.
//
// Read escape.go first, then terminal.go.
package term
