package reader

import (
	"slices"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// wantVerdict checks that both `audit grants` and an evidence folder have the verdict want for a grant or session.
func (a *auditor) wantVerdict(t *testing.T, id string, want verdict.State) {
	t.Helper()
	for _, entry := range []entryPoint{grantsEntry, evidenceEntry} {
		got, err := a.read(entry, Selection{Question: summary.Question{ID: id}})
		if err != nil || got.verdict.State != want {
			t.Errorf("%s: got %+v, %v; want %s", entry.name, got.verdict, err, want)
		}
	}
}

func changeOne[E event.Event](change func(E)) func(*lie) {
	return func(l *lie) {
		at := slices.IndexFunc(l.events, is[E])
		l.aimAt(at)
		change(l.events[at].(E))
	}
}

func repeatOne[E event.Event](l *lie) {
	at := slices.IndexFunc(l.events, is[E])
	l.aimAt(at)
	l.insert(at+1, cloneEvent(l.events[at]))
}

func TestEveryAuditViewRejectsEventThatContradictsItsSignedMessage(t *testing.T) {
	a := newAuditor(t, newScenario(t, 1))
	for name, change := range map[string]func(*lie){
		"a request names another user":     changeOne(func(e *event.RequestFiled) { e.Person = "carol" }),
		"a request names another role":     changeOne(func(e *event.RequestFiled) { e.Role = "root" }),
		"an approval names another user":   changeOne(func(e *event.DecisionFiled) { e.Person = "erin" }),
		"an approval is logged as denial":  changeOne(func(e *event.DecisionFiled) { e.Verdict = statement.Deny }),
		"a return names another user":      changeOne(func(e *event.GrantReturned) { e.Person = "gwen" }),
		"a return is logged late":          changeOne(func(e *event.GrantReturned) { e.At += 900 }),
		"a revocation names another user":  changeOne(func(e *event.GrantRevoked) { e.Person = "gwen" }),
		"a revocation has another reason":  changeOne(func(e *event.GrantRevoked) { e.Why.Text = "misuse" }),
		"a revocation has no message":      changeOne(func(e *event.GrantRevoked) { e.Proof = nil }),
		"a review names another user":      changeOne(func(e *event.GrantReviewed) { e.Person = "gwen" }),
		"a session's review names another": changeOne(func(e *event.EntryReviewed) { e.Person = "gwen" }),
		"an approval is repeated":          repeatOne[*event.DecisionFiled],
		"a return is repeated":             repeatOne[*event.GrantReturned],
		"an expiry is repeated":            repeatOne[*event.GrantLapsed],
		"a session's review is repeated":   repeatOne[*event.EntryReviewed],
	} {
		t.Run(name, func(t *testing.T) {
			l := a.newLie()
			change(l)
			l.renumber()
			a.serveFrom(l, 0, 1, 2)
			a.wantVerdict(t, l.victim.id, verdict.Failed)
		})
	}
}

// extendedGrant is a scenario with five grants. second and sibling both extend first, and third extends second.
type extendedGrant struct {
	*scenario
	first, second, sibling, third, unrelated broker.Grant
}

func newExtendedGrant(t *testing.T) extendedGrant {
	x := extendedGrant{scenario: newScriptedScenario(t)}
	x.first = x.open("alice", "db1")
	x.sibling = x.openAfter(x.first, "alice", "db1")
	x.second = x.openAfter(x.first, "alice", "db1")
	x.third = x.openAfter(x.second, "alice", "db1")
	x.unrelated = x.open("alice", "db1")
	x.Now += 600
	return x
}

// logEnd logs a signed return or revocation of g, and then the revocation of each extension in with.
func (s *scenario) logEnd(by statement.Person, how statement.How, g broker.Grant, with ...broker.Grant) {
	proof := s.Sign(statement.End{Head: s.head(statement.KindEnd, by), Grant: string(g.ID), How: how, Reason: "done"}, by)
	if how == statement.Return {
		s.Add(&event.GrantReturned{Grant: g.ID, Person: by, Proof: proof})
	} else {
		s.Add(&event.GrantRevoked{Grant: g.ID, Person: by, Why: broker.Reason{Text: "done"}, Proof: &proof})
	}
	why := broker.Reason{Code: "ended-with-extended", Args: []string{string(g.ID), string(by)}}
	s.Add(&event.RequestExpired{Request: broker.StemOf(proof.Hash()).Request(), Why: why})
	for _, other := range with {
		s.Add(&event.GrantRevoked{Grant: other.ID, Person: by, Why: why})
	}
}

// audit lets the remaining grants expire, logs the host's report of each end, and returns an auditor of the result.
func (x extendedGrant) audit(t *testing.T) *auditor {
	x.Now = x.third.Until
	for _, g := range []broker.Grant{x.first, x.second, x.sibling, x.third, x.unrelated} {
		isEnded := slices.ContainsFunc(x.Events, func(e event.Event) bool {
			return accessOf(e) == string(g.ID) && (is[*event.GrantRevoked](e) || is[*event.GrantReturned](e) || is[*event.GrantLapsed](e))
		})
		if !isEnded {
			x.Add(&event.GrantLapsed{Grant: g.ID})
		}
		x.signedHistory.report("db1", 0, statement.Report{What: statement.GrantEnded, Grant: string(g.ID), Service: "pim-hostd"})
	}
	return auditorOf(t, x.scenario)
}

func TestSignatureThatEndsAGrantIsValidOnlyForItAndItsExtensions(t *testing.T) {
	x := newExtendedGrant(t)
	x.logEnd("dave", statement.Revoke, x.first, x.second, x.sibling, x.third)
	a := x.audit(t)
	a.wantVerdict(t, string(x.third.ID), verdict.Verified)
	if got := must(a.read(reportEntry, Selection{})).verdict; got.State != verdict.Verified {
		t.Errorf("the report is %+v", got)
	}

	x = newExtendedGrant(t)
	x.logEnd("alice", statement.Return, x.third, x.sibling)
	x.audit(t).wantVerdict(t, string(x.sibling.ID), verdict.Failed)
}

func TestEventAttributedToUserNeedsMatchingSignedMessage(t *testing.T) {
	block := func(signer, named statement.Person, isLifted bool) func(extendedGrant) {
		return func(x extendedGrant) {
			body := statement.Block{Head: x.head(statement.KindBlock, signer), Of: "alice", Why: "stolen", Lift: isLifted,
				Keys: []statement.Key{publicOf(x.Keys["alice"])}}
			x.Add(&event.KeysBlocked{Person: signer, Of: "alice", Proof: x.Sign(body, signer)},
				&event.GrantRevoked{Grant: x.third.ID, Person: named, Why: broker.Reason{Text: "blocked"}})
		}
	}
	blockSubject := func(by statement.Person) func(extendedGrant) {
		return func(x extendedGrant) {
			body := statement.SubjectBlock{Head: x.head(statement.KindSubjectBlock, by), Of: "alice", Why: "left"}
			x.Add(&event.SubjectBlocked{Person: by, Of: "alice", Proof: x.Sign(body, by)},
				&event.GrantRevoked{Grant: x.third.ID, Person: by, Why: broker.Reason{Text: "blocked"}})
		}
	}
	restore := func(by statement.Person) func(extendedGrant) {
		return func(x extendedGrant) {
			body := statement.Restore{Head: x.head(statement.KindRestore, by), Epoch: 1, Why: "fire"}
			body.Size = uint64(len(x.Events))
			body.Root = statement.HashOf(nil)
			x.Add(&event.EpochBegun{Epoch: 1, Rules: 7, Person: by, Proof: x.Sign(body, by)},
				&event.GrantRevoked{Grant: x.third.ID, Person: by, Why: broker.Reason{Text: "restored"}})
		}
	}
	key := publicOf(brokertest.Key(t))
	certify := func(signer statement.Person, logged statement.Key) func(extendedGrant) {
		return func(x extendedGrant) {
			body := statement.Certificate{Head: x.head(statement.KindCertificate, signer), Grant: string(x.third.ID), Key: key}
			x.Add(&event.CertificateIssued{Grant: x.third.ID, Key: logged, Proof: new(x.Sign(body, signer))})
		}
	}
	for name, c := range map[string]struct {
		happen func(x extendedGrant)
		want   verdict.State
	}{
		"a block":                      {block("dave", "dave", false), verdict.Verified},
		"another user's block":         {block("dave", "bob", false), verdict.Failed},
		"a block that is not allowed":  {block("mallory", "mallory", false), verdict.Failed},
		"a block of a subject":         {blockSubject("dave"), verdict.Verified},
		"a stranger blocks a subject":  {blockSubject("mallory"), verdict.Failed},
		"a restore":                    {restore("dave"), verdict.Verified},
		"a stranger's restore":         {restore("mallory"), verdict.Failed},
		"an unblock":                   {block("dave", "dave", true), verdict.Failed},
		"an unrelated grant's end":     {func(x extendedGrant) { x.logEnd("dave", statement.Revoke, x.unrelated, x.third) }, verdict.Failed},
		"an end that is not allowed":   {func(x extendedGrant) { x.logEnd("mallory", statement.Return, x.first, x.third) }, verdict.Failed},
		"one end, used twice":          {func(x extendedGrant) { x.logEnd("dave", statement.Revoke, x.first, x.third, x.third) }, verdict.Failed},
		"an added key":                 {certify("alice", key), verdict.Verified},
		"another key than was signed":  {certify("alice", publicOf(brokertest.Key(t))), verdict.Failed},
		"a key that another user adds": {certify("erin", key), verdict.Failed},
	} {
		t.Run(name, func(t *testing.T) {
			x := newExtendedGrant(t)
			c.happen(x)
			x.audit(t).wantVerdict(t, string(x.third.ID), c.want)
		})
	}
}

func TestAuditReportVerifiesWhoDeniedOrWithdrewRequest(t *testing.T) {
	deny := func(signer, named statement.Person) func(*scenario, statement.Hash) {
		return func(s *scenario, request statement.Hash) {
			id := broker.StemOf(request).Request()
			body := statement.Decision{Head: s.head(statement.KindDecision, signer), Request: request, Verdict: statement.Deny, Reason: "no"}
			s.Add(&event.DecisionFiled{Request: id, Person: signer, Verdict: statement.Deny, Proof: s.Sign(body, signer)},
				&event.RequestDenied{Request: id, Person: named})
		}
	}
	withdraw := func(signer, named statement.Person) func(*scenario, statement.Hash) {
		return func(s *scenario, request statement.Hash) {
			id := broker.StemOf(request).Request()
			body := statement.End{Head: s.head(statement.KindEnd, signer), Request: string(id), How: statement.Withdraw}
			s.Add(&event.RequestWithdrawn{Request: id, Person: named, Proof: s.Sign(body, signer)})
		}
	}
	for name, c := range map[string]struct {
		stop func(*scenario, statement.Hash)
		want verdict.State
	}{
		"an operator denies":                {deny("dave", "dave"), verdict.Verified},
		"an approver changes their mind":    {deny("bob", "bob"), verdict.Verified},
		"a stranger denies":                 {deny("mallory", "mallory"), verdict.Failed},
		"the denial names another user":     {deny("dave", "carol"), verdict.Failed},
		"the requester withdraws":           {withdraw("alice", "alice"), verdict.Verified},
		"a stranger withdraws":              {withdraw("mallory", "mallory"), verdict.Failed},
		"the withdrawal names another user": {withdraw("alice", "erin"), verdict.Failed},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScriptedScenario(t)
			g := s.open("alice", "db1")
			s.Events = s.Events[:len(s.Events)-1] // bob has approved, and the request is still pending
			c.stop(s, g.Request)
			if got := must(auditorOf(t, s).read(reportEntry, Selection{})).verdict; got.State != c.want {
				t.Errorf("got %+v, want %s", got, c.want)
			}
		})
	}
}
