// Package hostsearch answers a client's search for hosts, without holding the state's lock.
//
// Read search.go first. changes.go tells clients what to fetch again, and rivals.go adds the hosts that a client needs
// to notice a copied SSH host key.
package hostsearch

import (
	"iter"
	"slices"
	"strings"

	"pim-ssh/broker/api"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostaddr"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// Fleet is the enrolled and the removed hosts at one moment.
type Fleet struct {
	hosts    fsm.HostList
	removed  iter.Seq[fsm.RemovedHost]
	position api.LogPosition // position of the next event in the audit log
	doc      *policy.Document
}

// FleetOf takes a snapshot of the hosts in state. It stays valid when the state changes.
func FleetOf(state *fsm.State) Fleet {
	return Fleet{state.HostList(), state.RemovedHosts(), api.LogPosition{Epoch: state.Epoch().Number, Index: state.Index()},
		state.Chain().Current()}
}

// Search returns one page of the hosts that match a search.
func (f Fleet) Search(search api.HostSearch, perPage int, viewsOf func([]*fsm.EnrolledHost) []api.HostView) api.HostMatches {
	answer := api.HostMatches{Enrolled: f.hosts.Len(), Position: f.position}
	if search.Complete != nil {
		answer.Words = wordsOf(f.matching(search), *search.Complete)
		return answer
	}

	limit := search.Filter.Limit
	if answer.Enrolled <= api.SmallFleet {
		answer.Version = f.Version()
		limit = 0
	} else if search.Since > 0 {
		answer.Changed = f.changed(search)
		if len(answer.Changed) == 0 {
			// Nothing has changed, so return the audit log position that the client sent. The client then need not save
			// a new one.
			answer.Position.Index = min(search.Since, f.position.Index)
		}
	}

	var page []*fsm.EnrolledHost
	for host := range f.matching(search) {
		if limit > 0 && len(page) == limit {
			answer.Omitted++
			continue
		}
		answer.More = len(page) == perPage
		if answer.More {
			break
		}
		page = append(page, host)
	}

	rivals := f.rivalsOf(page)
	answer.Hosts = viewsOf(page)
	answer.Rivals = viewsOf(rivals)
	answer.Removed = f.removalsOf(search.Filter, slices.Concat(page, rivals))
	return answer
}

// matching iterates over the hosts that match a search, sorted by name.
func (f Fleet) matching(search api.HostSearch) iter.Seq[*fsm.EnrolledHost] {
	candidates := f.hosts.From(search.After)
	matches := search.Filter.Matcher()
	if search.Filter.Names != nil {
		candidates = f.hosts.Named(lists.SortedSet(search.Filter.Names))
	}
	return func(yield func(*fsm.EnrolledHost) bool) {
		for host := range candidates {
			if host.Name > search.After && matches(host.Name, f.signedAddresses(host), host.Labels) && !yield(host) {
				return
			}
		}
	}
}

// signedAddresses returns the addresses of a host that an operator or the stewards have signed.
func (f Fleet) signedAddresses(host *fsm.EnrolledHost) []string {
	if host.Pool != "" {
		return nil
	}
	return f.doc.AddressesOf(host.Name, host.Addresses)
}

// removalsOf returns the signed removals of former hosts whose names were searched for or found.
func (f Fleet) removalsOf(filter api.HostFilter, found []*fsm.EnrolledHost) (removals []statement.Proof) {
	names := map[statement.HostName]bool{}
	for _, name := range filter.Names {
		names[name] = true
	}
	for _, asked := range filter.AnswersTo {
		_, name := hostaddr.Spellings(asked)
		names[statement.HostName(name)] = true
	}
	for _, host := range found {
		names[host.Name] = true
	}

	for former := range f.removed {
		if names[former.Name] {
			removals = append(removals, former.Removal)
		}
	}
	return removals
}

// maxWords is the maximum number of host names, and of labels, offered for shell completion.
const maxWords = 1000

func wordsOf(hosts iter.Seq[*fsm.EnrolledHost], prefix string) []string {
	var names, labels []string
	seen := map[[2]string]bool{}
	for host := range hosts {
		if strings.HasPrefix(string(host.Name), prefix) {
			names = append(names[:min(len(names), maxWords-1)], string(host.Name))
		}
		for key, value := range host.Labels {
			seen[[2]string{key, value}] = true
		}
	}

	for label := range seen {
		if word := label[0] + "=" + label[1]; strings.HasPrefix(word, prefix) {
			labels = append(labels, word)
		}
	}
	slices.Sort(labels)
	if len(labels) > maxWords {
		labels = slices.Delete(labels, maxWords-1, len(labels)-1)
	}
	return append(names, labels...)
}
