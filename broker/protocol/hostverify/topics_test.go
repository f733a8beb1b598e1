package hostverify_test

import (
	"fmt"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/topictest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/statement"
)

func claimOf(t *testing.T, enrolment statement.Proof) hostverify.Claim {
	t.Helper()
	claim, err := hostverify.OpenEnrolment(enrolment)
	if err != nil {
		t.Fatal(err)
	}
	return claim
}

func TestVerificationOfPoolHostSkipsOnlyIrrelevantRevisions(t *testing.T) {
	p := brokertest.NewWithPools(t, nil)
	rotated := brokertest.NewProvider(t, "cloud")
	claim := claimOf(t, p.Enrol(p.ByInstance(rotated, "1"), "web-1", brokertest.Key(t), 0))
	rotate := func(doc *policy.Document) {
		doc.Issuers["cloud"] = policy.Issuer{URL: rotated.Issuer().URL, Keys: rotated.Issuer().Keys}
	}
	remove := func(doc *policy.Document) { delete(doc.Pools, "web") }
	topictest.Compare(p.Deployment, func(c policy.Chain) any {
		host, err := claim.Verify(hostverify.Trust{Chain: c}, false)
		return fmt.Sprint(host.Doubt(), err)
	}, rotate, remove)
	_, token := claim.Unverified()
	topictest.Compare(p.Deployment, func(c policy.Chain) any { return hostverify.LabelsUnder(c, c.Ref().Revision, token) }, remove)
}

func TestCheckThatGrantCoversHostSkipsOnlyIrrelevantRevisions(t *testing.T) {
	p := brokertest.NewWithPools(t, nil)
	key := brokertest.Key(t)
	for _, enrolment := range []statement.Proof{p.Enrolment("db1", "web", key), p.Enrol(p.ByKey("app-1"), "app-1", key, 0)} {
		host, err := claimOf(t, enrolment).Verify(hostverify.Trust{Chain: p.Chain}, false)
		if err != nil {
			t.Fatal(err)
		}
		dossier := p.Dossier("alice", "db-admin", host.Name(), 3600, key, "bob")
		topictest.Compare(p.Deployment, func(c policy.Chain) any {
			g, err := hostverify.ProveGrant(hostverify.Trust{Chain: c}, dossier)
			return fmt.Sprint(err, g.CheckHost(host))
		}, topictest.Selecting...)
	}
}
