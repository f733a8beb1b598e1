// Command mutate is `make mutate`: mutation testing of the code that can give access. It makes one small change (a
// mutant) at a time and runs the tests. It fails if a mutant survives without a reason in survivors/, or if a reason
// there matches no surviving mutant. It never changes a source file, and no program imports it.
//
// Existing tools compile once per mutant, which is too slow for several thousand mutants on two cores. This one
// compiles all mutants into the test binaries at once, through `go test -overlay`, and an environment variable selects
// one. It first runs each top-level test without a mutant, and records which mutants would have changed a value in it.
// A mutant then gets only those tests, until one fails: first those of its own package, then those of the packages in
// users.txt. A mutant that no test reaches survives without a run. The tests in slow.txt never run, because every
// survivor would cost a run of each.
//
// The mutants are:
//
//   - a condition, a boolean argument or a returned boolean, forced to false and to true
//   - each operand of && forced to true, and each operand of || forced to false, which drops it
//   - < exchanged with <=, > with >=, and min with max
//   - an error that is returned, or passed straight from a check to another function, replaced by nil
//
// A forced expression is still evaluated, so its side effects remain. These mutants are not made:
//
//   - a loop's condition, or a plain err != nil, forced to true
//   - nil for an error that is made or forwarded directly under a condition, because that condition is mutated
//   - nil for the error in `return f()` where f has several results
//   - any for an `if err != nil` that only returns the error of an I/O call (see ioPackages)
//
// In C (c.go) the mutants are the conditions, the results of bool functions, the operands and the comparisons. Tests
// compile that code themselves, so the sandbox shows them the mutated files and a gcc with a cache. Shell scripts are
// not mutated.
//
// A mutated test may run as root and remove or kill the wrong thing, so every test runs in a sandbox (sandbox.go).
//
// Read main.go first, then operators.go and trial.go.
package main
