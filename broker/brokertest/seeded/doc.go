// Package seeded runs random tests that can be repeated: one case for each seed, on all cores. It counts the outcomes
// that the cases reach, fails a test whose cases no longer reach one, and shrinks a failing list of steps.
//
// It defines two flags for the tests that import it. -seeds sets the number of cases, and -seed the first seed. On its
// own, -seed repeats one case. The package knows nothing about pim-ssh. Read run.go first.
package seeded
