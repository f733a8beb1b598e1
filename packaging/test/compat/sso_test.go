//go:build root && slow

package compat

import (
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"pim-ssh/broker/api/issuer/issuertest"
)

// ssoRoleOnAPool is the text that is appended to policy.yaml to add an identity provider, a pool, and a role that gives
// SSO users access to the pool's hosts.
const ssoRoleOnAPool = `  cache: {hosts: {labels: {tier: cache}}, accounts: [deploy], sudo: [{as: root, commands: [/usr/bin/true]}],
    sudo_from: deploy, eligible: ["corp:developers"], trusts: [corp], approvals: none, plain_key: true, longest: 1h}
issuers:
  corp: {url: "@url@", keys: "@keys@", ca: @ca@, client: pim-ssh, groups: groups, lasts: 2d}
pools:
  cache: {keys: ["@pool@"], names: "cache-*", labels: {tier: cache}, networks: [127.0.0.0/8], most: 5, silence: 1h}
`

// Release 0.3.0 is the first with SSO and pools. Its log has an SSO user's grant on a host of a pool, which has renewed
// its token, and a console session on that host.
func TestOldAuditLogWithSSOPoolAndConsoleEventsStillVerifies(t *testing.T) {
	forEach(t, releases[2:], verifyLogWithSSO)
}

func verifyLogWithSSO(t *testing.T, r release) {
	old := r.build(t)
	today := currentBuild(t)
	l := &usedDeployment{deployment: newDeployment(t, old), release: r, stems: map[string]string{}}
	dave := l.users["dave"]
	frank := l.users["frank"]
	host := l.buildHost()
	for _, name := range brokerNames {
		l.awaitAnswer(old, name)
	}
	provider := issuertest.New(t)
	pool := newUser(t, filepath.Join(l.dir, "pool"))
	issuer := provider.Issuer()
	write(t, dave.file("policy.yaml"), read(t, dave.file("policy.yaml"))+strings.NewReplacer("@url@", issuer.URL, "@keys@",
		issuer.KeysURL, "@ca@", strconv.Quote(issuer.CA), "@pool@", strings.TrimSpace(read(t, pool.file("key.pub")))).Replace(ssoRoleOnAPool))
	dave.mustRun(old, 0, "policy", "sign", "policy.yaml", "--out", "chain2")
	dave.mustRun(old, 0, "policy", "propose", "chain2")
	dave.mustRun(old, 0, "host", "token", "db1", "--address", "db1", "--out", "db1.token")
	host(pool.file("key"))

	provider.Add(issuertest.User{Name: "zoe", Subject: "id-zoe", Groups: []string{"developers"}})
	zoe := newUser(t, filepath.Join(l.dir, "zoe"))
	l.users["zoe"] = zoe
	zoe.browser = provider.BrowserCommand(t, "zoe")
	zoe.mustRun(old, 0, "login", dave.file("chain2"), "--key", zoe.file("key"))
	l.request(old, "sso", "zoe", "cache@cache-1", "--for", "1h")
	grant := "g-" + l.stems["sso"]
	host(pool.file("key"), grant)
	zoe.mustRun(old, 0, "cancel", grant, "--no-wait")
	l.awaitEvent(old, "sso", "GrantReturned")
	l.wantSameAuditLog(old, nil)
	released := l.writeReleasedEvidence(old, "released-evidence")

	wantAll := func(stage string) {
		t.Helper()
		l.verifyAuditLogs(today)
		listed := frank.mustRun(today, 0, "audit", "grants", "--since", "1d", "--require-complete")
		for _, e := range []evidence{released, l.writeEvidence(today, stage)} {
			l.wantEvidence(today, e, "sso")
			text := frank.mustRun(today, 0, "audit", "evidence", "verify", e.folder, "--deployment", e.deployment, "--require-complete")
			for _, want := range []string{"zoe@corp", "e-1@cache-1"} {
				if !strings.Contains(text, want) || !strings.Contains(listed, want) {
					t.Errorf("%s, %s: %s is missing:\n%s%s", stage, e.folder, want, listed, text)
				}
			}
			if r == previous {
				l.wantPreviousVerifies(e)
			}
		}
	}
	l.upgradeBrokers(today)
	wantAll("upgraded")
	l.raiseRules(today)
	wantAll("raised")
}
