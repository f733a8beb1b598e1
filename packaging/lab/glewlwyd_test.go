//go:build lab && slow

package lab

import (
	"fmt"
	"regexp"
	"testing"

	"pim-ssh/packaging/lab/labtest"
)

// TestSSOWorksWithGlewlwydIdentityProvider runs the SSO story against a second real identity provider. The user is
// slow, and her browser is on another computer, so she pastes its last URL. She works in mallory's account on desk,
// whom the policy no longer lists.
func TestSSOWorksWithGlewlwydIdentityProvider(t *testing.T) {
	parallel(t)
	const account, zoe = "mallory", "zo%c3%ab%20van%20dijk@corp"
	s := directoryLab{fullLab{labtest.Up(t, "--hosts", "1")}}
	ca := startGlewlwyd(t, s.Lab)
	// Glewlwyd takes auth_time from the cookie of the token request, so in the code flow it is always 0.
	s.revise(t, "  mallory: {", "  # mallory: {", "  carol: {", "  carol: {subjects: {corp: none}, ", "\nroles:\n", fmt.Sprintf(`
issuers:
  corp: {url: %q, keys: "%[1]s/jwks", ca: %q, client: pim-ssh, groups: groups, since: iat}
roles:
  dba: {hosts: any, accounts: [postgres], eligible: ["corp:dba"], approvals: {count: 1, from: [carol]}, longest: 1h, pending: 1h}
`, glewlwydIssuer, ca))

	browser := newGlewlwydBrowser(t, s.Lab, ca)
	login := func(flag string, passwords int) labtest.Result {
		t.Helper()
		terminal := s.BeginLab(t, "as", account, "-t", "--", "pim-ssh", "login", "--no-browser", flag)
		terminal.Expect(t, "press Enter", timeout)
		terminal.Type(t, browser.logIn(regexp.MustCompile(`https://\S+state=\S+`).FindString(terminal.Output())))
		if browser.passwords != passwords {
			t.Errorf("after login %s, she has typed her password %d times, want %d", flag, browser.passwords, passwords)
		}
		return terminal.Wait(t, timeout).Want(t, 0)
	}
	wantSaid(t, login("--check", 1), zoe, "corp:dba", "is valid")
	login("--setup", 1)
	id := s.ask(t, account, "dba@db1", "20m")
	s.ssh(t, account, "postgres@db1", "true").Refused(t)
	wantSaid(t, s.pim(t, "carol", "approve", "--yes", id).Want(t, 0), zoe)
	s.awaitLogin(t, account, "postgres@db1")

	login("--fresh", 2)
	s.awaitLogin(t, account, "postgres@db1")

	s.pim(t, account, "cancel", id, "--wait", "50s").Want(t, 0)
	s.ssh(t, account, "postgres@db1", "true").Refused(t)
	s.pim(t, "frank", "audit", "verify").Want(t, 0)
}
