package fsm

import (
	"pim-ssh/broker"
	"pim-ssh/broker/idtoken/claims"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Signer is who signed a statement or a read. Person alone does not say it: a provider can give a name to somebody
// else, all jobs of a machine have one name, and a provider's word for a listed person has less rights than their key.
type Signer struct {
	Person statement.Person
	SignIn *policy.SignIn // nil without one
}

// Holder is whom limits are counted for: a person with a listed key, a machine with all its jobs, or a subject of an
// issuer under whatever name. A provider's word for a listed person counts apart, so it cannot use up their limits.
type Holder string

func subjectHolder(issuer statement.IssuerName, subject string) Holder {
	return Holder(string(issuer) + ":" + subject)
}

// machineHolder returns a key of the state. Snapshots and digests contain it, so its text must not change.
func machineHolder(name statement.Person) Holder { return Holder("machine " + name) }

// Holder returns whom the signer's limits are counted for.
func (s Signer) Holder() Holder {
	switch {
	case s.Listed():
		return Holder(s.Person)
	case s.isMachine():
		return machineHolder(s.Person)
	default:
		return subjectHolder(s.SignIn.Issuer, s.SignIn.Subject)
	}
}

// Listed reports whether the policy lists the key that signed.
func (s Signer) Listed() bool { return !s.SignIn.ProvidersWord() }

func (s Signer) isMachine() bool { return s.SignIn != nil && s.SignIn.Machine }

// JobKey returns the key that tells a machine's job from its others; "" for a person.
func (s Signer) JobKey() statement.Key {
	if !s.isMachine() {
		return ""
	}
	return s.SignIn.Key
}

// is reports whether two signers have the same rights to what either signed.
func (s Signer) is(other Signer) bool {
	return s.Holder() == other.Holder() && s.JobKey() == other.JobKey()
}

// Owns reports whether what another signer signed is this one's to see and end. A listed key also owns what was signed
// in its person's name on a provider's word, but not the other way round.
func (s Signer) Owns(other Signer) bool {
	return s.is(other) || (s.Listed() && s.Person == other.Person && !other.isMachine())
}

// mayBe reports whether two signers may be one human. It is for rules that need another person.
func (s Signer) mayBe(other Signer) bool {
	return s.Person == other.Person || s.SignIn.SameSubject(other.SignIn)
}

// HasRights reports whether the policy lists the signer, or lets them ask, approve or audit.
func (s Signer) HasRights(doc *policy.Document) bool {
	doc = doc.As(s.SignIn)
	if s.Listed() || doc.Auditor(s.Person) {
		return true
	}
	for role := range doc.Roles {
		if doc.Eligible(s.Person, role) || doc.Decides(s.Person, role, policy.MaxWindow) {
			return true
		}
	}
	return false
}

// CheckTime refuses a sign-in that is over or dated ahead. The time in a statement is its signer's choice.
func (s Signer) CheckTime(now statement.Time) error {
	switch {
	case s.SignIn == nil:
		return nil
	case now >= s.SignIn.Until:
		return broker.Refuse(broker.Expired, "sign-in-over", s.Person, s.SignIn.Until)
	case s.SignIn.At > now.Add(broker.MaxAhead):
		return broker.Refuse(broker.Denied, "sign-in-future", s.SignIn.Issuer, s.SignIn.At)
	}
	return nil
}

// Identify returns who signed a new statement: with a listed key, or with a sign-in that lasts now and was made with a
// key that the provider still lists.
func (s *State) Identify(o statement.Opened, now statement.Time) (Signer, error) {
	signIn, err := broker.Identify(s.ChainForNewStatements(), o)
	if err != nil {
		return Signer{}, err
	}
	signer := Signer{o.Body.Header().Person, signIn}
	return signer, signer.CheckTime(now)
}

// SignerOf returns who signed a person's statement in the record. It reports false for a sign-in that this policy no
// longer takes for that person's.
func SignerOf(doc *policy.Document, p statement.Proof) (Signer, bool) {
	o, err := statement.Open(p)
	if err != nil {
		return Signer{}, false
	}
	h := o.Body.Header()
	signIn, err := claims.ReadSignIn(doc, h, o.Signers[0].Key)
	if err != nil || (signIn != nil && signIn.Person != h.Person) {
		return Signer{}, false
	}
	return Signer{h.Person, signIn}, true
}

// signInOf returns what the token of a filed statement says under the current policy; nil if it has none, or one that
// no longer counts.
func (s *State) signInOf(h statement.Head, p statement.Proof) *policy.SignIn {
	if h.SignIn.IsZero() {
		return nil
	}
	signer, _ := SignerOf(s.chain.Current(), p)
	return signer.SignIn
}

// needsRules6 reports whether brokers of release 0.2.0 cannot read a statement. Under older rules they may be in the
// same cluster, so it is refused there without an event. A person with @ always comes with a sign-in.
func needsRules6(b statement.Body) bool {
	switch b := b.(type) {
	case statement.Drill, statement.SubjectBlock, statement.Archive:
		return true
	case statement.Block:
		if blocksPasskey(b) {
			return true
		}
	case statement.Report:
		if b.What == statement.SessionRecorded || b.What == statement.ReportsBatched ||
			b.What == statement.ReportsSummed || (b.What == statement.CommandRan && b.Grant == "") {
			return true
		}
	case statement.Review:
		if b.Span != nil {
			return true
		}
	case statement.Request:
		if len(b.Labels) > 0 {
			return true
		}
	case statement.Enrolment:
		if EnrolsInPool(b) { // only the token of a pool has a sign-in
			return true
		}
	}
	return !b.Header().SignIn.IsZero() || namesECDSAHost(b)
}
