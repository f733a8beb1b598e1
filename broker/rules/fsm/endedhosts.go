package fsm

import (
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"slices"
	"sort"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// EndedHosts lists the hosts that have reported the end of a grant, sorted by name. It is immutable, so each new report
// makes a copy. A grant by label can have a hundred thousand hosts, so the list is split into non-empty parts, and only
// the changed part is copied. In JSON it is one flat list.
type EndedHosts [][]broker.EndedOn

const endedPerPart = 256

// All returns the hosts as a single list, sorted by name.
func (h EndedHosts) All() []broker.EndedOn { return slices.Concat(h...) }

// search finds a host by binary search. The host is at h[part][at], or would be inserted there. h must not be empty.
func (h EndedHosts) search(host statement.HostName) (part, at int, found bool) {
	part = sort.Search(len(h)-1, func(i int) bool { return h[i+1][0].Host > host })
	at, found = slices.BinarySearchFunc(h[part], host,
		func(e broker.EndedOn, host statement.HostName) int { return cmp.Compare(e.Host, host) })
	return part, at, found
}

// of returns a host's report, if it made one.
func (h EndedHosts) of(host statement.HostName) (broker.EndedOn, bool) {
	if len(h) > 0 {
		if part, at, found := h.search(host); found {
			return h[part][at], true
		}
	}
	return broker.EndedOn{}, false
}

// with returns a copy of h that includes one more report. If the host has reported before, its first time is kept and
// the counts of sessions and processes are added up.
func (h EndedHosts) with(ended broker.EndedOn) EndedHosts {
	if len(h) == 0 {
		return EndedHosts{{ended}}
	}

	i, at, again := h.search(ended.Host)
	part := append(make([]broker.EndedOn, 0, len(h[i])+1), h[i]...)
	if again {
		part[at].Sessions += ended.Sessions
		part[at].Processes += ended.Processes
	} else {
		part = slices.Insert(part, at, ended)
	}

	parts := EndedHosts{part}
	if len(part) > endedPerPart {
		parts = EndedHosts{part[:len(part)/2], part[len(part)/2:]}
	}
	return slices.Concat(h[:i], parts, h[i+1:])
}

// MarshalJSONTo writes the list.
func (h EndedHosts) MarshalJSONTo(to *jsontext.Encoder) error { return json.MarshalEncode(to, h.All()) }

// UnmarshalJSONFrom reads the list.
func (h *EndedHosts) UnmarshalJSONFrom(from *jsontext.Decoder) error {
	var all []broker.EndedOn
	err := json.UnmarshalDecode(from, &all)
	*h = slices.Collect(slices.Chunk(all, endedPerPart))
	return err
}
