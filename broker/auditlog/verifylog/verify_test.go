package verifylog

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

func TestUntamperedAuditLogVerifies(t *testing.T) {
	o := &compromisedBroker{t: t, leaves: sampleLog(t)}
	seen := uint64(0)
	found, err := Verify(o.auditLog(), func(e Event) {
		if e.Index != seen || e.Head().Index != seen {
			t.Errorf("event %d is shown as %d", e.Head().Index, e.Index)
		}
		seen++
	})
	if err != nil || found.Events != uint64(len(o.leaves)) || seen != found.Events || found.Grants == 0 ||
		found.Statements < 10 || found.Refused == 0 {
		t.Fatalf("%+v %v", found.Counts, err)
	}
	t.Logf("%d events, %d statements, %d grants, %d refusals", found.Events, found.Statements, found.Grants,
		found.Refused)
}

// TestForgedEventsAreDetectedEvenIfAuditLogIsSignedAgain has an attacker rewrite the log, build a new tree over it and
// sign that. Nobody saw an earlier checkpoint: only the rules and the people's own signatures can show the forgery.
func TestForgedEventsAreDetectedEvenIfAuditLogIsSignedAgain(t *testing.T) {
	for does, c := range map[string]struct {
		how   func(o *compromisedBroker) (index int)
		named string
	}{
		"widens a grant's window": {func(o *compromisedBroker) int {
			i := o.first("GrantOpened")
			o.edit(i, `"until":"2026`, `"until":"2027`)
			return i
		}, "does not match the signed messages"},
		"opens a grant that nobody approved": {func(o *compromisedBroker) int {
			i := o.first("DecisionFiled")
			o.leaves = append(o.leaves[:i], o.leaves[o.first("GrantOpened"):]...)
			o.renumber(i)
			return i
		}, "neither a signed message nor an expiry causes"},
		"forges an approver's signature": {func(o *compromisedBroker) int {
			i := o.first("DecisionFiled")
			o.edit(i, `"signatures":["U1NIU0lHAAAA`, `"signatures":["U1NIU0lHAAAB`)
			return i
		}, "its signed message is invalid"},
		"puts another person's name beside a decision": {func(o *compromisedBroker) int {
			i := o.first("DecisionFiled")
			o.edit(i, `"person":"bob"`, `"person":"gwen"`)
			return i
		}, "does not match the signed messages"},
		"keeps back what follows from a decision": {func(o *compromisedBroker) int {
			i := o.first("CertificateIssued")
			o.leaves = slices.Delete(o.leaves, i, i+1)
			o.renumber(i)
			return i
		}, "does not match the signed messages"},
		"signs for bob with a key of its own": {func(o *compromisedBroker) int {
			i := o.first("DecisionFiled")
			e, err := event.Decode(o.leaves[i])
			if err != nil {
				o.t.Fatal(err)
			}
			filed := e.(*event.DecisionFiled)
			if filed.Proof, err = statement.SignPayload(statement.KindDecision, filed.Proof.Payload,
				signtest.Ed25519("b1 identity")); err != nil {
				o.t.Fatal(err)
			}
			if o.leaves[i], err = event.Encode(filed); err != nil {
				o.t.Fatal(err)
			}
			return i
		}, "its signed message should have been refused"},
		"ends a request before its time": {func(o *compromisedBroker) int {
			i := o.first("RequestFiled") + 1
			id := o.leaves[i-1][strings.Index(string(o.leaves[i-1]), `"r-`)+1:][:28]
			o.leaves = slices.Insert(o.leaves, i,
				[]byte(strings.Replace(`{"v":1,"index":0,"at":"2026-11-23T09:00:00Z","kind":"RequestExpired","request":"ID"}`, "ID", string(id), 1)))
			copyTime(o, i, i-1)
			o.renumber(i)
			return i
		}, "neither a signed message nor an expiry causes"},
		"records a statement twice": {func(o *compromisedBroker) int {
			i := o.first("HostReported") + 1
			o.leaves = slices.Insert(o.leaves, i, o.leaves[i-1])
			o.renumber(i)
			return i
		}, "already accepted"},
		"swaps two events": {func(o *compromisedBroker) int {
			i := o.first("HostEnrolled")
			o.leaves[i], o.leaves[i+1] = o.leaves[i+1], o.leaves[i]
			return i
		}, "removed, inserted or reordered"},
		"stamps a time before the last": {func(o *compromisedBroker) int {
			i := len(o.leaves) - 1
			o.edit(i, `"at":"2026-11-23`, `"at":"2026-11-22`)
			return i
		}, "never write decreasing timestamps"},
		"stamps a time far ahead": {func(o *compromisedBroker) int {
			i := len(o.leaves) - 1
			o.edit(i, `"at":"2026`, `"at":"2036`)
			return i
		}, "in the future"},
		"records a refusal of rules 4 as no broker of then can read it": {func(o *compromisedBroker) int {
			i := o.first("StatementRefused")
			o.edit(i, `"hint":"pim-ssh roles",`, "")
			return i
		}, "does not match the signed messages"},
		"cuts the log inside a command": {func(o *compromisedBroker) int {
			o.leaves = o.leaves[:o.first("GrantOpened")]
			return len(o.leaves)
		}, "it ends before the"},
	} {
		t.Run(does, func(t *testing.T) {
			o := &compromisedBroker{t: t, leaves: sampleLog(t)}
			index := c.how(o)
			found, err := Verify(o.auditLog(), nil)
			var wrong *tiles.Fault
			if !errors.As(err, &wrong) {
				t.Fatalf("not noticed: %+v %v", found.Counts, err)
			}
			if wrong.Index != uint64(index) || !strings.Contains(wrong.Why, c.named) {
				t.Errorf("named %v, want event %d: … %s", wrong, index, c.named)
			}
			t.Log(wrong)
		})
	}
}

