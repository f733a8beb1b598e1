package policy

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"pim-ssh/broker/statement"
)

// authority says who signed a revision, and therefore whether the revision takes effect at once or after a delay.
//
// Normally stewards sign. If too few stewards are left, custodians may sign instead. It takes as many custodians as a
// break-glass login does. This adds little to their power, because they can already be root on every enforcing host.
// Changing who the custodians are always needs both stewards and custodians.
//
// Someone who steals the custodians' keys must not be able to rewrite the policy unnoticed. So a revision from
// custodians takes effect only after a delay, whose length is set in the previous revision. During the delay, the
// revision is announced everywhere, and the stewards can replace it by signing another revision with the same number.
//
// Brokers start the delay when they receive the revision, using the time in their replicated state. Hosts and clients
// each measure the delay with their own clock, from when they first see the revision, so that compromised brokers
// cannot shorten it.
//
// If Stewards.Delay is set, the stewards' own revisions are delayed in the same way (delay.go), and any single steward
// can cancel one (stop.go). A revision that stewards and custodians sign together is never delayed. That is how to make
// an urgent change, or to remove a steward who cancels every revision.
type authority int

const (
	unsigned          authority = iota
	byStewards                  // takes effect immediately
	byCustodians                // takes effect after Breakglass.Delay
	byStewardsDelayed           // takes effect after Stewards.Delay
	byOneSteward                // cancels a delayed revision; takes effect immediately
)

// ErrAnnounced means that a revision is valid, but must wait for its delay to pass. For the details, use errors.As to
// get the *Announced.
var ErrAnnounced = errors.New("its delay has not passed yet")

// Announced describes a waiting revision, which takes effect only after a delay. Either custodians signed it instead of
// the stewards, or the policy makes the stewards' own revisions wait.
type Announced struct {
	Revision uint64
	By       []CustodianName    // the custodians who signed, sorted; empty if stewards signed
	Stewards []statement.Person // the stewards who signed, sorted; empty if custodians signed instead
	Delay    statement.Seconds  // each broker and host measures the delay itself
	Next     *Document          // the revision itself; the caller must not change it
}

// Error names who signed, and the delay.
func (a *Announced) Error() string {
	if len(a.Stewards) > 0 {
		return fmt.Sprintf("policy revision %d: %v: %s signed it, and it takes effect %s after the brokers received it",
			a.Revision, ErrAnnounced, list(a.Stewards), duration(a.Delay))
	}
	return fmt.Sprintf("policy revision %d: it was signed by custodians instead of stewards, and %v: %s signed it, and "+
		"it takes effect %s after it was first seen", a.Revision, ErrAnnounced, list(a.By), duration(a.Delay))
}

// Is makes errors.Is(err, ErrAnnounced) true.
func (a *Announced) Is(target error) bool { return target == ErrAnnounced }

// announced builds the *Announced error for a revision that must wait. The length of the delay comes from the previous
// revision, not from the new one.
func (by authority) announced(p statement.Proof, before, next *Document) *Announced {
	signers, _ := statement.OpenPayload(statement.KindPolicy, p) // Adopt has already verified and authorized the revision
	signed, _ := before.Signatures(next, signers)
	if by == byStewardsDelayed {
		return &Announced{Revision: next.Revision, Stewards: signed.Stewards, Delay: before.Stewards.Delay, Next: next}
	}
	return &Announced{Revision: next.Revision, By: signed.Custodians, Delay: before.Breakglass.Delay, Next: next}
}

// authorize checks the signatures on the next revision. It returns who authorized the revision, or an error that says
// which signatures are missing. The first revision is checked against its own stewards.
func (d *Document) authorize(next *Document, signers []statement.Signer) (authority, error) {
	s, err := d.Signatures(next, signers)
	if err != nil {
		return unsigned, err
	}

	enoughStewards := s.Threshold > 0 && len(s.Stewards) >= s.Threshold
	enoughCustodians := d.Breakglass.enough(len(s.Custodians))
	isStop := next.Stops != ""
	switch {
	case isStop:
		return d.authorizeStop(next, s)
	case s.Complete() && !enoughCustodians && d.Delays(next):
		return byStewardsDelayed, nil
	case s.Complete():
		return byStewards, nil
	case enoughStewards:
		return unsigned, fmt.Errorf("it changes breakglass, and only %d of the %d required custodians have signed: %w",
			len(s.Custodians), s.Needed, ErrUnsigned)
	case enoughCustodians && s.Needed == 0 && next.Revision > 1:
		return byCustodians, nil
	case enoughCustodians && s.Needed > 0:
		return unsigned, fmt.Errorf("it changes breakglass, which custodians cannot do alone, and only %d of the %d "+
			"required stewards have signed: %w",
			len(s.Stewards), s.Threshold, ErrUnsigned)
	}
	return unsigned, fmt.Errorf("%d of the %d required stewards have signed: %w", len(s.Stewards), s.Threshold, ErrUnsigned)
}

// Signatures says who signed the next revision, and how many signatures it needs.
type Signatures struct {
	Stewards   []statement.Person // the stewards who signed, sorted
	Custodians []CustodianName    // the custodians who signed, sorted
	Threshold  int                // how many stewards are needed
	Needed     int                // how many custodians are needed too; 0 when the revision does not change break-glass
}

// Complete reports whether the revision has every signature it needs. A delay may still apply; see Document.Delays.
func (s Signatures) Complete() bool {
	return s.Threshold > 0 && len(s.Stewards) >= s.Threshold && len(s.Custodians) >= s.Needed
}

// Signatures counts the stewards and custodians of this document who signed the next revision. Each user counts once,
// however many keys they signed with. A signature by any other key is an error, and so is a steward's without the
// required MFA.
func (d *Document) Signatures(next *Document, signers []statement.Signer) (Signatures, error) {
	s := Signatures{Threshold: d.Stewards.Threshold}
	if next.Stops != "" {
		s.Threshold = 1
	}
	if d.Breakglass != nil && !d.Breakglass.same(next.Breakglass) {
		s.Needed = d.Breakglass.Needed
	}

	for _, signer := range signers {
		person, isPerson := d.KeyOwner(signer.Key)
		custodian, isCustodian := d.Breakglass.Custodian(signer.Key)
		switch {
		case isPerson && d.Steward(person):
			if err := d.checkStewardFactor(next, person, signer); err != nil {
				return Signatures{}, err
			}
			s.Stewards = append(s.Stewards, person)
		case isCustodian:
			s.Custodians = append(s.Custodians, custodian)
		case d.Breakglass == nil:
			return Signatures{}, fmt.Errorf("key %s does not belong to a steward: %w", signer.Key.Fingerprint(), ErrUnsigned)
		default:
			return Signatures{}, fmt.Errorf("key %s does not belong to a steward or a custodian: %w",
				signer.Key.Fingerprint(), ErrUnsigned)
		}
	}

	slices.Sort(s.Stewards)
	s.Stewards = slices.Compact(s.Stewards)
	slices.Sort(s.Custodians)
	return s, nil
}

// enough reports whether this many custodians are enough for a break-glass login.
func (b *Breakglass) enough(custodians int) bool {
	return b != nil && b.Needed > 0 && custodians >= b.Needed
}

// same reports whether two documents have the same break-glass section.
func (b *Breakglass) same(other *Breakglass) bool {
	if b == nil || other == nil {
		return b == other
	}
	return b.Needed == other.Needed && b.Longest == other.Longest && b.Delay == other.Delay &&
		maps.Equal(b.Custodians, other.Custodians)
}
