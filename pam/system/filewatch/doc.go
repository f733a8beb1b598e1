// Package filewatch tells a loop that polls files when it need not look at them.
//
// Call Changed at each poll. If it returns true, list the files, pass them to Add, and then read them. It never says
// what changed, and says "changed" whenever it is in doubt: a Watch can only save work.
package filewatch
