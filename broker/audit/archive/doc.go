// Package archive keeps closed periods of a record in files that never change, and reads them again.
//
// The bundles and the full tiles have the names that they have in a record. Each period adds its carryover, an index,
// a list of its files' hashes and, last of all, a manifest: a period without one does not exist yet. So a writer can be
// killed at any moment, and of two writers one closes the period and the other goes on behind it.
//
// Nothing rests on the place that holds the files. A manifest's root is under a broker's signed checkpoint, and all
// other files follow from the events under that root. The list of hashes only tells which files are damaged.
//
// Operators and auditors use this package; brokers never do. Read archive.go first, then append.go and verify.go.
package archive
