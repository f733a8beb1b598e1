package api

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json/v2"
	"errors"
	"fmt"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/statement"
)

// SmallFleet is the number of hosts up to which every client keeps the whole list.
const SmallFleet = 200

const (
	maxSearch   = 4000 // the size limit of an encoded search in bytes, so that it fits in the path of a signed read request
	maxPatterns = 32
)

// LogPosition is a point in the audit log. A restore starts a new epoch, in which indexes are used again.
type LogPosition struct {
	Epoch uint64 `json:"epoch"`
	Index uint64 `json:"index"`
}

// HostSearch is the parameter q of GET /v1/host-search, as JSON in unpadded base64url.
type HostSearch struct {
	Filter HostFilter         `json:"filter"`
	After  statement.HostName `json:"after,omitzero"` // the last host of the previous page
	// Since asks which hosts were removed or got new SSH host keys since this audit log index. With Added set, it also
	// asks for newly enrolled hosts, except pool hosts. The answer is in HostMatches.Changed. Both fields are used only
	// in fleets of more than SmallFleet hosts.
	Since uint64 `json:"since,omitzero"`
	Added bool   `json:"added,omitzero"`
	// Complete asks for completions instead of hosts: the host names and labels that start with this prefix.
	Complete *string `json:"complete,omitzero"`
}

// HostMatches answers a HostSearch. Only the proofs in it can be verified.
type HostMatches struct {
	Hosts   []HostView `json:"hosts"`            // sorted by name
	More    bool       `json:"more,omitzero"`    // another page follows
	Omitted int        `json:"omitted,omitzero"` // how many matches are past the limit
	// Rivals lists further hosts that conflict with a matching host, by claiming the same name or SSH host key.
	// Conflicts that involve no pool host are left out.
	Rivals []HostView `json:"rivals,omitempty"`
	// Removed has the signed messages that removed former hosts, for each host name in the search or in its result.
	Removed []statement.Proof `json:"removed,omitempty"`
	// Words holds the shell completions: host names, then labels as KEY=VALUE. If there are too many, the last one in
	// sort order is still included, so that the shell computes the same common prefix as for the full list.
	Words []string `json:"words,omitempty"`

	Enrolled int `json:"enrolled"` // how many hosts there are; 0 for a caller who may not see them
	// A hash of the full host list, from Hosts.Version. Set only in fleets of up to SmallFleet hosts.
	Version statement.Hash `json:"version,omitzero"`

	Changed  []statement.HostName `json:"changed,omitempty"` // the hosts that changed after HostSearch.Since
	Position LogPosition          `json:"position"`          // where in the audit log the next search for changes should start
}

// Version returns a hash of all signed messages in the host list: enrolments, key changes and removals. It shows
// whether the list has changed.
func (h Hosts) Version() statement.Hash {
	proofs := slices.Clone(h.Removed)
	for _, host := range h.Hosts {
		proofs = append(proofs, host.Enrolment)
		if host.Rekeyed != nil {
			proofs = append(proofs, *host.Rekeyed)
		}
	}

	sum := sha256.New()
	for _, proof := range proofs {
		fmt.Fprintln(sum, len(proof.Payload), len(proof.Signatures))
		sum.Write(proof.Payload)
		for _, signature := range proof.Signatures {
			fmt.Fprintln(sum, len(signature))
			sum.Write(signature)
		}
	}
	return statement.Hash(sum.Sum(nil))
}

// ParseHostSearch reads the parameter q.
func ParseHostSearch(q string) (s HostSearch, err error) {
	data, err := base64.RawURLEncoding.DecodeString(q)
	if err == nil {
		err = statement.DecodeStrict(data, &s)
	}
	if err != nil || len(q) > maxSearch || s.Filter.Limit < 0 || len(s.Filter.Patterns) > maxPatterns {
		return HostSearch{}, broker.Refusef(broker.Invalid, "", "the search for hosts is malformed, or has more than "+
			"%d bytes or %d patterns", maxSearch, maxPatterns)
	}
	return s, nil
}

// ErrCannotSearch means that the caller has to filter the whole list itself, because the filter is too long.
var ErrCannotSearch = errors.New("the broker cannot search for these hosts")

// SearchHosts returns all pages of the answer to a search.
func (c *Client) SearchHosts(ctx context.Context, s HostSearch) (all HostMatches, err error) {
	// Leave 400 bytes for the After field, which later pages add to the query.
	if q, err := s.encode(); err != nil || len(q) > maxSearch-400 || len(s.Filter.Patterns) > maxPatterns {
		return c.searchInHalves(ctx, s)
	}

	pages := 0
	hosts, err := pagedList[HostView, statement.HostName]{
		fetch: func(after statement.HostName) ([]HostView, bool, error) {
			pages++
			if pages > maxHostPages {
				return nil, false, errTooManyHostPages
			}

			var page HostMatches
			s.After = after
			q, err := s.encode()
			if err == nil {
				err = c.get(ctx, "/v1/host-search?q="+q, &page)
			}
			if pages == 1 {
				all = page
				s.Since = 0
			} else {
				all.add(page)
			}
			return page.Hosts, page.More, err
		},
		key: func(h HostView) statement.HostName { return h.Name }, compare: cmp.Compare[statement.HostName],
	}.all()

	switch {
	case err != nil:
		return HostMatches{}, err
	case all.Omitted < 0, all.Omitted > 0 && (s.Filter.Limit == 0 || len(hosts) < s.Filter.Limit):
		return HostMatches{}, errOutOfOrder
	}

	all.Hosts = hosts
	all.More = false
	return all, nil
}

func (s HostSearch) encode() (string, error) {
	data, err := json.Marshal(s, json.Deterministic(true))
	return base64.RawURLEncoding.EncodeToString(data), err
}

// searchInHalves splits a search that has too many names for one call.
func (c *Client) searchInHalves(ctx context.Context, s HostSearch) (HostMatches, error) {
	names := lists.SortedSet(s.Filter.Names)
	if len(names) < 2 {
		return HostMatches{}, ErrCannotSearch
	}

	s.Filter.Names = names[:len(names)/2]
	all, err := c.SearchHosts(ctx, s)
	if err != nil {
		return HostMatches{}, err
	}

	s.Filter.Names = names[len(names)/2:]
	s.Since = 0
	rest, err := c.SearchHosts(ctx, s)
	all.add(rest)
	return all, err
}

func (m *HostMatches) add(next HostMatches) {
	m.Hosts = append(m.Hosts, next.Hosts...)
	m.Rivals = append(m.Rivals, next.Rivals...)
	m.Removed = append(m.Removed, next.Removed...)
	m.Words = append(m.Words, next.Words...)
	m.Omitted += next.Omitted
}

// RolesWithoutHosts is Roles for a caller that does not need RoleView.Hosts, which may be very long.
func (c *Client) RolesWithoutHosts(ctx context.Context) ([]RoleView, error) {
	answer, err := c.Get[Roles](ctx, "/v1/roles?hosts=false")
	return answer.Roles, err
}
