package mobile

import (
	"crypto/rand"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/totp"
	"pim-ssh/broker/statement"
)

func TestMobilePagesSendTimesInUTC(t *testing.T) {
	s := newSite(t, nil)
	_, link := s.fileRequest("db-admin", "INC-42 replica lag")
	view := s.signedIn("bob").get(link)
	if !regexp.MustCompile(`<dt>expires</dt><dd><div><time datetime="\d{4}-\d\d-\d\dT[\d:]+Z`).MatchString(view) {
		t.Errorf("the request has no time in UTC:\n%s", view)
	}
}

func TestApproverCanApproveARequestAndRevokeItsGrantFromAPhone(t *testing.T) {
	s := newSite(t, nil)
	_, link := s.fileRequest("db-admin", "INC-42 <script>alert(1)</script>")
	bob := s.signedIn("bob")
	const unconfirmed = "revoked, not yet confirmed by db1; sessions there may run until <time"
	wantText(t, bob.get("/"), link, "alice", "INC-42", `new to this role <button type="button" class="mark"`)
	view := bob.get(link)
	wantText(t, view, "db1", "postgres", "<dt>signed by</dt>", "INC-42", approveButton, denyButton, "!"+revokeButton)
	shown, folded, _ := strings.Cut(view, "Keys, IDs and more")
	wantText(t, shown, "<dt>hosts</dt>", "medium risk", "0 of 1 approval", "!<dt>signed by</dt>", "!<dt>expires</dt>")
	wantText(t, folded, `<dt>brokers</dt><dd class="unverified">`, "<dt>signed by</dt>", "<dt>expires</dt>")
	if strings.Contains(view, "<script>alert") {
		t.Error("the reason is markup")
	}
	wantText(t, bob.press(link, "approve"), "Approved by you", "alice has access until", revokeButton, "!"+approveButton)
	wantText(t, bob.get("/"), "No requests are waiting for you")
	wantText(t, bob.get("/access"), link, "alice")
	wantText(t, bob.press(link, "revoke", "reason", "wrong\r\nhost"), "Revoked by you", "!"+revokeButton, unconfirmed)
	wantText(t, bob.get("/access"), "!"+link, unconfirmed)
	_, again := s.fileRequest("db-admin", "INC-43 replica lag")
	wantText(t, bob.get(again), "What alice did before", "revoked by bob", "wrong host")
}

func TestPhoneRevokesAGrantFromThePageOfItsExtension(t *testing.T) {
	s := newSite(t, nil)
	request, link := s.fileRequest("db-admin", "INC-42 replica lag")
	first := broker.Dossier{Request: request, Decisions: []statement.Proof{s.Approve("carol", request, nil)}}
	second := s.Extension(first, 600, brokertest.Key(t), nil, "carol")
	s.file(first.Decisions[0])
	s.file(second.Request)
	s.file(second.Decisions[0])
	bob := s.signedIn("bob")
	wantText(t, bob.get(link), "this access continues until")
	bob.press("/r/"+string(second.Stem().Request()), "revoke")
	wantText(t, bob.get(link), "Revoked by you", "!this access continues")
}

func TestApproverCanDenyOnPhoneAfterApproving(t *testing.T) {
	s := newSite(t, nil)
	_, link := s.fileRequest("root", "INC-42 the disk of db1 is full")
	bob := s.signedIn("bob")
	bob.press(link, "approve")
	wantText(t, bob.press(link, "deny"), "Denied by you")
}

func TestPhoneCanDenyButNotApproveIfTheRoleDoesNotAllowPasskeys(t *testing.T) {
	s := newSite(t, func(doc *policy.Document) { editRole(doc, "db-admin", func(r *policy.Role) { r.Passkeys = 0 }) })
	_, link := s.fileRequest("db-admin", "INC-42 replica lag")
	bob := s.signedIn("bob")
	wantText(t, bob.get(link), "passkey", "pim-ssh approve", "!"+approveButton, denyButton)
	if got := bob.post(link+"/draft", url.Values{"action": {"approve"}}); got.Challenge != nil {
		t.Error("the page asks for a tap that cannot count")
	}
	wantText(t, bob.press(link, "deny", "reason", "not tonight"), "Denied by you", "not tonight")

	request, link := s.fileRequest("db-admin", "INC-43 replica lag")
	s.file(s.Approve("carol", request, nil))
	wantText(t, bob.press(link, "revoke"), "Revoked by you")
}

