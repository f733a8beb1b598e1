package server

import (
	"bytes"
	"crypto/rand"
	"encoding/json/v2"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	_ "time/tzdata"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/rules/totp"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// limitedBroker is a test broker with extra conditions on the role web-deploy. A test can move the clock that it uses
// for TOTP codes and a role's hours.
type limitedBroker struct {
	*testBroker
	clockAhead atomic.Int64 // seconds by which that clock is ahead
}

func newLimitedBroker(t *testing.T, limit func(*policy.Role)) *limitedBroker {
	j := &limitedBroker{}
	j.testBroker = newTestBroker(t, func(doc *policy.Document) {
		role := doc.Roles["web-deploy"]
		limit(&role)
		doc.Roles["web-deploy"] = role
	}, func(s *Server, _ *Listener) {
		s.now = func() statement.Time { return brokertest.Now() + statement.Time(j.clockAhead.Load()) }
	})
	return j
}

func requireCode(r *policy.Role) { r.Factors.Ask = policy.TOTP }

// enrolCodes enrols a TOTP seed for a user, and moves the clock forward so that the next code is a new one.
func (j *limitedBroker) enrolCodes(person statement.Person) totp.Seed {
	j.t.Helper()
	seed, err := totp.Generate(rand.Reader, person)
	j.must(err)
	j.mustSubmit(j.codesEnrolment(person, seed, j.server.now(), nil))
	j.clockAhead.Add(30)
	return seed
}

func (j *limitedBroker) codesEnrolment(person statement.Person, seed totp.Seed, at statement.Time,
	edit func(*statement.Factor)) statement.Proof {
	j.t.Helper()
	sealed, err := totp.Seal(seed, j.deployment.Chain.Current())
	j.must(err)
	first, err := seed.Code(totp.StepAt(at))
	j.must(err)
	f := statement.Factor{Head: j.deployment.Head(statement.KindFactor, person), Action: statement.EnrolFactor,
		Sealed: sealed, First: first}
	if edit != nil {
		edit(&f)
	}
	return j.deployment.Sign(f, person)
}

// code returns the seed's current TOTP code.
func (j *limitedBroker) code(seed totp.Seed) string {
	j.t.Helper()
	code, err := seed.Code(totp.StepAt(j.server.now()))
	j.must(err)
	return code
}

// wrongCode returns a TOTP code that the broker does not accept for the seed now.
func (j *limitedBroker) wrongCode(seed totp.Seed) string {
	j.t.Helper()
	for n := range 1000 {
		code := fmt.Sprintf("%06d", n)
		if _, right := seed.Check(code, j.server.now()); !right {
			return code
		}
	}
	return ""
}

// requestWithCode returns a new request for web-deploy with a TOTP code.
func (j *limitedBroker) requestWithCode(person statement.Person, code string) statement.Proof {
	return j.deployment.SignRequest(person, "web-deploy", "web1", 600, j.deployment.Keys[person], func(r *statement.Request) {
		r.Code = code
	})
}

// mustRefuseWith submits a message, and checks that it is refused with an error that contains the given text.
func (j *limitedBroker) mustRefuseWith(p statement.Proof, words string) {
	j.t.Helper()
	if _, err := j.clientOf("").Submit(j.t.Context(), p); err == nil || !strings.Contains(err.Error(), words) {
		j.t.Errorf("got %v, want %q", err, words)
	}
}

// TestThreat_TOTPCodeWorksOnlyOnceEvenConcurrently uses a code in two statements, one after the other and at the same
// time.
func TestThreat_TOTPCodeWorksOnlyOnceEvenConcurrently(t *testing.T) {
	j := newLimitedBroker(t, requireCode)
	seed := j.enrolCodes("alice")
	used := j.code(seed)
	first := j.requestWithCode("alice", used)
	if answer := j.mustSubmit(first); answer.Grant == nil {
		t.Fatal("no grant")
	}
	view, err := j.clientOf("alice").Request(t.Context(), string(broker.StemOf(first.Hash()).Request()))
	j.must(err)
	if view.Judged.Code == nil ||
		*view.Judged.Code != (broker.CodeCheck{Right: true, Step: view.Judged.Code.Step}) {
		t.Errorf("the person who asks gets %+v", view.Judged.Code)
	}
	j.mustRefuseWith(j.requestWithCode("alice", used), "already been used")
	if again := j.mustSubmit(first); again.Grant == nil {
		t.Error("the same statement, sent again, is another one")
	}
	j.clockAhead.Add(30)
	code := j.code(seed)
	var taken atomic.Int32
	var filing sync.WaitGroup
	for range 8 {
		p := j.requestWithCode("alice", code)
		filing.Go(func() {
			if _, err := j.clientOf("").Submit(t.Context(), p); err == nil {
				taken.Add(1)
			}
		})
	}
	filing.Wait()
	if n := taken.Load(); n != 1 {
		t.Errorf("one code was taken %d times", n)
	}
	j.mustRefuseWith(j.requestWithCode("alice", ""), "a TOTP code is required")
	j.mustRefuseWith(j.requestWithCode("erin", "123456"), "has not enrolled TOTP")
}

// A used recovery code, which the record shows, must not reset the count of wrong codes.
func TestThreat_UsedRecoveryCodeDoesNotResetTheCountOfWrongCodes(t *testing.T) {
	j := newLimitedBroker(t, requireCode)
	seed := j.enrolCodes("alice")
	if answer := j.mustSubmit(j.requestWithCode("alice", seed.Recovery[4])); answer.Grant == nil {
		t.Fatal("a recovery code does not serve")
	}
	for range fsm.MaxFailures - 1 {
		j.mustRefuseWith(j.requestWithCode("alice", j.wrongCode(seed)), "the TOTP code is wrong")
		j.mustRefuseWith(j.requestWithCode("alice", seed.Recovery[4]), "recovery code 5 has already been used")
	}
	j.mustRefuseWith(j.requestWithCode("alice", j.wrongCode(seed)), "the TOTP code is wrong")
	j.mustRefuseWith(j.requestWithCode("alice", j.code(seed)), "TOTP is locked for")
}

// TestThreat_TOTPBruteForceLocksOutOnlyTargetedUser files many wrong codes at once: five are checked, and nobody else
// is locked out.
func TestThreat_TOTPBruteForceLocksOutOnlyTargetedUser(t *testing.T) {
	j := newLimitedBroker(t, requireCode)
	seed := j.enrolCodes("alice")
	erins := j.enrolCodes("erin")
	var wrong, locked atomic.Int32
	var filing sync.WaitGroup
	for range 20 {
		p := j.requestWithCode("erin", j.wrongCode(erins))
		filing.Go(func() {
			switch _, err := j.clientOf("").Submit(t.Context(), p); {
			case err == nil:
				t.Error("a wrong code was taken")
			case strings.Contains(err.Error(), "the TOTP code is wrong"):
				wrong.Add(1)
			case strings.Contains(err.Error(), "TOTP is locked for"):
				locked.Add(1)
			default:
				t.Error(err)
			}
		})
	}
	filing.Wait()
	if wrong.Load() != fsm.MaxFailures || locked.Load() != 20-fsm.MaxFailures {
		t.Errorf("%d were refused as wrong, %d as locked out", wrong.Load(), locked.Load())
	}
	before := j.events()
	j.mustRefuseWith(j.requestWithCode("erin", j.code(erins)), "TOTP is locked for")
	j.mustRefuseWith(j.requestWithCode("erin", erins.Recovery[0]), "TOTP is locked for")
	for _, refused := range j.refusalsSince(before) {
		if code := refused.Checks.Code; code != nil && code.Recovery == 0 {
			t.Errorf("a code was checked while codes were locked: %+v", refused.Checks)
		}
	}
	if answer := j.mustSubmit(j.requestWithCode("alice", j.code(seed))); answer.Grant == nil {
		t.Error("alice is locked out by erin's codes")
	}
}

// refusalsSince returns the StatementRefused events from the given index on.
func (j *limitedBroker) refusalsSince(from uint64) []*event.StatementRefused {
	j.t.Helper()
	leaves, _, err := j.node.Events(from, 1000)
	j.must(err)
	var all []*event.StatementRefused
	for _, leaf := range leaves {
		e, err := event.Decode(leaf)
		j.must(err)
		if refused, is := e.(*event.StatementRefused); is {
			all = append(all, refused)
		}
	}
	return all
}

// TestThreat_ReplacingTOTPSecretRequiresCurrentCode tries to enrol another seed with a stolen key.
func TestThreat_ReplacingTOTPSecretRequiresCurrentCode(t *testing.T) {
	j := newLimitedBroker(t, requireCode)
	first, err := totp.Generate(rand.Reader, "alice")
	j.must(err)
	j.mustRefuseWith(j.codesEnrolment("alice", first, j.server.now(), func(f *statement.Factor) {
		f.First = j.wrongCode(first)
	}), "the TOTP code does not match the new secret")
	as := statement.Factor{Head: j.deployment.Head(statement.KindFactor, "alice"), Action: statement.EnrolFactor,
		Sealed: []byte("nothing that opens"), First: "123456"}
	j.mustRefuseWith(j.deployment.Sign(as, "mallory"), "does not belong to them")
	seed := j.enrolCodes("alice")
	next, err := totp.Generate(rand.Reader, "alice")
	j.must(err)
	enrol := func(code string) statement.Proof {
		return j.codesEnrolment("alice", next, j.server.now(), func(f *statement.Factor) { f.Code = code })
	}
	j.mustRefuseWith(enrol(""), "replacing it requires a current TOTP code")
	j.mustRefuseWith(enrol(j.code(next)), "the TOTP code is wrong")
	j.mustRefuseWith(enrol(next.Recovery[0]), "the TOTP code is wrong")
	j.mustSubmit(enrol(j.code(seed)))
	j.clockAhead.Add(30)
	j.mustRefuseWith(j.requestWithCode("alice", j.code(seed)), "the TOTP code is wrong")
	if answer := j.mustSubmit(j.requestWithCode("alice", j.code(next))); answer.Grant == nil {
		t.Error("the new seed does not serve")
	}
}

// The leader may be a broker that the policy listed after the seed was sealed.
func TestUndecryptableTOTPSecretDoesNotCountAsWrongCode(t *testing.T) {
	j := newLimitedBroker(t, requireCode)
	seed := j.enrolCodes("alice")
	other, _ := brokertest.PrivateKey(t)
	later := New(Config{Cluster: j.node, CA: j.deployment.CA, Seal: signtest.Unsealer(other), Member: soleMember{j.node},
		Now: j.server.now, Random: rand.Reader, Log: slog.New(slog.DiscardHandler)})
	says := func(p statement.Proof, words string) {
		t.Helper()
		body, err := json.Marshal(p)
		j.must(err)
		answer := httptest.NewRecorder()
		later.ServeHTTP(answer, httptest.NewRequest(http.MethodPost, "/v1/statements", bytes.NewReader(body)))
		if answer.Code == http.StatusOK || !strings.Contains(answer.Body.String(), words) {
			t.Errorf("got %d %s, want %q", answer.Code, answer.Body, words)
		}
	}
	before := j.events()
	for range fsm.MaxFailures + 1 {
		says(j.requestWithCode("alice", j.code(seed)),
			"the leader cannot check alice's TOTP codes: the TOTP secret was not encrypted for this broker")
	}
	fresh, err := totp.Generate(rand.Reader, "erin")
	j.must(err)
	says(j.codesEnrolment("erin", fresh, j.server.now(), nil), "the new TOTP secret must be encrypted to every broker in the policy")
	if after := j.events(); after != before {
		t.Errorf("%d events of codes that were never checked", after-before)
	}
	if answer := j.mustSubmit(j.requestWithCode("alice", j.code(seed))); answer.Grant == nil {
		t.Error("the codes were counted as wrong")
	}
}

// TestApproversMustGiveTheirOwnTOTPCode approves without a code, with another person's, and with the approver's own.
func TestApproversMustGiveTheirOwnTOTPCode(t *testing.T) {
	j := newLimitedBroker(t, func(r *policy.Role) {
		r.Approvals = policy.Approvals{Count: 1, From: []policy.Name{"approvers"}}
		r.PlainKey = false
		r.Factors.Approve = policy.TOTP
	})
	bobSeed := j.enrolCodes("bob")
	carolSeed := j.enrolCodes("carol")
	ask := j.requestWithCode("alice", "")
	j.mustSubmit(ask)
	yes := func(code string) statement.Proof {
		return j.deployment.Approve("bob", ask, func(d *statement.Decision) { d.Code = code })
	}
	j.mustRefuseWith(yes(""), "a TOTP code is required")
	j.mustRefuseWith(yes(j.code(carolSeed)), "the TOTP code is wrong")
	if answer := j.mustSubmit(yes(j.code(bobSeed))); answer.Grant == nil {
		t.Error("no grant")
	}
	other := j.requestWithCode("erin", "")
	j.mustSubmit(other)
	j.mustSubmit(j.deployment.Sign(statement.Decision{Head: j.deployment.Head(statement.KindDecision, "carol"),
		Request: other.Hash(), Verdict: statement.Deny}, "carol"))
}

// TestRoleHoursAreCheckedAgainstGrantStartTime asks outside the role's hours, for now and for a window within them.
func TestRoleHoursAreCheckedAgainstGrantStartTime(t *testing.T) {
	now := brokertest.Now().Std().UTC()
	minute := (int(now.Weekday())+6)%7*24*60 + now.Hour()*60 + now.Minute()
	begins := (minute + 120) % (7 * 24 * 60)
	j := newLimitedBroker(t, func(r *policy.Role) {
		r.Hours = &policy.Hours{Zone: "Etc/UTC", Weekly: []policy.Span{{From: begins, Until: min(begins+60, 7*24*60)}}}
	})
	j.mustRefuseWith(j.requestWithCode("alice", ""), "role web-deploy is only available during its configured hours, and it is ")
	later := j.deployment.SignRequest("alice", "web-deploy", "web1", 60, j.deployment.Keys["alice"],
		func(r *statement.Request) {
			r.At = statement.TimeOf(now.Truncate(time.Minute).Add(2 * time.Hour))
			r.Expires = r.At + 60
		})
	if answer := j.mustSubmit(later); answer.Grant == nil {
		t.Error("a window within the hours is refused outside of them")
	}
}

// seal returns a TOTP seed encrypted as it is in the audit log, from which auditors, operators and anybody with a
// backup can copy it.
func (j *limitedBroker) seal(seed totp.Seed) []byte {
	j.t.Helper()
	sealed, err := totp.Seal(seed, j.deployment.Chain.Current())
	j.must(err)
	return sealed
}

// Somebody files alice's sealed seed as their own new one, or as hers with her stolen key, and guesses its first code
// as often as they like: answers and events must be the same for a right code and a wrong one.
func TestThreat_CopiedTOTPSecretCannotBeUsedToTestGuesses(t *testing.T) {
	j := newLimitedBroker(t, requireCode)
	seed := j.enrolCodes("alice")
	copied := j.seal(seed)
	for _, person := range []statement.Person{"erin", "alice"} {
		t.Run(string(person), func(t *testing.T) {
			answers := map[string]bool{}
			before := j.events()
			for _, code := range []string{j.code(seed), j.wrongCode(seed)} {
				p := j.codesEnrolment(person, seed, j.server.now(), func(f *statement.Factor) {
					f.Sealed = copied
					f.First = code
				})
				_, err := j.clientOf("").Submit(t.Context(), p)
				if err == nil {
					t.Fatal("the copied seed was taken")
				}
				answers[strings.ReplaceAll(err.Error(), code, "")] = true
			}
			if len(answers) != 1 {
				t.Errorf("the answers differ for a right code and a wrong one: %v", answers)
			}
			for _, refused := range j.refusalsSince(before) {
				if refused.Checks.Code != nil {
					t.Errorf("the record says %+v", *refused.Checks.Code)
				}
			}
		})
	}
}

// A recovery code that is typed while codes are locked, or where none is needed, stands in clear in the record: it must
// not serve afterwards.
func TestThreat_RecoveryCodeExposedInAuditLogIsInvalidated(t *testing.T) {
	j := newLimitedBroker(t, requireCode)
	seed := j.enrolCodes("alice")
	p := j.deployment.SignRequest("alice", "db-admin", "db1", 600, j.deployment.Keys["alice"], func(r *statement.Request) {
		r.Code = seed.Recovery[2]
	})
	_, _ = j.clientOf("").Submit(t.Context(), p) // accepted or refused: db-admin needs no code
	j.mustRefuseWith(j.requestWithCode("alice", seed.Recovery[2]), "recovery code 3 has already been used")
	for range fsm.MaxFailures {
		j.mustRefuseWith(j.requestWithCode("alice", j.wrongCode(seed)), "the TOTP code is wrong")
	}
	before := j.events()
	j.mustRefuseWith(j.requestWithCode("alice", seed.Recovery[5]), "TOTP is locked for")
	if refused := j.refusalsSince(before); len(refused) != 1 || refused[0].Checks.Code == nil ||
		refused[0].Checks.Code.Recovery != 6 {
		t.Errorf("typed while codes were locked, it is not used up: %+v", refused)
	}
}
