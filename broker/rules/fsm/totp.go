package fsm

import (
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// checkCode checks the TOTP code in a user's message, if the role requires one.
func (t *transition) checkCode(kind policy.FactorKind, fresh statement.Seconds, person statement.Person,
	code string) error {
	if kind != policy.TOTP {
		return nil
	}

	f := t.state.factors[person]
	switch {
	// TOTP codes are accepted only from users who sign with a key that the policy lists. This case must come first,
	// because a later case lets a user skip the code if they sent one recently. Someone with only the user's SSO login
	// must not benefit from that.
	case !t.signer.Listed():
		return broker.Refuse(broker.Denied, "code-needs-listed-key", person)
	case f == nil || len(f.Sealed) == 0:
		return broker.Refuse(broker.Denied, "factor-missing", person)
	case t.now < f.LockedUntil:
		return broker.Refuse(broker.Denied, "codes-locked", person, f.LockedUntil)
	case code == "" && fresh > 0 && f.Proved != 0 && t.now < f.Proved.Add(fresh):
		return nil
	case code == "":
		return broker.Refuse(broker.Denied, "code-missing")
	}
	return t.checkCodeOf(f, t.checks.Code, "code-wrong")
}

// checkCodeOf acts on the leader's check of a TOTP code. It refuses the code if it was wrong or has been used before,
// or if the leader checked it against a secret that has since been replaced.
func (t *transition) checkCodeOf(f *totpState, judged *broker.CodeCheck, wrong broker.Code) error {
	checkedBeforeReseal := judged != nil && !f.Was.IsZero() && judged.Seed == f.Was
	if err := t.checkSeed(judged, f.Sealed); err != nil && !checkedBeforeReseal {
		return err
	}
	return f.checkUnused(judged, wrong)
}

// checkSeed refuses a TOTP code if the user's secret (seed) has changed since the leader checked the code. The error is
// of kind Unavailable, so nothing is logged, and a retry checks the code against the new secret.
func (t *transition) checkSeed(judged *broker.CodeCheck, sealed []byte) error {
	if judged == nil || judged.Seed == statement.HashOf(sealed) {
		return nil
	}
	return broker.Refuse(broker.Unavailable, "code-other-seed")
}

// checkUnused refuses a code that is wrong or was used before.
func (f *totpState) checkUnused(judged *broker.CodeCheck, wrong broker.Code) error {
	switch {
	case judged == nil || !judged.Right:
		return broker.Refuse(broker.Denied, wrong)
	case f.used(*judged) && judged.Recovery != 0:
		return broker.Refuse(broker.Denied, "recovery-code-used", judged.Recovery)
	case f.used(*judged):
		return broker.Refuse(broker.Denied, "code-used")
	}
	return nil
}

// used reports whether a correct TOTP or recovery code has been used before.
func (f *totpState) used(code broker.CodeCheck) bool {
	if code.Recovery != 0 {
		return f.Recovered&(1<<code.Recovery) != 0
	}
	return code.Step <= f.Step
}

// totpState is a user's TOTP state.
type totpState struct {
	Person      statement.Person `json:"person"`
	Sealed      []byte           `json:"sealed,omitempty"`   // the seed, age-encrypted for the brokers; empty after a reset
	At          statement.Time   `json:"at"`                 // when the seed was enrolled
	Step        uint64           `json:"step,omitzero"`      // the latest 30 s time step whose code was used
	Recovered   uint32           `json:"recovered,omitzero"` // bit n is set if recovery code n was used
	Failures    int              `json:"failures,omitzero"`  // wrong codes since the last right one
	LockedUntil statement.Time   `json:"locked_until,omitzero"`
	Proved      statement.Time   `json:"proved,omitzero"` // when a TOTP or recovery code from this user was last accepted
	// Was is the hash that the encrypted seed had before it was last re-encrypted. When the leader checks a code, it
	// records the hash of the encrypted seed that it used. The old hash is kept so that a check from just before the
	// re-encryption is still accepted.
	Was statement.Hash `json:"was,omitzero"`
}

// After MaxFailures wrong TOTP codes in a row, the user's codes are refused for a while. Each lockout is twice as long
// as the last, up to lockLongest.
const (
	MaxFailures = 5
	lockFirst   = statement.Seconds(15 * 60)
	lockLongest = statement.Day
)

// lockFor returns the length of the lockout that this many wrong codes trigger, or 0 if they trigger none.
func lockFor(failures int) statement.Seconds {
	if failures == 0 || failures%MaxFailures != 0 {
		return 0
	}
	lock := lockFirst
	for range failures/MaxFailures - 1 {
		lock = min(lock*2, lockLongest)
	}
	return lock
}

// SealedSeed returns a user's encrypted TOTP seed, or nil if they have none, and the end of any lockout.
func (s *State) SealedSeed(person statement.Person) (sealed []byte, lockedUntil statement.Time) {
	if f := s.factors[person]; f != nil {
		return f.Sealed, f.LockedUntil
	}
	return nil, 0
}

// RequiredFactor returns the kind of MFA that the role requires for a message, or NoFactor.
func (s *State) RequiredFactor(b statement.Body, signer Signer) policy.FactorKind {
	doc := s.chain.Current().As(signer.SignIn)
	switch b := b.(type) {
	case statement.Request:
		return doc.RequestFactor(b)
	case statement.Decision:
		if r := s.requests[broker.StemOf(b.Request)]; r != nil && b.Verdict == statement.Approve {
			return doc.Roles[r.Body.Role].Factors.Approve
		}
	}
	return policy.NoFactor
}

// changeTOTP handles the enrolment, replacement or reset of a user's TOTP seed.
func (t *transition) changeTOTP(b statement.Factor, p statement.Proof) error {
	if b.Action == statement.ResetFactor {
		return t.resetTOTP(b, p)
	}

	f := t.state.factors[b.Person]
	if f != nil && t.now < f.LockedUntil {
		return broker.Refuse(broker.Denied, "codes-locked", b.Person, f.LockedUntil)
	}
	if f != nil && len(f.Sealed) > 0 {
		if b.Code == "" {
			return broker.Refuse(broker.Denied, "factor-held", b.Person)
		}
		if err := t.checkCodeOf(f, t.checks.Old, "code-wrong-old"); err != nil {
			return err
		}
	}

	if err := t.checkSeed(t.checks.Code, b.Sealed); err != nil {
		return err
	}
	if t.checks.Code == nil || !t.checks.Code.Right || t.checks.Code.Recovery != 0 {
		return broker.Refuse(broker.Denied, "first-code-wrong")
	}

	t.addEvent(&event.FactorEnrolled{Person: b.Person, Checks: t.checks, Proof: p})
	return nil
}

func (t *transition) resetTOTP(b statement.Factor, p statement.Proof) error {
	if err := t.requireAdmin(broker.Refuse(broker.Denied, "factor-reset-not-operator"), statement.Operator); err != nil {
		return err
	}
	switch f := t.state.factors[b.Of]; {
	case b.Of == b.Person:
		return broker.Refuse(broker.Denied, "factor-reset-own")
	case f == nil || len(f.Sealed) == 0:
		return broker.Refuse(broker.Missing, "factor-to-reset-missing", b.Of)
	}
	t.addEvent(&event.FactorReset{Person: b.Person, Of: b.Of, Proof: p})
	return nil
}

// enrolTOTP stores a new TOTP seed. The code that confirmed the enrolment is marked as used, along with all earlier
// time steps.
func (s *State) enrolTOTP(e *event.FactorEnrolled) {
	f := &totpState{Person: e.Person, Sealed: bodyOf[statement.Factor](e.Proof).Sealed, At: e.At}
	if e.Checks.Code != nil {
		f.markUsed(*e.Checks.Code, e.At)
	}
	s.putTOTP(f)
}

// resetTOTP applies an operator's reset of a user's TOTP. It deletes the user's secret and their count of wrong
// codes.
func (s *State) resetTOTP(e *event.FactorReset) { s.putTOTP(&totpState{Person: e.Of, At: e.At}) }

// resetInheritedTOTP deletes the TOTP secret of each name that the new revision brings back without any of its old
// keys. The name may now be somebody else's, and the former user can still make codes.
func (s *State) resetInheritedTOTP(before *policy.Document) {
	for person := range s.factors {
		_, wasListed := before.People[person]
		keys := s.chain.Current().People[person].Keys
		if s.Rules() >= feature.ReturningNames && !wasListed && len(keys) > 0 && !lastUserHeld(s.chain.Until(before.Revision), person, keys) {
			s.putTOTP(&totpState{Person: person, At: s.now})
		}
	}
}

// lastUserHeld reports whether the last user of a name ever held one of the keys. Earlier users of the name do not count.
func lastUserHeld(c policy.Chain, name statement.Person, keys []statement.Key) bool {
	wasFound := false
	for doc := range c.Versions(1, policy.TopicUser(name)) {
		entry, isListed := doc.People[name]
		if wasFound && !isListed {
			break
		}
		if slices.ContainsFunc(entry.Keys, func(key statement.Key) bool { return slices.Contains(keys, key) }) {
			return true
		}
		wasFound = isListed
	}
	return false
}

// recordCodeAttempt records a successful or failed TOTP attempt. A replay of a correct code that was already used
// counts as neither. Anyone who saw that code could replay it, and must not be able to reset or raise the user's count
// of failures.
func (s *State) recordCodeAttempt(person statement.Person, code *broker.CodeCheck) {
	before := s.factors[person]
	if before == nil || code == nil || (code.Right && before.used(*code)) {
		return
	}
	if code.Seed != (statement.Hash{}) && code.Seed != statement.HashOf(before.Sealed) && code.Seed != before.Was {
		return // the code was checked against a seed that has been replaced
	}

	f := *before
	locked := s.now < f.LockedUntil
	if locked && (!code.Right || code.Recovery == 0) {
		return
	}
	if locked {
		f.Recovered |= 1 << code.Recovery // the code is now visible in the audit log, so it must not work again
	} else if code.Right {
		f.markUsed(*code, s.now)
	} else {
		f.Failures++
		if lock := lockFor(f.Failures); lock > 0 {
			f.LockedUntil = s.now.Add(lock)
		}
	}
	s.putTOTP(&f)
}

// markUsed marks a correct TOTP or recovery code as used.
func (f *totpState) markUsed(code broker.CodeCheck, now statement.Time) {
	if code.Recovery > 0 {
		f.Recovered |= 1 << code.Recovery
	}
	f.Step = max(f.Step, code.Step)
	f.Failures = 0
	f.Proved = now
}

// putTOTP stores f, which must not be modified afterwards.
func (s *State) putTOTP(f *totpState) {
	s.factorSums.Set(f.Person, f)
	s.factors[f.Person] = f
}
