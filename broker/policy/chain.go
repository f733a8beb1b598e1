package policy

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"pim-ssh/broker/statement"
)

// Reasons why Genesis and Advance refuse a revision; test with errors.Is.
var (
	ErrFork     = errors.New("two validly signed policies have the same revision number") // pim-ssh doctor looks for this text
	ErrKnown    = errors.New("this policy revision is already known")
	ErrGap      = errors.New("an earlier policy revision is missing")
	ErrUnsigned = errors.New("not signed by enough stewards")
	ErrForeign  = errors.New("not part of this policy history")
)

// Fork proves that the stewards signed two different revisions with the same number. Brokers refuse the second
// revision. A host or client cannot tell which came first, so it stops giving access. A Fork matches ErrFork in
// errors.Is.
type Fork struct {
	Revision uint64
	Known    statement.Proof // the revision that this chain has
	Other    statement.Proof
}

// Error returns a message with the hashes of both revisions. It omits the revision number, which Chain.Adopt adds when
// it wraps the error.
func (f *Fork) Error() string {
	return fmt.Sprintf("the policy has forked: %v: %s and %s", ErrFork, f.Known.Hash(), f.Other.Hash())
}

// Is makes errors.Is(err, ErrFork) true.
func (f *Fork) Is(target error) bool { return target == ErrFork }

// BeforeRecent returns the revision after which to fetch the brokers' history for FindFork. A fork keeps the two sides
// from working together, so it is noticed within a few revisions.
func (c Chain) BeforeRecent() uint64 { return uint64(max(len(c.links)-8, 0)) }

// FindFork returns the first fork between the chain and consecutive revisions from another source, or nil.
func (c Chain) FindFork(proofs []statement.Proof) *Fork {
	_, err := c.Extend(proofs, Chain.Advance)
	fork, _ := errors.AsType[*Fork](err)
	return fork
}

// Placement says whether a chain has the policy revision that a signed message refers to.
type Placement int

// The values of Placement. The zero value is Foreign, so an unset Placement causes the message to be refused.
const (
	Foreign Placement = iota // not in this chain, and no later revision can add it: refuse the message
	Known                    // a revision of this chain
	Ahead                    // newer than this chain: the verifier must catch up before it answers
)

// String returns "known", "ahead" or "foreign".
func (p Placement) String() string {
	switch p {
	case Known:
		return "known"
	case Ahead:
		return "ahead"
	case Foreign:
		return "foreign"
	}
	return fmt.Sprintf("placement %d", int(p))
}

// Chain is the policy history: every verified revision, from the first to the current one. The manual calls its
// exported form the signed policy file. It is an immutable value: Advance returns a new one. The zero Chain has no
// policy and denies everything.
//
// Only the newest revision is kept as a Document. Older ones take milliseconds to decode, so do not loop over them: use
// Versions or Spans.
//
// A Chain has no clock. Some revisions take effect only after a delay (authority.go), which the caller measures.
// Advance refuses such a revision with *Announced; Adopt accepts it.
type Chain struct {
	links  []*link   // links[i] is revision i+1; never changed in place
	newest *Document // the newest revision, decoded; if nil, Current decodes it on demand
	keys   []KeySet  // identity providers' keys; see WithKeys
	view   *Document // the current revision as it applies to one signer; see Chain.As
}

// Genesis starts a chain with the first revision, which enough of its own stewards must have signed. Its hash
// identifies the deployment: callers compare it with the one that they received out of band.
func Genesis(p statement.Proof) (Chain, error) {
	doc, signers, err := open(p)
	if err != nil {
		return Chain{}, err
	}
	if doc.Revision != 1 {
		return Chain{}, fmt.Errorf("policy revision %d: the policy history must start at revision 1: %w", doc.Revision, ErrGap)
	}
	if _, err := doc.authorize(doc, signers); err != nil {
		return Chain{}, fmt.Errorf("policy revision 1: %w", err)
	}
	return Chain{}.with(doc, p, byStewards), nil
}

