// Package report tells the brokers what happened on this host: sessions, sudo runs, refusals, ended grants, break-glass
// and console sessions, changes left behind by a grant, and privileges that exist without a grant.
//
// It decides what to report, numbers and signs each report, and queues it until a broker accepts it. A gap in the
// numbers tells the brokers that a report is missing. The directory that holds the queue belongs to pam/storage. This
// package never decides about access, and no access decision waits for it.
//
// Read reporter.go first. queue.go holds reports until outbox.go signs and saves them, and batches.go combines routine
// ones. capacity.go and shares.go choose what to drop when the queue is full, send.go sets the order of sending, and
// sums.go summarises reports beyond the daily budget. sudoruns.go, breakglass.go and leftovers.go each watch one source of
// reports. breakglassacks.go finds the break-glass and console sessions that no broker has acknowledged.
package report
