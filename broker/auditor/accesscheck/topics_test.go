package accesscheck

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/topictest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// runningUnder returns access that began under the first revision. It is break-glass if the grant is nil.
func runningUnder(c policy.Chain, g *broker.Grant) *Access {
	return &Access{Grant: g, From: 1, Remarks: []Remark{{Kind: Running}}, chain: c, revision: 1, now: brokertest.Now()}
}

func TestRecordingChecksSkipOnlyIrrelevantRevisions(t *testing.T) {
	rec := &Recording{revision: 1}
	sealed := brokertest.Now().Add(-20 * statement.Day)
	for name, rule := range map[string]func(policy.Chain) any{
		"IsRecorded":     func(c policy.Chain) any { return runningUnder(c, nil).IsRecorded() },
		"recipients":     func(c policy.Chain) any { return runningUnder(c, nil).recipients(rec) },
		"expiredBy":      func(c policy.Chain) any { return runningUnder(c, nil).expiredBy(rec, sealed) },
		"NeedsAdoptions": func(c policy.Chain) any { return NeedsAdoptions(c) },
	} {
		t.Run(name, func(t *testing.T) {
			topictest.Compare(brokertest.New(t, nil), rule, topictest.Recordings(30), topictest.Recordings(10))
		})
	}
}

func TestCheckWhetherRoleIsRecordedSkipsOnlyIrrelevantRevisions(t *testing.T) {
	d := brokertest.New(t, brokertest.WithRecordings)
	g := &broker.Grant{Role: "db-admin"}
	topictest.Compare(d, func(c policy.Chain) any { return runningUnder(c, g).IsRecorded() },
		topictest.Role(func(r *policy.Role) { r.Record = policy.RecordOn }))
	topictest.Compare(d, func(c policy.Chain) any { return runningUnder(c, g).laterOpens("backup") },
		topictest.Role(func(r *policy.Role) { r.Accounts = []statement.Account{"backup"} }))
}
