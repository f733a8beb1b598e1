package policy

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/go-json-experiment/json"

	"pim-ssh/broker/statement"
)

// Draft checks the document and returns the canonical payload that stewards sign. Version and kind may be zero. The
// document itself does not change.
func Draft(doc Document) ([]byte, error) {
	if doc.V == 0 && doc.Kind == "" {
		doc.V, doc.Kind = doc.MinVersion(), statement.KindPolicy
	}
	doc = doc.Sorted()
	if err := doc.Check(); err != nil {
		return nil, err
	}
	payload, err := encode(&doc)
	if err != nil {
		return nil, err
	}
	if len(payload) > statement.MaxPolicy {
		return nil, fmt.Errorf("the policy is %d bytes, but the limit is %d", len(payload), statement.MaxPolicy)
	}
	return payload, nil
}

// Size returns at most how many bytes the document has once it is drafted: its size now, and room for the fields that
// Chain.Next fills in.
func (d *Document) Size() int {
	const filledIn = 200
	payload, err := encode(d)
	if err != nil {
		return 0 // Draft returns the error
	}
	return len(payload) + filledIn
}

// Parse reads a payload. It refuses unknown, missing, duplicate or trailing data, any encoding but the canonical one,
// and documents that fail Check. It does not look at signatures.
func Parse(payload []byte) (*Document, error) {
	doc := new(Document)
	if err := statement.DecodeStrict(payload, doc); err != nil {
		return nil, fmt.Errorf("policy: %w", err)
	}
	again, err := encode(doc)
	if err != nil {
		return nil, err
	}
	if !bytes.Equal(again, payload) {
		return nil, fmt.Errorf("policy is not in canonical form: it differs from its own encoding at byte %d",
			firstDifference(again, payload))
	}
	if err := doc.Check(); err != nil {
		return nil, err
	}
	doc.index()
	return doc, nil
}

// VersionOf returns the version that a payload claims, also one that this build cannot read; 0 if it claims none. It
// verifies nothing.
func VersionOf(payload []byte) (version int) {
	if _, err := fmt.Fscanf(bytes.NewReader(payload), `{"v":%d,`, &version); err != nil {
		return 0
	}
	return version
}

// open verifies a proof's signatures and parses what they cover.
func open(p statement.Proof) (*Document, []statement.Signer, error) {
	signers, err := statement.OpenPayload(statement.KindPolicy, p)
	if err != nil {
		return nil, nil, fmt.Errorf("policy: %w", err)
	}
	doc, err := Parse(p.Payload)
	if err != nil {
		return nil, nil, err
	}
	return doc, signers, nil
}

// encode returns the canonical encoding: struct fields in declaration order, map keys sorted, nil lists as [].
func encode(doc *Document) ([]byte, error) {
	payload, err := json.Marshal(doc, json.Deterministic(true))
	if err != nil {
		return nil, fmt.Errorf("encode policy: %w", err)
	}
	return payload, nil
}

func firstDifference(a, b []byte) int {
	for i := range min(len(a), len(b)) {
		if a[i] != b[i] {
			return i
		}
	}
	return min(len(a), len(b))
}

// Sorted returns a copy of the document with sorted lists, as Check wants them.
func (d Document) Sorted() Document {
	d.People, d.Groups, d.Roles, d.owners = maps.Clone(d.People), maps.Clone(d.Groups), maps.Clone(d.Roles), nil
	for person, entry := range d.People {
		entry.Keys, entry.Passkeys = sorted(entry.Keys), sorted(entry.Passkeys)
		d.People[person] = entry
	}
	for group, people := range d.Groups {
		d.Groups[group] = sorted(people)
	}
	d.Stewards.People = sorted(d.Stewards.People)
	d.Operators, d.ListedKeysOnly = sorted(d.Operators), d.ListedKeysOnly.sorted()
	d.Recordings, d.holder, d.held = d.Recordings.sorted(), "", nil
	d.Pools, d.HostLabels = sortedPools(d.Pools), sortedHostLabels(d.HostLabels)
	d.Auditors, d.AuditorGroups, d.Issuers, d.signIn = sorted(d.Auditors), sorted(d.AuditorGroups), sortedIssuers(d.Issuers), nil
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

// sorted returns a sorted copy.
func sorted[T cmp.Ordered](list []T) []T { return slices.Sorted(slices.Values(list)) }

func sortSudo(r *Role) {
	r.Sudo = slices.Clone(r.Sudo)
	for i := range r.Sudo {
		r.Sudo[i].Commands = sorted(r.Sudo[i].Commands)
	}
	slices.SortStableFunc(r.Sudo, func(a, b SudoRule) int { return cmp.Compare(a.As, b.As) })
}

// sortQuorum puts the first part in order into Approvals, and the others into And.
func sortQuorum(r *Role) {
	parts := append([]Part{{r.Approvals.Count, r.Approvals.From}}, r.And...)
	for i := range parts {
		parts[i].From = sorted(parts[i].From)
	}
	slices.SortStableFunc(parts, compareParts)
	r.Approvals.Count, r.Approvals.From = parts[0].Count, parts[0].From
	if len(r.And) > 0 {
		r.And = parts[1:]
	}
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
