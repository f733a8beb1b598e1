package policy

import (
	"cmp"
	"maps"
	"slices"

	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/statement"
)

// Sorted returns a copy of the document in which the lists are sorted. Check refuses unsorted lists.
func (d Document) Sorted() Document {
	d.People = maps.Clone(d.People)
	d.Groups = maps.Clone(d.Groups)
	d.Roles = maps.Clone(d.Roles)
	d.owners = nil

	for person, entry := range d.People {
		entry.Keys = sorted(entry.Keys)
		entry.Passkeys = sorted(entry.Passkeys)
		d.People[person] = entry
	}
	for group, people := range d.Groups {
		d.Groups[group] = sorted(people)
	}
	d.HostAddresses = maps.Clone(d.HostAddresses)
	for name, addresses := range d.HostAddresses {
		d.HostAddresses[name] = sorted(addresses)
	}

	d.Blockers = sorted(d.Blockers)
	d.Stewards.People = sorted(d.Stewards.People)
	d.Operators = sorted(d.Operators)
	d.ListedKeysOnly = d.ListedKeysOnly.sorted()
	d.Recordings = d.Recordings.sorted()
	d.holder = ""
	d.held = nil
	d.Pools = sortedPools(d.Pools)
	d.HostLabels = sortedHostLabels(d.HostLabels)
	d.Auditors = sorted(d.Auditors)
	d.AuditorGroups = sorted(d.AuditorGroups)
	d.Issuers = sortedIssuers(d.Issuers)
	d.signIn = nil

	for name, role := range d.Roles {
		for _, f := range roleFields {
			if f.sort != nil {
				f.sort(&role)
			}
		}
		d.Roles[name] = role
	}
	return d
}

func sortSudo(r *Role) {
	r.Sudo = slices.Clone(r.Sudo)
	for i := range r.Sudo {
		r.Sudo[i].Commands = sorted(r.Sudo[i].Commands)
	}
	slices.SortStableFunc(r.Sudo, func(a, b SudoRule) int { return cmp.Compare(a.As, b.As) })
}

func sortFallback(r *Role) {
	r.Fallback = slices.Clone(r.Fallback)
	for i := range r.Fallback {
		r.Fallback[i].From = sorted(r.Fallback[i].From)
	}
	slices.SortStableFunc(r.Fallback, func(a, b Fallback) int { return cmp.Compare(a.After, b.After) })
}

func sortHours(r *Role) {
	if r.Hours != nil {
		r.Hours = &Hours{Zone: r.Hours.Zone, Weekly: slices.Clone(r.Hours.Weekly)}
		slices.SortStableFunc(r.Hours.Weekly, func(a, b Span) int { return cmp.Compare(a.From, b.From) })
	}
}

func sortReview(r *Role) {
	if r.Review != nil {
		review := *r.Review
		review.By = sorted(review.By)
		r.Review = &review
	}
}

func sortedEligibilities(eligibilities []Eligibility) []Eligibility {
	eligibilities = slices.Clone(eligibilities)
	for i, e := range eligibilities {
		if e.Hosts != nil {
			hosts := *e.Hosts
			hosts.Names = sorted(hosts.Names)
			eligibilities[i].Hosts = &hosts
		}
	}
	slices.SortStableFunc(eligibilities, compareEligibilities)
	return eligibilities
}

func sortedIssuers(issuers map[statement.IssuerName]Issuer) map[statement.IssuerName]Issuer {
	issuers = maps.Clone(issuers)
	for name, issuer := range issuers {
		issuer.Keys = slices.SortedFunc(slices.Values(issuer.Keys), idtoken.Compare)
		issuer.Scopes = sorted(issuer.Scopes)
		issuer.SecondFactor = maps.Clone(issuer.SecondFactor)
		for claim, values := range issuer.SecondFactor {
			issuer.SecondFactor[claim] = sorted(values)
		}
		issuers[name] = issuer
	}
	return issuers
}

func sortedPools(pools map[statement.PoolName]Pool) map[statement.PoolName]Pool {
	pools = maps.Clone(pools)
	for name, pool := range pools {
		pool.Networks = sorted(pool.Networks)
		pool.Keys = sorted(pool.Keys)
		pools[name] = pool
	}
	return pools
}

// sortedHostLabels returns a copy of the entries in which those with identical labels are merged. It sorts the hosts
// within each entry, and then sorts the entries by their first host.
func sortedHostLabels(entries []HostLabels) (merged []HostLabels) {
	positions := map[string]int{}
	for _, entry := range entries {
		key := labelsKey(entry.Labels)
		if _, seen := positions[key]; !seen {
			positions[key] = len(merged)
			merged = append(merged, HostLabels{Labels: entry.Labels})
		}
		merged[positions[key]].Hosts = append(merged[positions[key]].Hosts, entry.Hosts...)
	}
	for _, entry := range merged {
		slices.Sort(entry.Hosts)
	}
	slices.SortStableFunc(merged, compareHostLabels)
	return merged
}

// sorted returns a copy with sorted lists, or nil if l is nil.
func (l *ListedKeysOnly) sorted() *ListedKeysOnly {
	if l == nil {
		return nil
	}
	out := *l
	out.Hosts.Names = sorted(l.Hosts.Names)
	out.Except = sorted(l.Except)
	return &out
}

// sorted returns a copy with sorted recipients, or nil if r is nil.
func (r *Recordings) sorted() *Recordings {
	if r == nil {
		return nil
	}
	return &Recordings{Recipients: sorted(r.Recipients), Keep: r.Keep}
}
