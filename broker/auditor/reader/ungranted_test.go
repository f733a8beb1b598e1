package reader

import (
	"fmt"
	"slices"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// requestStory is a scenario that ends with one request in each state. They are made ten minutes apart.
type requestStory struct {
	*auditor
	since statement.Time
	ids   map[broker.RequestState]string
}

func newRequestStory(t *testing.T) requestStory {
	s := newScenario(t, 1)
	x := requestStory{since: s.Now + 1, ids: map[broker.RequestState]string{}}
	file := func(state broker.RequestState, hosts ...statement.HostName) statement.Proof {
		s.Now += 600
		p := s.request("db-admin", hosts, nil)
		x.ids[state] = string(broker.StemOf(p.Hash()).Request())
		return p
	}
	file(broker.StateExpired, "db1")
	s.decide(file(broker.StateDenied), statement.Deny) // by label
	user := summary.Body[statement.Request](file(broker.StateWithdrawn, "db2")).Person
	s.accept(s.Sign(statement.End{Head: s.head(statement.KindEnd, user), Request: x.ids[broker.StateWithdrawn], How: statement.Withdraw}, user))
	s.Now += hour
	must(0, s.decided.decide(fsm.TickAt(s.Now, nil)))
	file(broker.StatePending, "db2")
	s.reportFromAllHosts()
	s.Events = s.decided.events
	x.auditor = auditorOf(t, s)
	return x
}

func (x requestStory) rows(t *testing.T, s Selection) (states []string, _ Answer) {
	t.Helper()
	s.Ungranted = true
	answer, err := x.answer(s)
	if err != nil {
		t.Fatal(err)
	}
	for _, row := range answer.Grants {
		states = append(states, row.State)
	}
	return states, answer
}

func TestAuditQueryListsAndFiltersUngrantedRequests(t *testing.T) {
	x := newRequestStory(t)
	for want, q := range map[string]summary.Question{
		"[expired denied withdrawn pending]": {Since: x.since, Role: "db-admin"},
		"[expired denied]":                   {Since: x.since, Host: "db1"},
		"[denied]":                           {Since: x.since, Host: poolHost},
		"[expired]":                          {Since: x.since, Until: x.since + 900},
		"[denied withdrawn]":                 {Since: x.since + 900, Until: x.since + 3000},
		"[pending]":                          {Since: x.since + 3000},
		"[]":                                 {Since: x.since, Person: "bob"},
	} {
		for _, noIndex := range []bool{false, true} {
			got, answer := x.rows(t, Selection{Question: q, NoIndex: noIndex})
			if fmt.Sprint(got) != want || answer.Verdict.State != verdict.Verified {
				t.Errorf("%+v, no index: %t: got %v, %+v; want %s", q, noIndex, got, answer.Verdict, want)
			}
		}
	}

	_, answer := x.rows(t, Selection{Question: summary.Question{Since: x.since}})
	denied := answer.Grants[1]
	if denied.ID != x.ids[broker.StateDenied] || denied.RequestedAt != x.since+1199 || denied.EndedAt != denied.RequestedAt+5 ||
		denied.EndedBy == "" || denied.EndedWhy != "as agreed" || denied.From != 0 || !denied.HasAccount("replica") {
		t.Errorf("the denied request is %+v", denied.Access)
	}
	if without := must(x.answer(Selection{Question: summary.Question{Since: x.since}})); len(without.Grants) > 0 {
		t.Errorf("requests are listed although nobody asked for them: %+v", without.Grants)
	}
	if (&Selection{Ungranted: true}).withQuery(summary.Question{}).Ungranted {
		t.Error("the reader's own questions list requests too")
	}
}

// lastOf returns the position of the newest event of a kind about a request.
func lastOf[E event.Event](l *lie, id string) int {
	for at, e := range slices.Backward(l.events) {
		if is[E](e) && string(summary.Of(e).Request) == id {
			return at
		}
	}
	panic("no such event")
}

func TestBrokersCannotInventARequestOrItsEnd(t *testing.T) {
	x := newRequestStory(t)
	denied := x.ids[broker.StateDenied]
	pending := broker.RequestID(x.ids[broker.StatePending])
	add := func(l *lie, e event.Event) { l.insert(len(l.events), e) }
	decide := func(by statement.Person, v statement.Verdict, isForged bool) func(*lie) {
		return func(l *lie) {
			request := l.events[lastOf[*event.RequestFiled](l, string(pending))].(*event.RequestFiled).Proof
			body := statement.Decision{Head: l.head(statement.KindDecision, by), Request: request.Hash(), Verdict: v, Reason: "no"}
			proof := l.Sign(body, by)
			if isForged {
				proof = must(statement.Sign(body, l.LogKey))
			}
			add(l, &event.DecisionFiled{Request: pending, Person: by, Verdict: v, Proof: proof})
		}
	}
	for name, change := range map[string]func(*lie){
		"a forged denial":                      decide("bob", statement.Deny, true),
		"a stranger's denial":                  decide("mallory", statement.Deny, false),
		"an approval from a user who may deny": decide("dave", statement.Approve, false),
		"a denial without a message":           func(l *lie) { add(l, &event.RequestDenied{Request: pending, Person: "bob"}) },
		"a second end":                         func(l *lie) { add(l, &event.RequestExpired{Request: broker.RequestID(denied)}) },
		"an approved request without a grant":  func(l *lie) { add(l, &event.RequestApproved{Request: pending}) },
		"a request that is logged twice":       func(l *lie) { add(l, cloneEvent(l.events[lastOf[*event.RequestFiled](l, string(pending))])) },
		"a denial that is logged as an approval": func(l *lie) {
			l.remove(lastOf[*event.RequestDenied](l, denied))
			l.events[lastOf[*event.DecisionFiled](l, denied)].(*event.DecisionFiled).Verdict = statement.Approve
		},
		"a request that is logged in a later period": func(l *lie) {
			id := x.ids[broker.StateExpired]
			l.remove(lastOf[*event.RequestExpired](l, id))
			add(l, l.remove(lastOf[*event.RequestFiled](l, id)))
		},
		"a forged request": func(l *lie) {
			filed := l.events[lastOf[*event.RequestFiled](l, denied)].(*event.RequestFiled)
			filed.Proof = must(statement.Sign(summary.Body[statement.Request](filed.Proof), l.LogKey))
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := x.newLie()
			change(l)
			l.renumber()
			x.serveFrom(l, 0, 1, 2)
			_, answer := x.rows(t, Selection{Question: summary.Question{Since: x.since}})
			if !slices.ContainsFunc(answer.Grants, func(g Grant) bool { return g.Verdict.State == verdict.Failed }) ||
				answer.Verdict.State != verdict.Failed {
				t.Errorf("got %+v", answer.Verdict)
			}
		})
	}
}

