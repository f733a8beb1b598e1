package policy

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"pim-ssh/broker/statement"
)

// TestThreat_UnsafeRoleConditionsAreRefused has documents that only a program could produce. Mistakes that people can
// write are in policyfile/testdata/bad.
func TestThreat_UnsafeRoleConditionsAreRefused(t *testing.T) {
	for what, test := range map[string]struct {
		change func(*Document)
		want   string
	}{
		"version 1, which no release signed":      {func(d *Document) { d.V = 1 }, "reads only signed policy formats 2 to "},
		"version 2 with fields of later versions": {func(d *Document) { d.V = 2 }, "requires signed policy format"},
		"a part of nobody": {changingRole("root", func(r *Role) { r.And = []Part{{1, nil}} }),
			"from covers only 0 users"},
		"a part of none": {changingRole("root", func(r *Role) {
			r.And = []Part{{0, []Name{"dave"}}}
		}), "is 0, but must be at least 1"},
		"a part below none": {changingRole("root", func(r *Role) {
			r.And = []Part{{-5, []Name{"dave"}}}
		}), "is -5, but must be at least 1"},
		"the first part of none": {changingRole("root", func(r *Role) { r.Approvals.Count = 0 }),
			"is 0, but must be at least 1"},
		"none and parts": {changingRole("web-deploy", func(r *Role) {
			r.And = []Part{{1, []Name{"dave"}}}
		}), "must be either none"},
		"two parts that one person must fill": {changingRole("root", func(r *Role) {
			r.Approvals.From = []Name{"dave"}
			r.And = []Part{{1, []Name{"dave"}}}
		}), "at most 1 can be given"},
		"a part that only the asker fills": {changingRole("root", func(r *Role) {
			r.And = []Part{{1, []Name{"bob"}}}
		}), "when bob is the requester, at most 1 can be given"},
		"a fallback does not count for the quorum": {changingRole("root", func(r *Role) {
			r.Approvals = Approvals{Count: 1, From: []Name{"bob"}}
			r.And = nil
		}), "when bob is the requester, at most 0 can be given"},
		"parts out of order": {changingRole("root", func(r *Role) {
			r.Approvals.From = []Name{"dave", "frank"}
			r.And = []Part{{1, []Name{"approvers"}}}
		}), "parts are out of order"},
		"more approvals than judges count": {changingRole("root", func(r *Role) {
			r.And = slices.Repeat([]Part{{1, []Name{"approvers"}}}, 25)
		}), "requires 26 approvals in total, but the limit is 20"},
		"a second factor of another kind": {changingRole("root", func(r *Role) { r.Factors.Ask = "sms" }),
			`unknown MFA method "sms"`},
		"fresh below zero": {changingRole("root", func(r *Role) { r.Factors.Fresh = -1 }),
			"second_factor.fresh"},
		"a budget of all the time": {changingRole("root", func(r *Role) {
			r.Budget = Budget{7 * statement.Day, 7 * statement.Day}
		}), "must be a duration per longer period"},
		"a budget below zero": {changingRole("root", func(r *Role) { r.Budget.Time = -1 }),
			"must be a duration per longer period"},
		"a budget that no default fits": {changingRole("root", func(r *Role) { r.Budget.Time = 60 }),
			"less than the default duration"},
		"a reason below zero": {changingRole("root", func(r *Role) { r.ReasonLeast = -1 }),
			"must be 1 to 250"},
		"a reason that no request could hold": {changingRole("root", func(r *Role) { r.ReasonLeast = 251 }),
			"must be 1 to 250"},
		"a ticket that is no pattern": {changingRole("root", func(r *Role) { r.Ticket = "(" }),
			"is not a regular expression"},
		"hours that are none": {changingRole("root", func(r *Role) { r.Hours.Weekly = nil }),
			"has 0 time ranges"},
		"hours before Monday": {changingRole("root", func(r *Role) {
			r.Hours.Weekly = []Span{{-5000, -1}}
		}), "must end after it begins"},
		"hours after Sunday": {changingRole("root", func(r *Role) {
			r.Hours.Weekly = []Span{{0, 7*24*60 + 1}}
		}), "must end after it begins"},
		"hours backwards": {changingRole("root", func(r *Role) {
			r.Hours.Weekly = []Span{{60, 60}}
		}), "must end after it begins"},
		"hours out of order": {changingRole("root", func(r *Role) {
			r.Hours.Weekly = []Span{{60, 120}, {0, 30}}
		}), "overlaps"},
		"hours of a path": {changingRole("root", func(r *Role) {
			r.Hours.Zone = "../../etc/shadow"
		}), "is not the name of a time zone"},
		"hours of each broker's own": {changingRole("root", func(r *Role) { r.Hours.Zone = "Local" }),
			"is not the name of a time zone"},
		"a network that is an address": {changingRole("root", func(r *Role) {
			r.Networks = []string{"10.0.0.1"}
		}), "is not a network"},
		"networks out of order": {changingRole("root", func(r *Role) {
			r.Networks = []string{"2001:db8::/32", "10.0.0.0/8"}
		}), "lists must be sorted"},
		"a hook on the machine's own files": {changingRole("root", func(r *Role) {
			r.Hook.URL = "file:///etc/passwd"
		}), "must be an http or https URL"},
		"a hook that answers with a person's": {changingRole("root", func(r *Role) { r.Hook.Key = key("alice") }),
			"is a key of alice"},
		"a hook that answers with a broker's": {changingRole("root", func(r *Role) { r.Hook.Key = key("b1-ca") }),
			"is already the ca of broker b1"},
		"entries out of order": {changingRole("root", func(r *Role) { slices.Reverse(r.Dated) }),
			"out of order"},
		"an entry for a stranger": {changingRole("root", func(r *Role) { r.Active[0].Who = "nobody" }),
			`unknown user or group "nobody"`},
		"an active entry by labels": {changingRole("root", func(r *Role) {
			r.Active[0].Hosts = &Selector{Labels: map[string]string{"tier": "db"}}
		}), "must be names"},
		"an emergency that nobody reviews": {changingRole("web-deploy", func(r *Role) { r.Emergency = true }),
			"the approvers review each emergency grant afterwards"},
		"a fallback without approvals": {changingRole("web-deploy", func(r *Role) {
			r.Fallback = []Fallback{{60, []Name{"dave"}}}
		}), "fallback: has no effect"},
		"a fallback after the request expires": {changingRole("root", func(r *Role) {
			r.Fallback[0].After = r.Pending
		}), "less than pending"},
		"a security key that no approver has": {changingRole("root", func(r *Role) {
			r.Factors.Approve = SecurityKey
			r.Factors.Fresh = 0
		}), "with security keys, but at most 0 can be given"},
		"a security key that no asker has": {changingRole("root", func(r *Role) { r.Factors.Ask = SecurityKey }),
			"no user who may request it has one"},
		"no touch and nobody who could touch": {changingRole("web-deploy", func(r *Role) { r.PlainKey = false }),
			"no user who may request it without approval has one"},
		"a plain key beside approvals": {changingRole("root", func(r *Role) { r.PlainKey = true }),
			"only applies to roles that are granted without approval"},
		"a reason of approvers without approvals": {changingRole("web-deploy", func(r *Role) {
			r.ApproverReason = true
		}), "the role is granted without approval"},
		"a factor of approvers without approvals": {changingRole("db-admin", func(r *Role) {
			r.Factors.Approve = TOTP
		}), "the role is granted without approval"},
	} {
		t.Run(what, func(t *testing.T) {
			doc := withEveryField()
			test.change(&doc)
			err := doc.Check()
			var problems Problems
			if !errors.As(err, &problems) || !strings.Contains(err.Error(), test.want) {
				t.Errorf("got %v, want %s", err, test.want)
			}
		})
	}
}

