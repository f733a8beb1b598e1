package broker

import "pim-ssh/broker/statement"

// LastReport refers to the last report of a kind: the index of its event, where the record has its items, the host's
// own time, and the number of items.
type LastReport struct {
	Index uint64         `json:"index"`
	At    statement.Time `json:"at"`
	Items int            `json:"items"`
}

// Readiness is what a host reported last about whether it can enforce grants. It is ready when the report has no items,
// because each item is a finding.
type Readiness struct {
	LastReport `json:",embed"`
	Mode       statement.Mode `json:"mode"`
	Version    string         `json:"version"` // of pim-hostd
}

// EndedOn is a host's report that a grant is over there.
type EndedOn struct {
	Host      statement.HostName `json:"host"`
	At        statement.Time     `json:"at"`        // by the host's clock, and not after the brokers'
	Sessions  int                `json:"sessions"`  // that it ended
	Processes int                `json:"processes"` // that it killed
}

// AskCodeLife is how many seconds the code of `pim-ssh sudo` is valid.
const AskCodeLife statement.Seconds = 10 * 60

// SkewText is the text of a host's finding clock_skew. Brokers read the seconds from it, so it must not change.
const SkewText = "this clock is %+d s from the clock of the last broker that answered"
