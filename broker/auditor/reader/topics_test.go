package reader

import (
	"fmt"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/topictest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

func TestLookupOfArchiveLocationSkipsOnlyIrrelevantRevisions(t *testing.T) {
	topictest.Compare(brokertest.New(t, nil), func(c policy.Chain) any {
		return Config{Chain: func() policy.Chain { return c }}.ArchiveLocation()
	}, func(doc *policy.Document) { doc.Archive = &policy.Archive{At: "/archive", Keep: 30 * statement.Day} })
}

func TestCheckOfNamesInAuditQuerySkipsOnlyIrrelevantRevisions(t *testing.T) {
	d := brokertest.New(t, nil)
	addIssuer := brokertest.NewProvider(t, "corp").AddTo
	addCustodians := topictest.Custodians("c1", "c2", "c3")
	topictest.Compare(d, func(c policy.Chain) any { return (&Selection{chain: c}).hadIssuer() }, addIssuer)

	checkNames := func(user statement.Person) func(policy.Chain) any {
		return func(c policy.Chain) any {
			s := Selection{chain: c}
			s.Person = user
			s.Role = "root"
			return fmt.Sprint(s.checkNames())
		}
	}
	topictest.Compare(d, checkNames("zoe@corp"), addIssuer)
	topictest.Compare(d, checkNames("c1"), addCustodians)
	topictest.Compare(d, checkNames("mallory"),
		func(doc *policy.Document) { delete(doc.People, "mallory") },
		func(doc *policy.Document) { delete(doc.Roles, "root") })
}

func TestCheckWhetherAccessMayBeRecordedSkipsOnlyIrrelevantRevisions(t *testing.T) {
	topictest.Compare(brokertest.New(t, nil), func(c policy.Chain) any {
		return mayBeRecorded(c, &summary.Access{Kind: summary.ByBreakglass})
	}, brokertest.WithRecordings)
	topictest.Compare(brokertest.New(t, brokertest.WithRecordings), func(c policy.Chain) any {
		return mayBeRecorded(c, &summary.Access{Kind: summary.ByGrant, Role: "db-admin"})
	}, topictest.Role(func(r *policy.Role) { r.Record = policy.RecordOn }))
}
