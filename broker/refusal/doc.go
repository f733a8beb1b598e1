// Package refusal says why something was refused or ended. A refusal has a kind, which determines its HTTP status and
// exit code. It also has a code with arguments, which the audit log stores and which is displayed as a sentence.
//
// No access decision depends on the texts. Most code uses these names through package broker. Read error.go first; the
// text of every refusal is in codes.go.
package refusal