func TestApproveButtonIsHiddenOnceTheRoleAllowsNoMorePasskeyApprovals(t *testing.T) {
	s := newSite(t, nil)
	request, link := s.fileRequest("root", "INC-42 the disk of db1 is full")
	wantText(t, s.signedIn("bob").press(link, "approve"), "You approved", "still waiting for", "carol", "!"+approveButton)
	carol := s.signedIn("carol")
	wantText(t, carol.get(link), "pim-ssh approve", "!"+approveButton, denyButton)
	s.file(s.Approve("gwen", request, nil))
	wantText(t, carol.get(link), "Approved by", "bob", "gwen")
}

func TestLateMobileApprovalShowsWhoAlreadyDeniedRequest(t *testing.T) {
	s := newSite(t, nil)
	_, link := s.fileRequest("db-admin", "INC-42 replica lag")
	bob := s.signedIn("bob")
	draft := bob.post(link+"/draft", url.Values{"action": {"approve"}})
	s.signedIn("carol").press(link, "deny")
	wantText(t, bob.follow(bob.sign(link, draft)), "Denied by carol", "Your last action had no effect")
	wantText(t, bob.press(link, "approve"), "Denied by carol", "Your last action had no effect")
}

func TestMobileApprovalNeedsReasonAndTOTPCodeIfRoleRequiresThem(t *testing.T) {
	s := newSite(t, func(doc *policy.Document) {
		editRole(doc, "db-admin", func(r *policy.Role) {
			r.ApproverReason = true
			r.Factors.Approve = policy.TOTP
		})
	})
	seed := must(totp.Generate(rand.Reader, "bob"))
	s.file(s.Sign(statement.Factor{Head: s.Head(statement.KindFactor, "bob"), Action: statement.EnrolFactor,
		Sealed: must(totp.Seal(seed, s.Chain.Current())), First: codeAt(seed, s.clock())}, "bob"))
	_, link := s.fileRequest("db-admin", "INC-42 replica lag")
	s.passed.Add(90)
	bob := s.signedIn("bob")
	wantText(t, bob.get(link), `id="code"`)
	wantText(t, bob.press(link, "approve"), "requires approvers to give a reason")
	wantText(t, bob.press(link, "approve", "reason", "called her"), "requires a TOTP code")
	wantText(t, bob.press(link, "approve", "reason", strings.Repeat("x", 1001), "code", "123456"), "1000")
	wantText(t, bob.press(link, "approve", "reason", "called her", "code", codeAt(seed, s.clock()+3600)), "code", "!Approved")
	code := codeAt(seed, s.clock())
	wantText(t, bob.press(link, "approve", "reason", "called her", "code", code[:3]+" "+code[3:]), "Approved by you", "called her")
}

func TestPasskeyChallengeIsValidForOneRequestOneUserAndOneMinute(t *testing.T) {
	s := newSite(t, nil)
	_, link := s.fileRequest("db-admin", "INC-42 replica lag")
	_, other := s.fileRequest("root", "INC-42 the disk of db1 is full")
	bob := s.signedIn("bob")
	approve := url.Values{"action": {"approve"}}
	draft := bob.post(link+"/draft", approve)
	wantText(t, bob.sign(other, draft).Message, "did not request this signature")
	wantText(t, bob.sign("/sign-in", draft).Message, "did not request this signature")
	wantText(t, s.signedIn("carol").sign(link, draft).Message, "bob")
	wantText(t, bob.post(link[:10]+"/draft", approve).Message, "full request ID")
	s.passed.Add(tapLife + 1)
	wantText(t, bob.sign(link, draft).Message, "tap again")
	wantText(t, bob.get(link), approveButton)
}

func codeAt(seed totp.Seed, at statement.Time) string { return must(seed.Code(totp.StepAt(at))) }
