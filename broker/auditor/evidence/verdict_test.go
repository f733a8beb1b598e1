package evidence

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

func TestEvidenceIsIncompleteUntilHostReportsEndOfGrant(t *testing.T) {
	s := newStory(t)
	s.others = []AuditLog{s.auditLog("b2", s.secondLog)}
	if _, v := s.write(); v.Verdict.State != verdict.Verified || v.Accesses[0].Verdict.State != verdict.Verified {
		t.Errorf("%+v", v.Verdict)
	}
	s.Events = s.Events[:len(s.Events)-1]
	s.others = []AuditLog{s.auditLog("b2", s.secondLog)}
	for _, s.config.AllReports = range []bool{false, true} {
		_, v := s.write()
		if r := v.Verdict.Reasons; v.Verdict.State != verdict.Incomplete || len(r) != 1 || r[0].Host != "db1" ||
			r[0].Grant != s.grant.ID || r[0].From == 0 {
			t.Errorf("without the end: %+v", v.Verdict)
		}
	}
}

func TestEvidenceSignedByMinorityOfBrokersIsIncomplete(t *testing.T) {
	if _, v := newStory(t).write(); !v.Sound || v.Verdict.State != verdict.Incomplete || v.Verdict.Reasons[0].Code != fewCheckpoints {
		t.Errorf("%+v", v.Verdict)
	}
}

// alice had db1 and db2. Brokers add an approval for db1 alone by a key of their own, and leave db2's reports out.
func TestEvidenceWithApprovalByNonApproverFailsVerification(t *testing.T) {
	s := newStory(t)
	s.Keys["nobody"] = brokertest.Key(t)
	s.chunks = nil
	request := s.Deployment.SignRequest("alice", "db-admin", "db1", 3600, s.host, func(r *statement.Request) { r.Hosts = append(r.Hosts, "db2") })
	d := broker.Dossier{Request: request, Decisions: []statement.Proof{s.Approve("bob", request, nil),
		s.Approve("nobody", request, func(d *statement.Decision) { d.Hosts = []statement.HostName{"db1"} })}}
	s.grant = must(broker.Prove(s.Chain, d))
	id := d.Stem().Request()
	s.Add(&event.RequestFiled{Request: id, Person: "alice", Role: "db-admin", Proof: request},
		&event.DecisionFiled{Request: id, Person: "nobody", Verdict: statement.Approve, Proof: d.Decisions[1]},
		&event.DecisionFiled{Request: id, Person: "bob", Verdict: statement.Approve, Proof: d.Decisions[0]},
		&event.GrantOpened{By: d.Decisions[0].Hash(), Grant: s.grant}, &event.GrantLapsed{Grant: s.grant.ID})
	s.report(statement.Report{What: statement.GrantEnded, Grant: string(s.grant.ID), Service: "pim-hostd"})
	s.config.AllReports = true
	if _, v := s.write(); v.Sound || v.Verdict.State != verdict.Failed {
		t.Errorf("the folder is %s:\n%s", v.Verdict.State, textOf(v))
	}
}

