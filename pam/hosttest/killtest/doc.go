// Package killtest kills a program at each of its system calls, once per run.
//
// Tests use it for code that must leave a file either old or new, whenever it dies. The test itself decides what is
// right. Only tests of pam/enforce and pam/sudoers import it.
//
// There is only killtest.go to read.
package killtest
