package fsm

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/go-json-experiment/json"

	"pim-ssh/broker"
	"pim-ssh/broker/event"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// StateVersion is the only state encoding this code understands.
const StateVersion = 1

// snapshot is the only valid encoding of a state. Its lists are sorted by what identifies their members.
type snapshot struct {
	V        int               `json:"v"`
	Index    uint64            `json:"index"`
	Now      statement.Time    `json:"now"`
	Policy   []statement.Proof `json:"policy"`
	Adopted  []uint64          `json:"adopted"`
	Forked   uint64            `json:"forked"`
	Requests []*Request        `json:"requests"`
	Hosts    []*EnrolledHost   `json:"hosts"`
	Seen     []*firstOutcome   `json:"seen"`
	Cluster  cluster           `json:"cluster,omitempty"`
	Factors  []*factor         `json:"factors,omitempty"`
	Spent    []*usage          `json:"spent,omitempty"`
	Reviews  []review          `json:"reviews,omitempty"`
	Renewals []broker.Renewal  `json:"renewals,omitempty"`
	Former   []*RemovedHost    `json:"former,omitempty"`
	Asks     []Ask             `json:"asks,omitempty"`

	Announced *Announced          `json:"announced,omitzero"`
	Entries   []Entry             `json:"entries,omitempty"`
	Blocked   []broker.BlockedKey `json:"blocked,omitempty"`
	Proposals []Proposal          `json:"proposals,omitempty"`
	Dropped   []*droppedHost      `json:"dropped,omitempty"`
	Providers []providerKeys      `json:"providers,omitempty"`
	Subjects  []BlockedSubject    `json:"blocked_subjects,omitempty"`
	Spendings []spending          `json:"spendings,omitempty"`

	Unblocked map[Holder]statement.Time `json:"unblocked,omitempty"`
}

// Digest returns one hash of the state: equal states have equal digests on every broker. The newest policy's hash
// stands for the whole chain.
func (s *State) Digest() statement.Hash {
	parts := []any{StateVersion, s.index, s.now, s.chain.Ref(), s.adopted, s.forked, s.requestSums.Hash(),
		s.hostSums.Hash(), s.outcomeSums.Hash(), s.cluster, s.limitHashes()}
	if len(s.removedHosts) > 0 {
		var formers []statement.Hash
		for _, f := range s.removedHosts {
			formers = append(formers, f.sum)
		}
		parts = append(parts, digestOfSet(formers))
	}
	if len(s.asks) > 0 {
		parts = append(parts, s.Asks())
	}
	if len(s.entries) > 0 {
		parts = append(parts, []statement.Hash{digestOfSet(s.entrySums())})
	}
	if s.announced != nil {
		parts = append(parts, s.announced)
	}
	if len(s.blocked) > 0 {
		parts = append(parts, s.BlockedKeys())
	}
	if len(s.proposals) > 0 {
		parts = append(parts, s.proposals)
	}
	if len(s.providers) > 0 {
		parts = append(parts, s.providers)
	}
	if len(s.droppedHosts) > 0 {
		parts = append(parts, "dropped", s.droppedSums.Hash())
	}
	if len(s.blockedSubjects) > 0 {
		parts = append(parts, "blocked subjects", s.blockedSubjectSums.Hash())
	}
	if len(s.spendings) > 0 {
		parts = append(parts, "spendings", s.spendingSums.Hash())
	}
	if len(s.unblockedAt) > 0 {
		parts = append(parts, "unblocked", s.unblockedAt)
	}
	return digestOf(parts)
}

// limitHashes returns what the digest covers of second factors, budgets, reviews and renewals.
func (s *State) limitHashes() []any {
	var factors []statement.Hash
	for _, f := range s.factors {
		factors = append(factors, f.sum)
	}
	return []any{digestOfSet(factors), s.usageSums.Hash(), s.sortedReviews(), s.Renewals()}
}