// Hosts up to 0.3.0 record a sudo run under the grant of its login, if that ends first.
func TestEvidenceIncludesSudoRunRecordedUnderAnotherGrant(t *testing.T) {
	s := newStory(t)
	login := s.grant
	s.grant = s.open("alice")
	anchor := statement.Anchor{ID: statement.RecordingID(strings.Repeat("b", 26)), Pieces: 1, Last: true}
	piece := must(recording.Seal(recording.Header{Deployment: s.Chain.Deployment(), Host: "db1", Grant: login.ID,
		Session: "s-2", Service: "sudo", Account: "root", Recording: anchor.ID, Began: s.grant.From + 10, Number: 1,
		Until: s.grant.From + 10, Last: true}, recording.Event{Kind: recording.KindOutput, Data: []byte("id")}.Append(nil),
		[]policy.Recipient{recipient}, s.host))
	s.chunks = [][]byte{must(piece.Encode())}
	anchor.Newest = piece.Proof.Hash()
	for _, r := range []statement.Report{
		{What: statement.SessionOpened, Grant: string(login.ID)},
		{What: statement.CommandRan, Grant: string(s.grant.ID), Command: "/bin/bash"},
		{What: statement.SessionRecorded, Grant: string(login.ID), Anchor: &anchor},
		{What: statement.SessionClosed, Grant: string(login.ID)},
	} {
		r.Session = "s-2"
		r.Service = "sudo"
		r.Account = "root"
		s.report(r)
	}
	s.Add(&event.GrantLapsed{Grant: s.grant.ID})
	s.report(statement.Report{What: statement.GrantEnded, Grant: string(s.grant.ID), Service: "pim-hostd"})
	s.others = []AuditLog{s.auditLog("b2", s.secondLog)}
	_, v := s.write()
	if text := textOf(v); v.Verdict.State != verdict.Verified || !strings.Contains(text, "encrypted recording of s-2") {
		t.Errorf("the folder is %s:\n%s", v.Verdict.State, text)
	}
	for name, file := range s.folder() {
		if strings.HasPrefix(name, "statements/") && strings.Contains(string(file.Data), `"s-1"`) {
			t.Errorf("%s is about the other grant's own session", name)
		}
	}
}

func TestEvidenceCheckRejectsForgedSignedMessages(t *testing.T) {
	brokertest.CheckForgeries(t, brokertest.PartGrant, func(_ *testing.T, told *brokertest.HostStory) bool {
		s := &story{Deployment: told.Deployment, Log: told.NewLog(brokertest.Now()), grant: must(broker.Prove(told.Chain, told.Dossier))}
		s.Add(&event.HostEnrolled{Host: told.Host, Proof: told.Enrolment},
			&event.RequestFiled{Request: s.grant.Stem.Request(), Person: "alice", Role: s.grant.Role, Proof: told.Dossier.Request},
			&event.GrantOpened{By: s.grant.Request, Grant: s.grant}, &event.HostReported{Host: told.Host, Proof: told.Report})
		s.config.Now = s.grant.From
		_, v := s.write()
		return v.Verdict.State != verdict.Failed && strings.Contains(textOf(v), "sudo ran as root")
	})
}

func TestEvidenceOfGrantByLabelVerifiesOnlyWithAllItsHosts(t *testing.T) {
	s := newStory(t)
	s.revise(func(doc *policy.Document) {
		role := doc.Roles["db-admin"]
		role.ByLabel = true
		doc.Roles["db-admin"] = role
	})
	request := s.Deployment.SignRequest("alice", "db-admin", "", 3600, s.host, func(r *statement.Request) {
		r.Hosts = nil
		r.Labels = map[string]string{"tier": "db"}
	})
	d := broker.Dossier{Request: request, Decisions: []statement.Proof{s.Approve("bob", request, nil)}}
	s.grant = must(broker.Prove(s.Chain, d))
	s.chunks = nil
	id := d.Stem().Request()
	s.Add(&event.RequestFiled{Request: id, Person: "alice", Role: "db-admin", Proof: request},
		&event.DecisionFiled{Request: id, Person: "bob", Verdict: statement.Approve, Proof: d.Decisions[0]},
		&event.GrantOpened{By: d.Decisions[0].Hash(), Grant: s.grant}, &event.GrantLapsed{Grant: s.grant.ID})
	s.report(statement.Report{What: statement.GrantEnded, Grant: string(s.grant.ID), Service: "pim-hostd"})
	s.others = []AuditLog{s.auditLog("b2", s.secondLog)}

	_, v := s.write()
	if r := v.Verdict.Reasons; !v.Sound || len(r) != 1 || r[0].Code != hostverify.HostsUnknown {
		t.Errorf("with the hosts that reported: %+v", v.Verdict)
	}
	s.hasAllHosts = true
	if _, v := s.write(); v.Verdict.State != verdict.Verified {
		t.Errorf("with all hosts: %+v", v.Verdict)
	}
}

func formatOf(dir string) int {
	var m manifest
	must(0, statement.DecodeStrict(must(os.ReadFile(filepath.Join(dir, fileManifest))), &m))
	return m.Format
}