// Advance returns the chain with its next revision. The revision must have the next number, name the current hash as
// previous, and be signed by enough of the current stewards, and by custodians too if it changes break-glass. Errors:
//   - ErrKnown: the chain has this revision already
//   - ErrGap: a revision before it is missing
//   - *Fork: the stewards signed another revision of the same number
//   - *Announced: it takes effect only after a delay
//   - ErrUnsigned, ErrForeign: anything else
//
// The receiver does not change.
func (c Chain) Advance(p statement.Proof) (Chain, error) {
	next, err := c.Adopt(p)
	if err != nil {
		return Chain{}, err
	}
	by := next.links[len(next.links)-1].by
	hasDelay := by == byCustodians || by == byStewardsDelayed
	if hasDelay {
		return Chain{}, by.announced(p, c.Current(), next.Current())
	}
	return next, nil
}

// AdvanceOnHost is like Advance, except in one case. Suppose that the stewards cancel or replace a revision during its
// delay, but a host does not hear of that in time, and adopts the revision. When the replacement finally arrives,
// AdvanceOnHost returns a *Fork, which makes the host stop granting access. The host would otherwise keep granting
// access that the stewards have removed.
//
// Advance, which brokers use, just refuses such a replacement as too late.
func (c Chain) AdvanceOnHost(p statement.Proof) (Chain, error) {
	next, err := c.Advance(p)
	if late, ok := errors.AsType[*lateReplacement](err); ok {
		return Chain{}, fmt.Errorf("policy revision %d: %w", late.fork.Revision, late.fork)
	}
	return next, err
}

// lateReplacement is the error for a revision that arrived too late to replace or cancel a delayed revision.
type lateReplacement struct {
	error
	fork *Fork
}

func (l *lateReplacement) Unwrap() error { return l.error }

// CatchUp is like Advance, but skips the delay of a revision that stewards signed. Use it when an authenticated broker
// says that the revision is already in effect, and the caller cannot tell how old the revision is. The delay of a
// revision that custodians signed is never skipped on a broker's word.
func (c Chain) CatchUp(p statement.Proof) (Chain, error) {
	next, err := c.Advance(p)
	var waiting *Announced
	if errors.As(err, &waiting) && len(waiting.Stewards) > 0 {
		return c.Adopt(p)
	}
	return next, err
}

// Adopt is like Advance, but accepts a delayed revision at once. Call it only if the delay is known to be over. That is
// so if the revision was already in effect on this machine, if the brokers' replicated log says that it took effect, or
// if it comes from a trusted source.
func (c Chain) Adopt(p statement.Proof) (Chain, error) {
	if len(c.links) == 0 {
		return Chain{}, fmt.Errorf("the policy history has no first revision: %w", ErrGap)
	}
	doc, signers, err := open(p)
	if err != nil {
		return Chain{}, err
	}
	by, err := c.follows(doc, signers, p)
	if err != nil {
		return Chain{}, fmt.Errorf("policy revision %d: %w", doc.Revision, err)
	}
	return c.with(doc, p, by), nil
}

// follows checks that doc is a valid next revision of the chain, and returns who authorized it.
func (c Chain) follows(doc *Document, signers []statement.Signer, p statement.Proof) (authority, error) {
	newest := uint64(len(c.links))
	switch {
	case doc.Revision > newest+1:
		return unsigned, fmt.Errorf("revision %d must come first: %w", newest+1, ErrGap)
	case doc.Revision <= newest && c.links[doc.Revision-1].hash == p.Hash():
		return unsigned, ErrKnown
	case doc.Revision == 1:
		return unsigned, fmt.Errorf("it is the first revision of another deployment: %w", ErrForeign)
	}

	if doc.Previous != c.links[doc.Revision-2].hash.String() {
		return unsigned, fmt.Errorf("it is based on a different revision %d than the one known here: %w", doc.Revision-1, ErrForeign)
	}
	before, _ := c.At(doc.Revision - 1)
	if doc.V < before.V {
		return unsigned, fmt.Errorf("it uses signed format %d after a revision that used format %d, and the format "+
			"cannot be downgraded: %w",
			doc.V, before.V, ErrForeign)
	}

	by, err := before.authorize(doc, signers)
	isNext := doc.Revision > newest
	if err != nil || isNext {
		return by, err
	}

	known := c.links[doc.Revision-1]
	return unsigned, known.conflict(by, p, doc.Revision == newest)
}

