// Package refusal says why something was refused or ended. A refusal has a kind, which determines its HTTP status and
// exit code. A refusal from Refuse also has a code with arguments, which the audit log stores and which is displayed as
// a sentence. One from Refusef has free text instead.
//
// The texts explain decisions that other packages make. Most code uses these names through package broker. Read
// error.go first, then the table of codes and their texts in codes.go.
package refusal
