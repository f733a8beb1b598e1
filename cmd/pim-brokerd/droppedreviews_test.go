//go:build root && slow

package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/api/auditquery"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// Brokers that lose their history files have what release 0.3.0 left after a drop: the archive snapshot and no more.
func TestReviewsAndUserBlocksStillWorkAfterArchivedEventsAreDeleted(t *testing.T) {
	corp := brokertest.NewProvider(t, "corp")
	place := t.TempDir()
	r := newTestClusterWithPolicy(t, func(doc *policy.Document) {
		doc.Archive = &policy.Archive{At: place, Keep: 1}
		corp.AddTo(doc)
		emergency := doc.Roles["web-deploy"]
		emergency.Emergency = true
		emergency.Longest = 3600
		emergency.Approvals = doc.Roles["db-admin"].Approvals
		doc.Roles["emergency"] = emergency
	})
	r.startAll()
	s := &archiveStory{testCluster: r, place: place, dave: r.joinedUser("dave"), frank: r.joinedUser("frank"), filer: r.as("dave")}
	var grants []string
	for _, name := range []string{"zoe", "yann"} {
		person := r.deployment.Join(corp, name)
		if _, err := r.submit(s.filer, r.newRequest(person)); broker.KindOf(err) != broker.Missing {
			t.Fatalf("%s is not eligible, but: %v", person, err)
		}
		asked := r.deployment.SignRequest("alice", "emergency", "web1", 600, r.deployment.Keys["alice"], nil)
		s.file(asked)
		s.file(r.returnOf("alice", asked))
		grants = append(grants, string(broker.StemOf(asked.Hash()).Grant()))
	}
	s.file(r.deployment.Sign(statement.Drill{Head: r.deployment.Head(statement.KindDrill, "dave"), On: "web1",
		Custodians: []statement.Person{"carol"}}, "dave"))
	for _, session := range []string{"e-1", "e-2", "e-3"} { // a drill has two
		entered := statement.Report{What: statement.HostEntered, Service: "sshd", Session: session, At: brokertest.Now(),
			Account: policy.BreakglassAccount}
		left := entered
		left.What = statement.HostLeft
		entered.Items = []string{statement.ItemCustodian + "carol: " + signtest.Public(r.deployment.Keys["carol"]).Fingerprint()}
		s.report(entered)
		s.report(left)
	}
	s.fillTo(260, s.grant("erin"))
	s.want(s.dave, 0, "audit archive --drop")
	s.awaitDropped(256)

	inbox := s.want(s.frank, 0, "inbox", "e-3@web1", grants[0][:7], "drill")
	for _, id := range []string{regexp.MustCompile(`\bd-\d+`).FindString(inbox), grants[0]} {
		s.want(s.frank, 0, "show "+id)
		s.want(s.frank, 0, "access review "+id+" --why fine", "reviewed")
	}
	if shown := s.want(s.frank, 0, "show e-3@web1"); strings.Contains(shown, "archive") || strings.Contains(shown, "not reported") {
		t.Errorf("the end of the session is missing:\n%s", shown)
	}
	s.want(s.dave, 0, "block zoe@corp --why left", "id-zoe")

	for _, name := range r.names {
		r.kill(name)
		r.must(os.Remove(filepath.Join(r.brokers[name].dir, historyFile)))
	}
	r.startAll()
	r.waitFor("the brokers have begun a new history", func() bool {
		return !slices.ContainsFunc(r.names, func(name statement.BrokerName) bool {
			_, err := auditquery.Alerts(t.Context(), r.at(name, "frank"), false)
			return err != nil
		})
	})
	s.want(s.frank, 0, "inbox", "e-3@web1", grants[1][:7])
	s.want(s.frank, 0, "show e-3@web1", "only in the archive: pim-ssh audit show e-3@web1")
	s.want(s.frank, 0, "audit show e-3@web1")
	s.want(s.frank, 0, "access review e-3@web1 "+grants[1]+" --why fine", "reviewed")
	s.want(s.dave, 0, "block yann@corp --why left", "id-yann")
	s.want(s.dave, 4, "block nobody@corp --why left", "--subject ID")
}
