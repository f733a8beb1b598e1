//go:build slow

package main

import (
	"regexp"
	"testing"

	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/client"
	"pim-ssh/broker/client/hoststore"
	"pim-ssh/broker/statement"
)

func (d *cliUser) hasSaved(want int) {
	d.t.Helper()
	if got := len(hoststore.Enrolled(d.stateDir(), "h")); got != want {
		d.t.Errorf("%d hosts are saved, want %d", got, want)
	}
}

func TestCLIFetchesOnlyNeededHostsInLargeFleet(t *testing.T) {
	const size = api.SmallFleet + 50
	r := newRackCluster(t)
	first := brokertest.Key(t)
	r.submitUntilTaken(r.rackHost(0, first))
	r.enrolRacks(1, size)
	alice := r.joinedUser("alice")
	bob := r.joinedUser("bob")
	dave := r.joinedUser("dave")
	erin := r.joinedUser("erin")

	// Commands fetch only the hosts that they use.
	id := requestID.FindString(alice.mustRun(0, "request", "db-admin@h000007", "--why", "a test of fleets", "--no-wait"))
	bob.says(0, "h000007", "inbox")
	bob.mustRun(0, "approve", id, "--yes")
	alice.says(0, "h000007", "status")
	alice.says(0, "already granted", "explain", "db-admin@h000007")
	alice.says(0, "hostname 127.1.0.7", "access", "ssh", "postgres@h000007", "-G")
	alice.says(0, `(?s)^h000120\n.*h000129\n:`, "__complete", "host", "show", "h00012")
	alice.says(0, `^db-admin@rack=r0\n`, "__complete", "request", "db-admin@ra")
	alice.hasSaved(1)
	bob.hasSaved(0)
	dave.says(0, `(?s)h000100.*h000109`, "host", "list", "h00010?", "--label", "rack=r2")
	dave.says(0, "did you mean rack", "host", "list", "--label", "reck=r2")
	dave.hasSaved(10)

	// A list that is cut says so, and JSON has all hosts.
	alice.says(0, `db-admin\s+tier=db`, "roles")
	alice.says(2, `more \(counted by the brokers\)`, "request", "db-admin", "--why", "a test of fleets")
	alice.says(0, `"h000000",.*"h000249"`, "roles", "--json")

	// The hosts of a grant are saved with its certificate, also on another computer.
	id = requestID.FindString(erin.says(0, "covers 50 hosts", "request", "web-deploy@rack=r0", "--why", "a test of fleets"))
	elsewhere := r.joinedUser("erin")
	elsewhere.mustRun(0, "access", "cert", id)
	elsewhere.hasSaved(50)
	dave.says(0, `50 hosts now: h000000`, "show", id)

	auditor := r.joinedUser("frank")
	auditor.says(8, "h000007", "audit", "grants", "--user", "alice")
	auditor.hasSaved(1)
	auditor.mustRun(8, "audit", "show", id)
	auditor.hasSaved(size)
	if hoststore.ReadProgress(auditor.stateDir()).Position.Index == 0 {
		t.Error("the whole list was saved without its position, so the next command would verify it again")
	}

	// Any command brings removals and new keys of saved hosts, and after a whole list also new hosts.
	bob.mustRun(0, "login", "--setup", "--no-sso")
	key, _ := statement.KeyOf(brokertest.Key(t).PublicKey())
	rekeyed := statement.Report{Head: r.deployment.Head(statement.KindReport, ""), What: statement.HostKeysChanged,
		Service: "pim-hostd", Sequence: 1, At: brokertest.Now(), HostKeys: []statement.Key{key}}
	rekeyed.Host = "h000000"
	proof, err := statement.Sign(rekeyed, first)
	r.must(err)
	r.submitUntilTaken(proof)
	dave.mustRun(0, "host", "remove", "h000001", "--why", "stolen", "--yes")
	r.enrolRacks(size, size+1)
	for _, user := range []*cliUser{erin, bob} {
		user.mustRun(0, "inbox")
		user.says(0, regexp.QuoteMeta(string(key)), "known-hosts", "h000000")
		user.says(0, `^$`, "known-hosts", "127.1.0.1")
		if client.HasSeenHost(user.stateDir(), "h000250") != (user == bob) {
			t.Error("only a user who fetched all hosts learns of a new one")
		}
	}
}
