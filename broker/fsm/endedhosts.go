package fsm

import (
	"cmp"
	"slices"
	"sort"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// EndedHosts is the hosts that reported the end of a grant. It is encoded as one list, sorted by name. In memory that
// list is cut into parts, none of them empty: a grant by label may have a hundred thousand hosts, and each report makes
// a changed copy. Read only.
type EndedHosts [][]broker.EndedOn

const endedPerPart = 256

// All returns the list.
func (h EndedHosts) All() []broker.EndedOn { return slices.Concat(h...) }

// search returns the part and the place in it where a host is or belongs. The list must not be empty.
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

// with returns a copy that has one more report. A host's first time stays; sessions and processes that it ends later
// are added.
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
