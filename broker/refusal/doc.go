// Package refusal says why something was refused or ended: the kind of error, with its HTTP status and exit code, and a
// code with arguments, which the audit log stores and which becomes a sentence where it is shown.
//
// No access decision depends on the texts. Most code uses these names through package broker. Read error.go first; the
// text of every refusal is in codes.go.
package refusal
