// Package output remembers whether a program's results were written, so that the program fails when they were not.
//
// Commands print without checking each line. The program's main function checks Writer.Err before it chooses the exit
// code.
package output
