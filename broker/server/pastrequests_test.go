package server

import (
	"testing"

	"pim-ssh/broker/api"
	"pim-ssh/broker/api/auditquery"
	"pim-ssh/broker/brokertest"
)

func TestThreat_PastRequestsAreMatchedBySSOSubjectNotName(t *testing.T) {
	t.Parallel()
	d := newDirectoryBroker(t)
	zoe := d.logIn("zoe@corp", "id-zoe", "dba")
	job := d.startJob()
	aliceBySSO := d.logIn("alice", "id-alice", "dba")
	zoe.granted()
	job.granted()
	aliceBySSO.granted()
	d.grant("alice", "db-admin", "db1", brokertest.Key(t), "bob")
	for name, c := range map[string]struct {
		caller *api.Client
		want   int
	}{
		"zoe after another login":       {d.logIn("zoe@corp", "id-zoe", "dba").Client, 1},
		"her successor":                 {d.logIn("zoe@corp", "id-another", "dba").Client, 0},
		"the job":                       {job.Client, 1},
		"another job":                   {d.startJob().Client, 0},
		"alice with her listed key":     {d.clientOf("alice"), 2},
		"alice with only her SSO login": {aliceBySSO.Client, 1},
		"an approver":                   {d.clientOf("bob"), 0},
	} {
		if past, err := auditquery.PastRequests(t.Context(), c.caller); err != nil || len(past.Requests) != c.want || past.More {
			t.Errorf("%s gets %d requests, want %d: %v", name, len(past.Requests), c.want, err)
		}
	}
}