func TestOneBrokerCannotHideADeniedRequest(t *testing.T) {
	x := newRequestStory(t)
	isDenied := func(e event.Event) bool { return string(summary.Of(e).Request) == x.ids[broker.StateDenied] }
	fromIndex := x.newLie()
	for at, e := range fromIndex.events {
		fromIndex.unindexed[uint64(at)] = isDenied(e)
	}
	fromLog := x.newLie()
	fromLog.drop(isDenied)
	fromLog.renumber()

	for liar := range brokerNames {
		for _, l := range []*lie{fromIndex, fromLog} {
			x.serveFrom(x.newLie(), 0, 1, 2)
			x.serveFrom(l, liar)
			answer, err := x.answer(Selection{Question: summary.Question{Since: x.since, Role: "db-admin"}, Ungranted: true})
			if err == nil && answer.Verdict.State == verdict.Verified && len(answer.Grants) != len(x.ids) {
				t.Errorf("%s hid a request: %+v", brokerNames[liar], answer)
			}
		}
	}
}

func TestRequestsOutcomeIsUnverifiedIfItsGrantMayBeMissingFromTheLog(t *testing.T) {
	for code, change := range map[verdict.Code]func(s *scenario, g broker.Grant){
		GrantMissing: func(s *scenario, g broker.Grant) {
			s.signedHistory.report("db1", 0, statement.Report{What: statement.SessionOpened, Grant: string(g.ID), Session: "s-1",
				Service: "sshd", Account: "postgres"})
		},
		Restored: func(s *scenario, _ broker.Grant) {
			body := statement.Restore{Head: s.head(statement.KindRestore, "dave"), Epoch: 1, Why: "fire"}
			body.Size = uint64(len(s.Events))
			body.Root = statement.HashOf(nil)
			s.Add(&event.EpochBegun{Epoch: 1, Rules: 7, Person: "dave", Proof: s.Sign(body, "dave")})
		},
	} {
		s := newScriptedScenario(t)
		g := s.open("alice", "db1")
		s.Events = s.Events[:len(s.Events)-1] // the log lacks the grant
		change(s, g)
		s.Add(&event.RequestExpired{Request: g.Stem.Request()})
		got := must(auditorOf(t, s).answer(Selection{Ungranted: true})).Grants[0].Verdict
		if got.State != verdict.Incomplete || got.Reasons[0].Code != code {
			t.Errorf("got %+v, want %s", got, code)
		}
	}
}

