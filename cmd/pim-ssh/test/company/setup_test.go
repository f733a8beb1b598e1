//go:build root && slow

package company

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"time"

	"pim-ssh/broker/api/issuer/issuertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// companyPolicy is a format string for the part of policy.yaml between the first user and the break-glass section. Its
// arguments are the other users, the threshold, the delay, the settings of both identity providers, and the archive
// directory.
const companyPolicy = `
    subjects: {corp: id-dave}
%s
stewards: {threshold: %d, people: [carol, dave, frank], second_factor: security-key%s}
operators: []
auditors: []
issuers:
  corp: {url: %q, keys: %q, ca: %q, client: pim-ssh, groups: groups, lasts: 12h}
  github: {url: %q, keys: %q, ca: %q}
machines:
  ci: {issuer: github, claims: {repository_id: "42", ref: refs/heads/main}}
archive: {at: %s, keep: 30d}
roles:
  root:
    hosts: {labels: {tier: prod}}
    accounts: [root]
    eligible: [alice, ci, erin, "corp:engineers"]
    approvals: {count: 1, from: [carol, dave, frank]}
    by_label: true
    longest: 8h
    default: 4h
  operator: {admin: operator, eligible: [dave], approvals: {count: 1, from: [carol, dave, frank]}, longest: 4h}
  auditor: {admin: auditor, eligible: [frank], approvals: {count: 1, from: [carol, dave, frank]}, longest: 4h}
  pim-ssh-backup: {admin: auditor, active: [pim-ssh-backup], approvals: none, plain_key: true, default: 12h, longest: 12h}
alerts: {backup_overdue: {severity: warning}}
# Break-glass`

// setUp creates the company's deployment. It uses few revisions, because each one slows down every command.
func (c *company) setUp(hasDelay bool) {
	var codes []string
	for _, name := range []string{"b1", "b2", "b3"} {
		b := c.newBroker(name)
		codes = append(codes, joinCode.FindString(b.do("setup --name %s --address %s --config broker.yaml", name, b.address)))
		b.addCredential()
		b.start()
	}
	c.stewards = []string{"carol", "dave", "frank"}
	c.operator = "dave"
	dave := c.newComputer("dave")
	dave.do("init %s --person dave", codes[0])
	c.must(os.Rename(dave.Env["XDG_CONFIG_HOME"]+"/pim-ssh/policy.yaml", "policy.yaml"))
	dave.do("cluster add %s %s", codes[1], codes[2])
	for _, custodian := range []string{"c1", "c2", "c3"} {
		dave.do("breakglass keygen %s --no-passphrase", custodian)
	}
	dave.do("breakglass custodians c1.pub c2.pub c3.pub")
	c.addHost("db1", "prod")
	c.scaleOut()
	dave.do("policy require-mfa")
	c.addHost("db2", "prod")
	dave.do("alerts notify test")
	c.backupTo = strings.TrimSpace(dave.do("audit keygen ../backup.key").stdout)

	c.engineers = []string{"alice", "erin"}
	others := []string{"alice", "carol", "erin", "frank", policy.BackupJob}
	var people, delay string
	for _, name := range others {
		people += fmt.Sprintf("  %s: {keys: %s, subjects: {corp: id-%[1]s}}\n", name, c.newComputer(name).keys)
	}
	if hasDelay {
		delay = ", delay: 1h"
	}
	c.editPolicy(`(?s)\n\n# Stewards.*# Break-glass`, fmt.Sprintf(companyPolicy, people, c.threshold, delay, c.corp.URL, c.corp.KeysURL,
		c.corp.CA, c.github.URL, c.github.KeysURL, c.github.CA, c.newDir("archive")))
	dave.do("policy propose")
	c.bestInformed = dave
	c.newestRevision = ""
	c.hasDelay = hasDelay
	c.renewedAt = c.now()

	c.corp.Add(issuertest.User{Name: "zoe", Groups: []string{"engineers"}})
	zoe := c.newComputer("zoe")
	zoe.Env["BROWSER"] = c.corp.BrowserCommand(c.t, "zoe")
	dave.do("policy chain --out chain")
	zoe.logIn("login chain")
	for _, name := range others {
		c.as(name).do("login --no-sso chain")
	}
	c.must(os.Mkdir("backups", 0o700))
	c.history.eligible = map[string][]period{}
	for _, name := range []string{"alice", "dave", "erin", "frank", policy.BackupJob} {
		c.noteEligible(name)
	}
	c.expectedAlerts = strings.Fields(alertsOfTheSimulation)
	c.setUpAt = c.now()
	c.advanceClocks(time.Minute)
	c.backUp()
}

// editPolicy replaces the first match of pattern in policy.yaml, as a steward would in an editor.
func (c *company) editPolicy(pattern, replacement string) {
	c.trace("# in policy.yaml, replace %s by %.60q", pattern, replacement)
	text := c.read("policy.yaml")
	found := regexp.MustCompile(pattern).FindString(text)
	if found == "" {
		c.fail("policy.yaml lacks "+pattern, text)
	}
	c.write("policy.yaml", strings.Replace(text, found, replacement, 1))
}

// fillLog has the hosts repeat their daily report, until the audit log is almost long enough to be archived.
func (c *company) fillLog() {
	for _, h := range c.hosts {
		for range (statement.ArchiveStep - 30) / len(c.hosts) {
			h.reporter.Put(statement.Report{What: statement.HostPrivileges, Service: "pim-hostd", At: statement.TimeOf(c.now())})
		}
		c.awaitReports(h)
	}
}
