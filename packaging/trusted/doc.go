// Package trusted derives the list of trusted code in packaging/doc/dev/trusted-code.md from the source.
//
// It follows references between declarations, starting at a list of entry points and stopping at a list of boundaries.
// A file with a declaration that is reached in this way can give access. Every other file that the host's programs use
// can only take it away. Both lists are claims that a reviewer must check, so each item states its reason. No shipped
// program links this package.
//
// Read proof.go and host.go first (the two lists), then trusted.go. The command in ./explain shows why a file is listed.
package trusted
