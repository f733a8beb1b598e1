// Package notify sends events and alerts to the addresses of broker.yaml: people, webhooks and SIEMs.
//
// The event log is the queue, and each address has a cursor in it. So a dead receiver delays no decision and no other
// address. Only the leader sends. The others copy its cursors, and the next leader repeats what was sent since.
//
// Read config.go, notifier.go and queue.go first, and feed.go for SIEMs.
package notify