func TestAForgedSSOTokenProvesNoMFA(t *testing.T) {
	provider := brokertest.NewProvider(t, "corp")
	for signer, want := range map[*brokertest.Provider]bool{provider: true, brokertest.NewProvider(t, "corp"): false} {
		s := newScriptedScenario(t)
		revision := s.SignPolicy(s.NextPolicy(func(doc *policy.Document) {
			provider.AddTo(doc)
			doc.V = max(doc.V, doc.MinVersion())
		}), "dave")
		s.AdoptPolicy(revision)
		s.Add(&event.PolicyAdopted{Revision: 2, Proof: revision})
		s.SignedIn("alice", s.Keys["alice"], signer.SignIn(s.Chain.Deployment(), "alice", s.Keys["alice"],
			brokertest.Claims{"amr": []string{"mfa"}, "iat": int64(s.Now), "auth_time": int64(s.Now)}))
		request := s.Deployment.SignRequest("alice", "db-admin", "db1", hour, brokertest.Key(t), func(r *statement.Request) {
			s.moveToNow(&r.Head)
			r.Expires = s.Now + hour
		})
		s.Add(&event.RequestFiled{Request: broker.StemOf(request.Hash()).Request(), Person: "alice", Role: "db-admin", Proof: request})

		row := must(auditorOf(t, s).answer(Selection{Ungranted: true})).Grants[0]
		if row.MFA != (summary.MFA{Method: policy.SignInFactor, Proven: want}) {
			t.Errorf("got %+v with the verdict %+v", row.MFA, row.Verdict)
		}
	}
}

// A restore first logs newer policy revisions again, and one of those can end a request before the restore's own event.
func TestRequestsOutcomeIsUnverifiedIfItEndedDuringARestore(t *testing.T) {
	for _, isPendingInBackup := range []bool{true, false} {
		s := newScriptedScenario(t)
		id := s.open("alice", "db1").Stem.Request()
		s.Events = s.Events[:len(s.Events)-1] // the log lacks the grant
		s.Add(&event.RequestExpired{Request: id})

		body := statement.Restore{Head: s.head(statement.KindRestore, "dave"), Epoch: 1, Why: "fire"}
		body.Size = uint64(len(s.Events))
		body.Root = statement.HashOf(nil)
		body.Backup = statement.BackupEnd{Events: body.Size}
		want := ""
		if isPendingInBackup {
			body.Backup.Events--
			want = string(Restored)
		}
		restore := &event.EpochBegun{Epoch: 1, Rules: event.Rules, Person: "dave", Proof: s.Sign(body, "dave")}
		s.Add(restore)

		row := must(auditorOf(t, s).answer(Selection{Ungranted: true})).Grants[0]
		history := History{restores: []*event.EpochBegun{restore}, Rows: make([]Row, 2)}
		history.Rows[0].Index = row.Events[0]
		history.Rows[1].Index = row.Events[len(row.Events)-1]
		if listed, shown := reasonsOf(row.Verdict), reasonsOf(checkRestores(history)); listed != want || shown != want {
			t.Errorf("pending in the backup: %t; the list says %q and the history %q, want %q", isPendingInBackup, listed, shown, want)
		}
	}
}
