package policy

import (
	"testing"

	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

func TestRequestIsPreapprovedOnlyWithinAssignedDatesAndHosts(t *testing.T) {
	type hosts = []statement.HostName
	named := statement.Request{Hosts: hosts{"db1"}}
	byLabel := statement.Request{Labels: numbered(1)}
	for name, c := range map[string]struct {
		active  Eligibility
		request statement.Request
		want    bool
	}{
		"from this second":       {Eligibility{From: christmas}, named, true},
		"from the next":          {Eligibility{From: christmas + 1}, named, false},
		"until the next":         {Eligibility{Until: christmas + 1}, named, true},
		"until this second":      {Eligibility{Until: christmas}, named, false},
		"on its host":            {Eligibility{Hosts: onlyDB1}, named, true},
		"on one of its hosts":    {Eligibility{Hosts: onlyDB1}, statement.Request{Hosts: hosts{"db1", "db2"}}, false},
		"for no host":            {Eligibility{}, statement.Request{}, false},
		"for an admin":           {Eligibility{}, statement.Request{Admin: statement.Auditor}, true},
		"by label":               {Eligibility{}, byLabel, true},
		"by label, but too late": {Eligibility{Until: christmas}, byLabel, false},
		"by label, with hosts":   {Eligibility{Hosts: &Selector{Any: true}}, byLabel, false},
	} {
		c.active.Who = "alice"
		c.request.Person = "alice"
		c.request.Role = "root"
		c.request.Created = christmas
		d := Document{Roles: map[statement.RoleName]Role{
			"root": {Active: []Eligibility{c.active}, Factors: Factors{Ask: TOTP}}}}
		if d.Preapproved(c.request) != c.want || (d.RequestFactor(c.request) == NoFactor) != c.want {
			t.Errorf("%s: want preapproved and without MFA: %v", name, c.want)
		}
	}
}

func TestUnlistedUsersAndWorkloadIdentitiesCannotApprove(t *testing.T) {
	d := withEverySection()
	d.Groups["approvers"] = []statement.Person{"gwen", "stranger", "ci", "bob"} // not parsed, so not sorted
	part := Part{1, []Name{"approvers"}}
	changeRole(&d, "root", func(r *Role) {
		r.Eligible = part.From
		r.Fallback = []Fallback{{60, part.From}}
	})
	view := d.As(&SignIn{Person: "ci", Machine: true})
	for person, want := range map[statement.Person]bool{"bob": true, "alice": false, "stranger": false, "ci": false} {
		if view.Approves(person, "root", part, 0) != want || view.Approves(person, "root", Part{}, 60) != want {
			t.Errorf("%s, for the part and as a fallback: want %v", person, want)
		}
	}
	if d.Eligible("stranger", "root") {
		t.Error("a stranger is eligible")
	}
	if got := d.FindMembers(part.From, 1, anybody); len(got) != 1 {
		t.Errorf("the first member is %v", got)
	}
}

func TestTicketPatternMustMatchEntireTicket(t *testing.T) {
	for pair, want := range map[[2]string]bool{
		{"INC-[0-9]+", "INC-42"}: true, {"INC-[0-9]+", "INC-42x"}: false, {".*", ""}: false, {"(", "("}: false,
		{"", ""}: true,
	} {
		if (Role{Ticket: pair[0]}).TicketFits(pair[1]) != want {
			t.Errorf("%q: want %v", pair, want)
		}
	}
}

func TestSignatureCountsAsMFAOnlyIfSecurityKeyWasTouched(t *testing.T) {
	key := signtest.Public(signtest.SecurityEd25519("alice"))
	if TOTP.ShownBy(statement.Signer{Key: key, Presence: true, Verified: true}) {
		t.Error("a security key shows a TOTP code")
	}
	if SecurityKeyTouch.ShownBy(statement.Signer{Key: key}) {
		t.Error("an untouched key shows a touch")
	}
	if SecurityKey.ShownBy(statement.Signer{Key: key, Presence: true, Verified: true, Synced: true}) {
		t.Error("a synced passkey counts as a security key")
	}
	if (Role{Emergency: true, Factors: Factors{Ask: SignInFactor}}).NeedsTouch() {
		t.Error("MFA at the identity provider does not replace the touch")
	}
}
