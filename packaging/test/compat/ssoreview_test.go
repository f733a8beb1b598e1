//go:build root && slow && platforms

package compat

import (
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"pim-ssh/broker/api/issuer/issuertest"
)

// reviewedSSORole is the text that is appended to policy.yaml to add an identity provider, and a role for SSO users whose
// eligibility is reviewed.
const reviewedSSORole = `  dba: {hosts: any, accounts: [postgres], eligible: ["corp:dba"], trusts: [corp], approvals: none, plain_key: true,
    longest: 1h, review: {every: 90d, by: [bob], silence: keep}}
issuers:
  corp: {url: "@url@", keys: "@keys@", ca: @ca@, client: pim-ssh, groups: groups, lasts: 2d}
`

func TestAnSSOUserFromBeforeRules10CanBeReviewed(t *testing.T) {
	forEach(t, releases[5:6], func(t *testing.T, r release) {
		old := r.build(t)
		today := currentBuild(t)
		l := newDeploymentWithAHost(t, r, old)
		bob := l.users["bob"]
		dave := l.users["dave"]
		provider := issuertest.New(t)
		issuer := provider.Issuer()
		write(t, dave.file("policy.yaml"), read(t, dave.file("policy.yaml"))+
			strings.NewReplacer("@url@", issuer.URL, "@keys@", issuer.KeysURL, "@ca@", strconv.Quote(issuer.CA)).Replace(reviewedSSORole))
		dave.mustRun(old, 0, "policy", "sign", "policy.yaml", "--out", "chain2", "--allow-unreadable")
		dave.mustRun(old, 0, "policy", "propose", "chain2")

		provider.Add(issuertest.User{Name: "zoe", Subject: "id-zoe", Groups: []string{"dba"}})
		zoe := newUser(t, filepath.Join(l.dir, "zoe"))
		l.users["zoe"] = zoe
		zoe.browser = provider.BrowserCommand(t, "zoe")
		zoe.mustRun(old, 0, "login", dave.file("chain2"), "--key", zoe.file("key"))
		l.request(old, "sso", "zoe", "dba@db1", "--for", "1h")

		remove := []string{"access", "eligibility", "remove", "dba", "zoe@corp", "--why", "moved"}
		l.upgradeBrokers(today)
		l.raiseRules(today)
		waitFor(t, "bob can answer for zoe", func() bool {
			_, _, code := bob.run(today, remove...)
			return code == 0
		})
		waitFor(t, "the list shows the answer", func() bool {
			out, _, _ := bob.run(today, "access", "eligibility", "list", "dba", "--json")
			return strings.Contains(out, `"outcome":"remove","by":"bob"`)
		})
		l.verifyAuditLogs(today)
	})
}
