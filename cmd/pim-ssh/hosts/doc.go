// Package hosts shows and manages enrolled hosts. It is pim-ssh host, and it reads for other commands what hosts report
// of themselves: their state, break-glass and console entries, and what was done under a grant.
//
// A host's own signature decides what it reported: a broker can withhold a report, or show an old one, and no more.
// What only brokers know, such as when a host was last seen, is shown as that.
//
// Read list.go first.
package hosts