// TestCheckThatEnoughApproversExistAgreesWithBruteForce compares Check with a search through every way to fill a random
// quorum, for every asker.
func TestCheckThatEnoughApproversExistAgreesWithBruteForce(t *testing.T) {
	people := []Name{"alice", "bob", "carol", "dave", "erin", "frank"}
	reachable := 0
	rapid.Check(t, func(t *rapid.T) {
		d := example()
		d.V = 2
		changeRole(&d, "web-deploy", func(r *Role) { r.PlainKey = true })
		parts := make([]Part, rapid.IntRange(1, 3).Draw(t, "parts"))
		for i := range parts {
			parts[i] = Part{rapid.IntRange(1, 2).Draw(t, "count"),
				subset(t, append(slices.Clone(people), "approvers"), 1, "from")}
		}
		slices.SortStableFunc(parts, compareParts)
		askers := subset(t, people, 1, "eligible")
		changeRole(&d, "root", func(r *Role) {
			r.Eligible = askers
			r.Approvals.Count = parts[0].Count
			r.Approvals.From = parts[0].From
			r.And = parts[1:]
		})
		want := true
		for _, asker := range d.Members(askers) {
			want = want && canFill(&d, parts, map[statement.Person]bool{asker: true})
		}
		if err := d.Check(); (err == nil) != want {
			t.Fatalf("brute force says %v: %v", want, err)
		}
		if want {
			reachable++
		}
	})
	if reachable == 0 {
		t.Error("no quorum was within reach")
	}
}

// canFill reports whether distinct users who are not busy can give all approvals of a quorum. It tries every assignment.
func canFill(d *Document, parts []Part, busy map[statement.Person]bool) bool {
	for i, part := range parts {
		if part.Count == 0 {
			continue
		}
		rest := slices.Clone(parts)
		rest[i].Count--
		for _, person := range d.Members(part.From) {
			if busy[person] {
				continue
			}
			busy[person] = true
			filled := canFill(d, rest, busy)
			delete(busy, person)
			if filled {
				return true
			}
		}
		return false
	}
	return true
}

// TestThreat_SlowOrAmbiguousTicketPatternsAreRefused has patterns that take long to match, or that depend on a build's
// Unicode tables.
func TestThreat_SlowOrAmbiguousTicketPatternsAreRefused(t *testing.T) {
	for name, c := range map[string]struct {
		pattern string
		sound   bool
	}{
		"an ordinary one":       {"(INC|CHG)-[0-9]{1,12}", true},
		"everything":            {".{1,200}", true},
		"repeats of repeats":    {"(?:" + strings.Repeat("a?", 90) + "){1000}", false},
		"a thousand times many": {"(?:[a-z]+[0-9]*-){1000}", false},
		"letters of Unicode":    {`\p{L}+-[0-9]+`, false},
		"none of them":          {`\PN+`, false},
	} {
		c0 := &checker{doc: &Document{}}
		c0.checkTicket(at("ticket"), Role{Ticket: c.pattern})
		if sound := len(c0.problems) == 0; sound != c.sound {
			t.Errorf("%s: %v", name, c0.problems)
		}
	}
}
