//go:build root

package main

import (
	"fmt"
	"net"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestEachUserIsNotifiedOfEventsThatConcernThem(t *testing.T) {
	r := newTestClusterWithPolicy(t, func(doc *policy.Document) {
		role := doc.Roles["root"]
		role.OnAlert = map[policy.AlertRule]policy.AlertAction{policy.FastApproval: policy.EndGrant}
		doc.Roles["root"] = role
		doc.Alerts = map[policy.AlertRule]policy.AlertSetting{
			policy.FastApproval: {Severity: "critical", Threshold: 999}}
	})
	mailAt := freeAddress()
	mails, _ := r.startMail(mailAt)
	write(t, filepath.Dir(r.chain), "chat", "mattermost://"+freeAddress()+"/topsecrettoken")
	r.configure(`notify:
  - {name: mail, url: "smtp://` + mailAt + `/?from=pim@test&to={person}@test", events: [requests, outcomes, ends, alerts]}
  - {name: dead, url_credential: chat}
  - {name: wrong, url_credential: topsecret}
`)
	awaitMail := func(words ...string) {
		t.Helper()
		r.waitFor(fmt.Sprint("a mail with ", words), func() bool {
			return slices.ContainsFunc(strings.Split(mails.String(), "MESSAGE FOLLOWS"), func(mail string) bool {
				return !slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(mail, word) })
			})
		})
	}
	asked := r.deployment.SignRequest("alice", "root", "web1", 600, r.deployment.Keys["alice"],
		func(q *statement.Request) { q.Reason = "größer <b>" })
	filed, err := r.submit(r.as("alice"), asked)
	r.must(err)
	for _, approver := range []statement.Person{"bob", "carol"} {
		awaitMail("To: "+string(approver), "Subject: pim-ssh: alice requests root on web1 for 10m", "> größer <b>",
			"next: pim-ssh approve "+string(filed.Request), "or in your browser: pim-ssh web "+string(filed.Request))
		r.joinedUser(approver).mustRun(0, "approve", string(filed.Request), "--yes")
	}
	awaitMail("To: alice", "Subject: pim-ssh: root on web1 for alice is granted")
	awaitMail("To: bob", "already handled")
	awaitMail("To: frank", "critical: Very quick approval: alice")
	awaitMail("To: alice", "is revoked", "role root ends a grant when the alert fast_approval is raised")

	frank := r.joinedUser("frank")
	said := frank.mustRun(1, "alerts", "notify", "test") + frank.mustRun(0, "alerts", "notify", "status")
	for _, want := range []string{"mail: delivered", "dead: .*connection refused", "wrong: .*LoadCredential",
		"mail +gwen +rejected: .*550"} {
		if !regexp.MustCompile(want).MatchString(said) {
			t.Errorf("want %s in:\n%s", want, said)
		}
	}
	if all := said + mails.String() + r.brokers[r.leader()].output.String(); strings.Contains(all, "topsecret") ||
		strings.Contains(all, "To: erin") {
		t.Errorf("a secret, or a mail to somebody else:\n%s", all)
	}
	frank.mustRun(0, "audit", "verify")
}

// BenchmarkDecisionBesideReceivers takes turns with no address, with live ones, and with ones that never answer.
func BenchmarkDecisionBesideReceivers(b *testing.B) {
	r := newTestCluster(b)
	mailAt := freeAddress()
	r.startMail(mailAt)
	hookAt, _ := r.startWebhook(filepath.Dir(r.chain), new(atomic.Bool))
	hung, err := net.Listen("tcp", freeAddress())
	r.must(err)
	defer hung.Close()
	const both = `notify: [{name: m%d, url: "smtp://%s/?from=a@b&to=a@b"}, {name: h%[1]d, %[3]s, events: [all]}]`
	var took [3][]time.Duration
	for turn := range 9 {
		r.configure([]string{"", fmt.Sprintf(both, turn, mailAt, hookAt),
			fmt.Sprintf(both, turn, hung.Addr(), "signing_key: key, url: 'https://"+hung.Addr().String()+"'")}[turn%3])
		alice := r.at(r.leader(), "alice")
		pace := time.Tick(20 * time.Millisecond)
		for range 60 {
			asked := r.newRequest("alice")
			for _, p := range []statement.Proof{asked, r.returnOf("alice", asked)} {
				<-pace
				start := time.Now()
				_, err := r.submit(alice, p)
				r.must(err)
				took[turn%3] = append(took[turn%3], time.Since(start))
			}
		}
	}
	for i, name := range []string{"floor", "live", "hung"} {
		slices.Sort(took[i])
		b.ReportMetric(took[i][len(took[i])/2].Seconds()*1000, "p50-ms-"+name)
	}
}