// conflict returns the error for a validly signed revision that has the same number as l, a revision that is already in
// effect. The error is a *Fork only if stewards signed both revisions and neither has a delay.
//
// In all other cases, the other revision is just refused. This keeps an attacker from causing a fork with an old
// revision that was cancelled or replaced during its delay. It also keeps them from doing so with a lost steward key
// that custodians have since replaced.
func (l *link) conflict(by authority, other statement.Proof, isNewest bool) error {
	fork := &Fork{Revision: l.document().Revision, Known: l.proof(), Other: other}
	taken := fmt.Errorf("the stewards signed a different revision with this number, which is already in effect: %w", ErrForeign)
	switch {
	case l.by == byStewards && by == byStewards:
		return fork
	case l.by == byStewardsDelayed && by == byStewards:
		return &lateReplacement{taken, fork}
	case l.by == byStewardsDelayed && by == byOneSteward && isNewest:
		// A steward's cancellation arrived after the revision had taken effect. It is taken seriously only while that
		// revision is the newest. If the revision had really been cancelled in time, the stewards would not have signed
		// another revision on top of it.
		return &lateReplacement{taken, fork}
	case l.document().Stops == other.Hash().String():
		return fmt.Errorf("a steward has stopped it: %w", ErrForeign)
	case l.by != byCustodians:
		return taken
	}
	return fmt.Errorf("custodians signed a different revision with this number, which is already in effect: %w", ErrForeign)
}

// Deployment returns the hash of the first revision; zero for the zero Chain.
func (c Chain) Deployment() statement.Hash {
	if len(c.links) == 0 {
		return statement.Hash{}
	}
	return c.links[0].hash
}

// Current returns the newest revision, which the caller must not change. For the zero Chain it returns an empty
// document, which allows nothing.
func (c Chain) Current() *Document {
	if len(c.links) == 0 {
		return &Document{}
	}
	if doc := cmp.Or(c.view, c.newest); doc != nil {
		return doc
	}
	return c.links[len(c.links)-1].document()
}

// Ref returns the number and hash of the newest revision, as signed messages carry it; zero for the zero Chain.
func (c Chain) Ref() statement.PolicyRef {
	if len(c.links) == 0 {
		return statement.PolicyRef{}
	}
	return statement.PolicyRef{Revision: uint64(len(c.links)), Hash: c.links[len(c.links)-1].hash}
}

// At returns one revision, which the caller must not change.
func (c Chain) At(revision uint64) (*Document, bool) {
	if revision == 0 || revision > uint64(len(c.links)) {
		return nil, false
	}
	return c.Until(revision).Current(), true
}

// Until returns the chain up to and including the given revision. It returns the whole chain if there is no later
// revision, and the zero Chain for revision 0.
func (c Chain) Until(revision uint64) Chain {
	if revision < uint64(len(c.links)) {
		return Chain{links: c.links[:revision], keys: c.keys}
	}
	return c.As(nil)
}

// RevisionOf returns the number of the revision with a hash; 0 if the chain has none.
func (c Chain) RevisionOf(hash statement.Hash) uint64 {
	i := slices.IndexFunc(c.links, func(l *link) bool { return l.hash == hash })
	return uint64(i + 1)
}

// Place says whether the chain has the policy revision that a signed message refers to.
func (c Chain) Place(ref statement.PolicyRef) Placement {
	newest := uint64(len(c.links))
	switch {
	case newest == 0 || ref.Revision == 0:
		return Foreign
	case ref.Revision > newest:
		return Ahead
	case c.links[ref.Revision-1].hash == ref.Hash:
		return Known
	}
	return Foreign
}

// LastOwner finds the newest revision that lists a key or passkey, and returns the key's owner and the revision number.
// The number is 0 if no revision lists the key.
func (c Chain) LastOwner(key statement.Key) (statement.Person, uint64) {
	for doc := range c.Versions(1, TopicKey(key)) {
		if owner, listed := doc.KeyOrPasskeyOwner(key); listed {
			return owner, doc.Revision
		}
	}
	return "", 0
}
