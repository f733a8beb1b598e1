// Package archive stores closed periods of the audit log in immutable files, and reads them back.
//
// Bundles and full tiles have the same names as in a broker's audit log. Each period adds an archive snapshot, an
// index, a list of file hashes and, last, a manifest. A period does not exist until its manifest does, so a writer can
// be killed at any time. If two writers race, one closes the period and the other continues after it.
//
// Files in the archive location may have been altered. Open checks each manifest's root against a broker's signed
// checkpoint, and Verify checks the period's other files against the events under that root. Queries use the indexes
// unverified, so it takes Verify to detect a forged index. The list of hashes is unsigned, and helps to identify
// damaged files. A lost period (Period.Lost) cannot be replayed, so Verify reports it as damage.
//
// A running broker never reads or writes the archive; the client does, for operators and auditors. (pim-brokerd restore
// can copy hash tiles from it.) Read archive.go first, then append.go and verify.go.
package archive
