package fsm

import (
	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/idtoken/claims"
	"pim-ssh/broker/statement"
)

// Signer identifies who signed a message or a read request. The name alone is not enough: an identity provider can
// reassign a name, all jobs of a workload share one name, and a listed user has fewer rights through SSO than with
// their listed key.
type Signer struct {
	Person statement.Person
	SignIn *policy.SignIn // nil if the message has no ID token
}

// Holder is the identity to which per-user limits apply. There is one Holder for each user who signs with a key from
// the policy, one for all jobs of a workload identity, and one for each SSO subject, whatever its current name.
//
// A user in the policy who signs with only an SSO login counts as that SSO subject. The identity provider therefore
// cannot use up the limits that apply to the user's own keys.
type Holder string

func subjectHolder(issuer statement.IssuerName, subject string) Holder {
	return Holder(string(issuer) + ":" + subject)
}

// workloadHolder returns the Holder for a workload identity. Snapshots and digests contain it, so its text must not
// change.
func workloadHolder(name statement.Person) Holder { return Holder("machine " + name) }

// Holder returns the identity against which the signer's limits are counted.
func (s Signer) Holder() Holder {
	switch {
	case s.Listed():
		return Holder(s.Person)
	case s.isMachine():
		return workloadHolder(s.Person)
	default:
		return subjectHolder(s.SignIn.Issuer, s.SignIn.Subject)
	}
}

// Listed reports whether the policy lists the key that signed.
func (s Signer) Listed() bool { return !s.SignIn.ProvidersWord() }

func (s Signer) isMachine() bool { return s.SignIn != nil && s.SignIn.Machine }

// JobKey returns the key that distinguishes one job of a workload from the others, or "" for a user.
func (s Signer) JobKey() statement.Key {
	if !s.isMachine() {
		return ""
	}
	return s.SignIn.Key
}

// is reports whether two signers have the same identity (see Holder). Two jobs of the same workload count as different
// signers.
func (s Signer) is(other Signer) bool {
	return s.Holder() == other.Holder() && s.JobKey() == other.JobKey()
}

// Owns reports whether s may see and end the other signer's requests as its own. A user who signs with a key from the
// policy also owns the requests that they made with only an SSO login. An SSO login alone does not own the requests
// that were made with the key.
func (s Signer) Owns(other Signer) bool {
	return s.is(other) || (s.Listed() && s.Person == other.Person && !other.isMachine())
}

// mayBe reports whether two signers may be the same human. It is used where a second person is required.
func (s Signer) mayBe(other Signer) bool {
	return s.Person == other.Person || s.SignIn.SameSubject(other.SignIn)
}

// HasRights reports whether the policy lists the signer, or lets them request, approve or audit.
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

// CheckTime refuses an SSO login that has expired or is dated in the future. It uses the current time instead of the
// message's, which the signer chooses.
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

// Identify authenticates the signer of a new message. The signer needs either a key that the policy lists, or an
// unexpired SSO token. A token is refused if the identity provider has withdrawn the key that signed it.
func (s *State) Identify(o statement.Opened, now statement.Time) (Signer, error) {
	signIn, err := broker.Identify(s.ChainForNewStatements(), o)
	if err != nil {
		return Signer{}, err
	}
	signer := Signer{o.Body.Header().Person, signIn}
	return signer, signer.CheckTime(now)
}

// SignerOf returns the signer of a user's message in the audit log. It returns false if this policy no longer maps the
// message's ID token to that user.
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

// signInOf interprets the ID token of an accepted message under the current policy. It returns nil if there is no token
// or the policy no longer accepts it.
func (s *State) signInOf(h statement.Head, p statement.Proof) *policy.SignIn {
	if h.SignIn.IsZero() {
		return nil
	}
	signer, _ := SignerOf(s.chain.Current(), p)
	return signer.SignIn
}

// needsRules6 reports whether a message is too new for brokers of release 0.2.0, which a cluster may include before
// rules version 6. Newer brokers must then also refuse the message without logging an event.
//
// Names of SSO users, such as zoe@corp, are too new as well. They need no separate check, because their messages always
// carry an ID token, which is detected here.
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
		if EnrolsInPool(b) { // only a pool's enrolment token can carry an ID token
			return true
		}
	}
	return !b.Header().SignIn.IsZero() || namesECDSAHost(b)
}
