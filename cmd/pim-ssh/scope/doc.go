// Package scope reads ROLE@SCOPE as people type it, and turns it into the names of enrolled hosts that the role
// reaches. A request is signed for these names, never for labels.
//
// It sits above cmd/pim-ssh/cli and below cmd/pim-ssh. Read scope.go first.
package scope
