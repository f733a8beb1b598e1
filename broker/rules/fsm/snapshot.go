package fsm

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// StateVersion is the only state encoding this code understands.
const StateVersion = 1

// snapshot is the encoded form of a State. Either Policy or History is set. Each list is sorted by its elements' keys.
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
	Factors  []*totpState      `json:"factors,omitempty"`
	Spent    []*usage          `json:"spent,omitempty"`
	Reviews  []review          `json:"reviews,omitempty"`
	Renewals []broker.Renewal  `json:"renewals,omitempty"`
	Former   []*RemovedHost    `json:"former,omitempty"`
	Asks     []SudoRequest     `json:"asks,omitempty"`

	Announced *Announced          `json:"announced,omitzero"`
	Entries   []BreakglassSession `json:"entries,omitempty"`
	Blocked   []broker.BlockedKey `json:"blocked,omitempty"`
	Proposals []Proposal          `json:"proposals,omitempty"`
	Dropped   []*droppedHost      `json:"dropped,omitempty"`
	Providers []providerKeys      `json:"providers,omitempty"`
	Subjects  []BlockedSubject    `json:"blocked_subjects,omitempty"`
	Spendings []spending          `json:"spendings,omitempty"`

	Unblocked  map[Holder]statement.Time `json:"unblocked,omitempty"`
	Rejections []rejection               `json:"rejections,omitempty"`

	// History is the output of policy.Save. It replaces Policy in raft's snapshots from rules version 8.
	History []byte `json:"history,omitempty"`
}

// Frozen is a point-in-time view of a State, for a snapshot. One goroutine may encode it after the state's lock is
// released.
type Frozen struct {
	form      snapshot // a partial snapshot; Encode sorts its lists, and completes it from the other fields
	chain     policy.Chain
	isPacked  bool // store the policy history in the compact snapshot.History, not in snapshot.Policy
	hosts     hostTable
	spendings table[string, spending]
}

// Freeze returns a view of the current state. It copies only references, and its cost does not grow with the number of
// enrolled hosts.
func (s *State) Freeze() *Frozen {
	isPacked := s.index > 0 && s.Rules() >= feature.PackedSnapshots
	return &Frozen{chain: s.chain, isPacked: isPacked, hosts: s.hosts.clone(), spendings: s.spendings.clone(), form: snapshot{
		V: StateVersion, Index: s.index, Now: s.now, Adopted: s.adopted, Forked: s.forked,
		Cluster: s.cluster, Reviews: s.sortedReviews(), Renewals: s.Renewals(), Asks: s.SudoRequests(), Announced: s.announced,
		Entries: s.BreakglassSessions(), Blocked: s.BlockedKeys(), Proposals: slices.Clone(s.proposals), Providers: s.providers,
		Subjects: s.BlockedSubjects(), Unblocked: maps.Clone(s.unblockedAt), Dropped: slices.Collect(s.dropOrder.values()),
		Requests: valuesOf(s.requests), Seen: valuesOf(s.outcomes), Factors: valuesOf(s.factors),
		Spent: valuesOf(s.usage), Former: valuesOf(s.removedHosts), Rejections: s.sortedRejections(),
	}}
}

func valuesOf[K comparable, V any](m map[K]V) []V {
	return slices.AppendSeq(make([]V, 0, len(m)), maps.Values(m))
}

// Encode writes the state for raft's snapshots.
func (f *Frozen) Encode(to io.Writer) error {
	form := f.form
	if f.isPacked {
		form.History = policy.Save(f.chain)
	} else {
		form.Policy = f.chain.Proofs()
	}

	form.Hosts = slices.Collect(f.hosts.values())
	form.Spendings = slices.SortedFunc(f.spendings.values(), compareSpendings)
	slices.SortFunc(form.Requests, func(a, b *Request) int { return cmp.Compare(a.ID, b.ID) })
	slices.SortFunc(form.Seen, func(a, b *firstOutcome) int { return compareHashes(a.Hash, b.Hash) })
	slices.SortFunc(form.Factors, func(a, b *totpState) int { return cmp.Compare(a.Person, b.Person) })
	slices.SortFunc(form.Spent, compareUsage)
	slices.SortFunc(form.Former, compareRemoved)

	if err := json.MarshalWrite(to, form, json.Deterministic(true)); err != nil {
		return fmt.Errorf("state at index %d: %w", form.Index, err)
	}
	return nil
}

// EncodeState encodes the state, with every policy revision written out in full instead of in compact form. The
// encoding must never change, because operators sign these exact bytes when they archive the audit log.
func EncodeState(s *State) ([]byte, error) {
	var data bytes.Buffer
	frozen := s.Freeze()
	frozen.isPacked = false
	if err := frozen.Encode(&data); err != nil {
		return nil, err
	}
	return data.Bytes(), nil
}

// DecodeState decodes a snapshot, and verifies its policy history again. The snapshot must be canonical: encoding the
// decoded state must give exactly the same bytes. For an unknown format version, it returns ErrUnknownVersion.
func DecodeState(data []byte) (*State, error) { return decodeState(data, policy.VerifySaved) }

// DecodeOwnState is like DecodeState, but for a snapshot on this broker's own disk, whose policy history the broker has
// already verified.
func DecodeOwnState(data []byte) (*State, error) { return decodeState(data, policy.Load) }

func decodeState(data []byte, readHistory func([]byte) (policy.Chain, error)) (*State, error) {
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

	var chain policy.Chain
	var err error
	isPacked := len(form.History) > 0
	if isPacked {
		chain, err = readHistory(form.History)
	} else if len(form.Policy) > 0 {
		chain, err = policy.Verify(form.Policy)
	}
	if err != nil {
		return nil, fmt.Errorf("state: policy history: %w", err)
	}

	s, err := form.state(chain)
	if err != nil {
		return nil, err
	}

	again := sha256.New()
	frozen := s.Freeze()
	frozen.isPacked = isPacked
	if err := frozen.Encode(again); err != nil {
		return nil, err
	}
	if [sha256.Size]byte(again.Sum(nil)) != sha256.Sum256(data) {
		return nil, errors.New("state: not in canonical form")
	}
	return s, nil
}

// state rebuilds the State from a snapshot, including the derived fields.
func (form snapshot) state(chain policy.Chain) (*State, error) {
	s := NewState()
	s.index = form.Index
	s.now = form.Now
	s.adopted = form.Adopted
	s.forked = form.Forked
	s.cluster = form.Cluster
	s.announced = form.Announced
	s.proposals = form.Proposals

	if err := form.Cluster.validate(form.Index); err != nil {
		return nil, err
	}
	if uint64(len(form.Adopted)) != chain.Ref().Revision {
		return nil, fmt.Errorf("state: %d policy revisions, %d adopted", chain.Ref().Revision, len(form.Adopted))
	}

	s.chain = chain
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
		s.putTOTP(f)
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
	for _, r := range form.Rejections {
		s.rejections[personRole{r.Person, r.Role}] = r
	}
	for _, f := range form.Former {
		s.putRemovedHost(f)
	}
	for _, d := range form.Dropped {
		s.putDropped(d)
	}
	for _, a := range form.Asks {
		s.sudoRequests[a.Code] = a
	}
	for _, e := range form.Entries {
		s.putBreakglass(e)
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
