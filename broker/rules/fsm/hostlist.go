package fsm

import (
	"cmp"
	"iter"

	"pim-ssh/broker/statement"
)

type hostTable = table[statement.HostName, *EnrolledHost]

// HostList is the enrolled hosts at one moment, in name order. It never changes, so it may be used after the state's
// lock is released, and by several goroutines. The hosts are read only. The zero list is empty.
type HostList struct{ hosts hostTable }

// HostList returns the enrolled hosts, in constant time.
func (s *State) HostList() HostList { return HostList{s.hosts.clone()} }

var noHosts = newTable[statement.HostName, *EnrolledHost]()

func (l HostList) table() hostTable { return cmp.Or(l.hosts, noHosts) }

// Len returns the number of hosts.
func (l HostList) Len() int { return l.table().len() }

// Get returns a host by its name.
func (l HostList) Get(name statement.HostName) (*EnrolledHost, bool) { return l.table().get(name) }

// All iterates over all hosts.
func (l HostList) All() iter.Seq[*EnrolledHost] { return l.From("") }

// From iterates over the hosts whose name is name or sorts after it.
func (l HostList) From(name statement.HostName) iter.Seq[*EnrolledHost] { return l.table().from(name) }

// Where iterates over the hosts for which the given function returns true.
func (l HostList) Where(wanted func(*EnrolledHost) bool) iter.Seq[*EnrolledHost] {
	return func(yield func(*EnrolledHost) bool) {
		for h := range l.All() {
			if wanted(h) && !yield(h) {
				return
			}
		}
	}
}

// Named iterates over the hosts with these names, in the order given. It skips names that are not enrolled.
func (l HostList) Named(names []statement.HostName) iter.Seq[*EnrolledHost] {
	return func(yield func(*EnrolledHost) bool) {
		for _, name := range names {
			if h, enrolled := l.Get(name); enrolled && !yield(h) {
				return
			}
		}
	}
}
