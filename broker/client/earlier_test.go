package client

import (
	"slices"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

func TestPastGrantsAreMarkedVerifiedOnlyIfSignaturesProveThem(t *testing.T) {
	d := brokertest.New(t, nil)
	c := join(t, d, "bob")
	db1 := brokertest.Key(t)
	web1 := brokertest.Key(t)
	// These come first, because a request does not cover a host that was added a second later.
	enrolments := map[statement.HostName]statement.Proof{"db1": d.Enrolment("db1", "db", db1), "web1": d.Enrolment("web1", "web", web1)}
	claim := func(person statement.Person, approvers ...statement.Person) summary.EarlierGrant {
		ask := d.SignRequest(person, "db-admin", "db1", 3600, brokertest.Key(t), nil)
		g := summary.EarlierGrant{Dossier: broker.Dossier{Request: ask}, Outline: summary.Outline{
			ID: broker.StemOf(ask.Hash()).Grant(), Reason: "made up", Approvers: []statement.Person{"gwen"}}}
		for _, approver := range approvers {
			g.Dossier.Decisions = append(g.Dossier.Decisions, d.Approve(approver, ask, nil))
		}
		return g
	}
	ran := func(host statement.HostName, grant broker.GrantID, key ssh.Signer) statement.Proof {
		head := d.Head(statement.KindReport, "")
		head.Host = host
		proof, err := statement.Sign(statement.Report{Head: head, Sequence: 1, What: statement.CommandRan, Grant: string(grant),
			Service: "sudo", Session: "s-1", Account: "root", At: brokertest.Now(), Command: "id"}, key)
		if err != nil {
			t.Fatal(err)
		}
		return proof
	}
	sound := claim("alice", "bob")
	unapproved := claim("alice")
	erins := claim("erin", "bob")
	sound.Reports = []statement.Proof{ran("db1", sound.ID, db1), ran("db1", sound.ID, web1), ran("web1", sound.ID, web1),
		ran("db1", erins.ID, db1)}
	e := c.verifyEarlier(summary.Earlier{Grants: []summary.EarlierGrant{sound, sound, unapproved, erins},
		Enrolments: enrolments},
		Request{Request: summary.Body[statement.Request](sound.Dossier.Request)})
	if len(e.Grants) != 3 || e.Grants[1].Unverified == "" || e.Grants[2].Unverified == "" {
		t.Fatalf("want one grant that is verified and two that are not: %+v", e)
	}
	g := e.Grants[0]
	var verified []bool
	for _, r := range g.Reports {
		verified = append(verified, r.Verified)
	}
	if g.Unverified != "" || g.Reason == "made up" || !slices.Equal(g.Approvers, []statement.Person{"bob"}) ||
		!slices.Equal(verified, []bool{true, false, false}) {
		t.Errorf("%+v", g)
	}
}

// isEarlierVerified reports whether the client shows the story's command as signed by a host of the grant.
func isEarlierVerified(t *testing.T, c *Client, s *brokertest.HostStory) bool {
	g := summary.EarlierGrant{Dossier: s.Dossier, Outline: summary.Outline{ID: s.Dossier.Stem().Grant()},
		Reports: []statement.Proof{s.Report}}
	got := c.verifyEarlier(summary.Earlier{Grants: []summary.EarlierGrant{g},
		Enrolments: map[statement.HostName]statement.Proof{s.Host: s.Enrolment, "www2": s.Enrolment}},
		Request{Request: summary.Body[statement.Request](s.Dossier.Request)}).Grants[0]
	if got.Unverified != "" {
		t.Fatalf("the earlier grant is not verified: %s", got.Unverified)
	}
	return got.Reports[0].Verified
}

func TestForgedPastCommandsAreNotMarkedVerified(t *testing.T) {
	brokertest.CheckForgeries(t, brokertest.PartGrant, func(t *testing.T, s *brokertest.HostStory) bool {
		return isEarlierVerified(t, join(t, s.Deployment, "bob"), s)
	})
}

func TestCommandReportedAfterHostRemovalIsNotVerified(t *testing.T) {
	brokertest.CheckForgeries(t, brokertest.PartToken-1, func(t *testing.T, s *brokertest.HostStory) bool {
		c := join(t, s.Deployment, "bob")
		head := s.Head(statement.KindRemoval, "dave")
		head.Created = head.Created.Add(-statement.Day)
		head.NotAfter = head.NotAfter.Add(-statement.Day)
		removal := s.Deployment.Sign(statement.Removal{Head: head, Name: s.Host, Why: "stolen",
			Identity: summary.Body[statement.Enrolment](s.Enrolment).Identity}, "dave")
		wasVerified := isEarlierVerified(t, c, s)
		_, err := c.VerifyHosts(api.Hosts{Removed: []statement.Proof{removal}})
		return wasVerified && err == nil && !isEarlierVerified(t, c, s)
	})
}