// copyTime gives one event the time of another.
func copyTime(o *compromisedBroker, to, from int) {
	at := string(o.leaves[from][strings.Index(string(o.leaves[from]), `"at":`):])
	at = at[:strings.Index(at, ",")]
	text := string(o.leaves[to])
	start := strings.Index(text, `"at":`)
	o.leaves[to] = []byte(text[:start] + at + text[start+strings.Index(text[start:], ","):])
}

// TestAuditLogMustAgreeWithEarlierCheckpoints verifies logs that follow the rules, but differ from what others saw.
func TestAuditLogMustAgreeWithEarlierCheckpoints(t *testing.T) {
	whole := &compromisedBroker{t: t, leaves: sampleLog(t)}
	short := &compromisedBroker{t: t, leaves: sampleLog(t)[:whole.first("RequestFiled")]}
	forked := &compromisedBroker{t: t, leaves: slices.Clone(short.leaves)}
	forked.file(forked.report(statement.SessionRefused, statement.LogHead{}), forked.state().Now())
	wholeRecord := whole.auditLog()
	shortRecord := short.auditLog()
	forkedRecord := forked.auditLog()

	split := &compromisedBroker{t: t, leaves: slices.Clone(short.leaves)}
	split.file(split.report(statement.SessionRefused,
		statement.LogHead{Size: 3, Root: statement.HashOf([]byte("elsewhere"))}), split.state().Now())
	ahead := &compromisedBroker{t: t, leaves: slices.Clone(short.leaves)}
	ahead.file(ahead.report(statement.SessionRefused, wholeRecord.Signed.LogHead), ahead.state().Now())
	unlike := whole.auditLog()
	unlike.Signed = whole.sign(wholeRecord.Signed.LogHead, statement.HashOf([]byte("another state")))
	foreign := shortRecord
	foreign.Pinned = whole.state().Chain().Until(0)

	for what, c := range map[string]struct {
		auditLog AuditLog
		others   []logtree.Signed
		named    string
	}{
		"truncated since": {shortRecord, []logtree.Signed{wholeRecord.Signed},
			"was truncated: it ends here"},
		"forked since": {wholeRecord, []logtree.Signed{forkedRecord.Signed},
			"forked or rewritten"},
		"a fork beside the honest one": {forkedRecord,
			[]logtree.Signed{shortRecord.Signed, whole.at(len(short.leaves) + 1)}, "forked or rewritten"},
		"shown to a host as another":                   {split.auditLog(), nil, "a broker showed it a different log"},
		"shown to a host longer than it is":            {ahead.auditLog(), nil, "a broker showed it a different log"},
		"signed with a state that it does not lead to": {unlike, nil, "does not match its own audit log"},
		"under a policy that is not the pinned one":    {foreign, nil, "not the one that you pinned"},
	} {
		c.auditLog.Others = c.others
		_, err := Verify(c.auditLog, nil)
		if err == nil || !strings.Contains(err.Error(), c.named) {
			t.Errorf("%s: %v, want %s", what, err, c.named)
		}
	}
	wholeRecord.Others = []logtree.Signed{shortRecord.Signed, whole.at(9), wholeRecord.Signed}
	if _, err := Verify(wholeRecord, nil); err != nil {
		t.Errorf("what it grew from: %v", err)
	}
	shown := &compromisedBroker{t: t, leaves: slices.Clone(short.leaves)}
	shown.file(shown.report(statement.LogRefused, whole.at(3).LogHead), shown.state().Now())
	found, err := Verify(shown.auditLog(), nil)
	if err != nil || len(found.Complaints) != 1 || found.Complaints[0].Host != "web1" {
		t.Errorf("a host's true head and its complaint: %+v %v", found.Complaints, err)
	}
}

// at returns the checkpoint over the first size events.
func (o *compromisedBroker) at(size int) logtree.Signed {
	o.t.Helper()
	return (&compromisedBroker{t: o.t, leaves: o.leaves[:size]}).auditLog().Signed
}

// FuzzTake gives the auditor any leaf that an attacker's broker could write.
func FuzzTake(f *testing.F) {
	for _, leaf := range sampleLog(f)[:20] {
		f.Add(leaf)
	}
	leaves := sampleLog(f)
	f.Fuzz(func(t *testing.T, leaf []byte) {
		r, _ := NewReplayAfter(nil, later)
		for _, honest := range leaves[:8] {
			if _, err := r.Take(honest); err != nil {
				t.Fatal(err)
			}
		}
		index := r.State().Index()
		e, err := r.Take(leaf)
		if err == nil && (e == nil || r.State().Index() != index+1) {
			t.Error("accepted, but not applied")
		}
		if _, opened := e.(*event.GrantOpened); opened && err == nil {
			t.Error("a grant opened without a request")
		}
	})
}
