// Package trusted derives three lists of trusted code from the source, one for each question in questions.go.
// packaging/doc/dev/trusted-code.md is a reading order for the first. No shipped program links this package.
//
// A search follows references between declarations, starting at entry points and stopping at boundaries. Each search
// continues the one before it, and a file is in the first list whose search reaches any of its declarations. A search
// does not follow data, so entry points and boundaries are claims that a reviewer must check, and each has its reason.
//
// A file is in no list only if no wrong result, crash or hang in it could start access that was never validly signed
// for, or make access last beyond its signed end. It can still refuse a login, lose a report or miss a revocation. That
// code also parses pim-hostd's command line, so the lists assume that root's command is the one that runs.
//
// Read questions.go first, then proof.go and host.go (the boundaries of every list), then trusted.go. The command in
// ./explain prints the lists, and shows why a file is listed.
package trusted