// EncodeState returns the state's only valid encoding, for snapshots.
func EncodeState(s *State) ([]byte, error) {
	form := snapshot{V: StateVersion, Index: s.index, Now: s.now, Policy: s.chain.Proofs(), Adopted: s.adopted,
		Forked: s.forked, Cluster: s.cluster, Reviews: s.sortedReviews(), Renewals: s.Renewals(),
		Former: s.sortedRemovedHosts(), Asks: s.Asks(), Announced: s.announced, Entries: s.Entries(),
		Blocked: s.BlockedKeys(), Proposals: s.proposals, Providers: s.providers, Subjects: s.BlockedSubjects()}
	form.Factors = slices.SortedFunc(maps.Values(s.factors),
		func(a, b *factor) int { return cmp.Compare(a.Person, b.Person) })
	form.Dropped = slices.SortedFunc(maps.Values(s.droppedHosts), compareDropped)
	form.Unblocked = s.unblockedAt
	form.Spendings = s.sortedSpendings()
	form.Spent = slices.SortedFunc(maps.Values(s.usage), compareUsage)
	for _, stem := range slices.Sorted(maps.Keys(s.requests)) {
		form.Requests = append(form.Requests, s.requests[stem])
	}
	form.Hosts = slices.Collect(s.hosts.values())
	for _, first := range s.outcomes {
		form.Seen = append(form.Seen, first)
	}
	slices.SortFunc(form.Seen, func(a, b *firstOutcome) int { return bytes.Compare(a.Hash[:], b.Hash[:]) })
	data, err := json.Marshal(form, json.Deterministic(true))
	if err != nil {
		return nil, fmt.Errorf("state at index %d: %w", s.index, err)
	}
	return data, nil
}

// DecodeState reads a snapshot strictly and verifies its policy chain again. It refuses bytes that are not exactly the
// encoding of the state that they describe. Another version is ErrUnknownVersion.
func DecodeState(data []byte) (*State, error) {
	var head struct {
		V int `json:"v"`
	}
	if err := json.Unmarshal(data, &head); err != nil {
		return nil, fmt.Errorf("state: %w", err)
	}
	if head.V != StateVersion {
		return nil, fmt.Errorf("state version %d: %w", head.V, event.ErrUnknownVersion)
	}
	var form snapshot
	if err := statement.DecodeStrict(data, &form); err != nil {
		return nil, fmt.Errorf("state: %w", err)
	}
	s, err := form.state()
	if err != nil {
		return nil, err
	}
	again, err := EncodeState(s)
	if err != nil {
		return nil, err
	}
	if !bytes.Equal(again, data) {
		return nil, errors.New("state: not in canonical form")
	}
	return s, nil
}

// state builds the state, with the parts that are not encoded.
func (form snapshot) state() (*State, error) {
	s := NewState()
	s.index, s.now, s.adopted, s.forked, s.cluster = form.Index, form.Now, form.Adopted, form.Forked, form.Cluster
	s.announced, s.proposals = form.Announced, form.Proposals
	if err := form.Cluster.validate(form.Index); err != nil {
		return nil, err
	}
	if len(form.Adopted) != len(form.Policy) {
		return nil, fmt.Errorf("state: %d policy revisions, %d adopted", len(form.Policy), len(form.Adopted))
	}
	var err error
	if s.chain, err = chainOf(form.Policy); err != nil {
		return nil, fmt.Errorf("state: %w", err)
	}
	s.putProviders(form.Providers)
	slices.SortFunc(form.Requests, func(a, b *Request) int { return cmp.Compare(a.Index, b.Index) })
	for _, r := range form.Requests {
		if r.ID != r.Dossier.Stem().Request() {
			return nil, fmt.Errorf("state: request %s differs from its signed message", r.ID)
		}
		s.loadRequest(r)
	}
	for _, h := range form.Hosts {
		s.putHost(h)
	}
	for _, first := range form.Seen {
		s.putOutcome(first)
	}
	for _, f := range form.Factors {
		s.putFactor(f)
	}
	for _, held := range form.Spent {
		s.putUsage(held)
	}
	for _, r := range form.Reviews {
		s.reviews[r.Grant] = r
	}
	for _, r := range form.Renewals {
		s.renewals[personRole{r.Person, r.Role}] = r
	}
	for _, f := range form.Former {
		s.putRemovedHost(f)
	}
	for _, d := range form.Dropped {
		s.putDropped(d)
	}
	for _, a := range form.Asks {
		s.asks[a.Code] = a
	}
	for _, e := range form.Entries {
		s.putEntry(e)
	}
	for _, u := range form.Spendings {
		s.putSpending(u)
	}
	for _, b := range form.Subjects {
		s.putBlockedSubject(b)
	}
	maps.Copy(s.unblockedAt, form.Unblocked)
	for _, b := range form.Blocked {
		s.blocked[b.Key] = b
	}
	return s, nil
}

// chainOf verifies a chain from its first revision on. No proofs give the zero chain.
func chainOf(proofs []statement.Proof) (policy.Chain, error) {
	var c policy.Chain
	var err error
	for _, p := range proofs {
		if c, err = extendChain(c, p); err != nil {
			return policy.Chain{}, err
		}
	}
	return c, nil
}
