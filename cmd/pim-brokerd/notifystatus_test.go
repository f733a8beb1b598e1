//go:build root && slow

package main

import (
	"regexp"
	"strings"

	"pim-ssh/broker/statement"
)

// requestAndWithdraw submits a request that notifies approvers. It then withdraws the request, so that alice can submit
// another.
func (r *testCluster) requestAndWithdraw(reason string) {
	asked := r.deployment.SignRequest("alice", "root", "web1", 600, r.deployment.Keys["alice"],
		func(q *statement.Request) { q.Reason = reason })
	filed, err := r.submit(r.as("alice"), asked)
	r.must(err)
	_, err = r.submit(r.as("alice"), r.deployment.Sign(statement.End{Head: r.deployment.Head(statement.KindEnd, "alice"),
		Request: string(filed.Request), How: statement.Withdraw}, "alice"))
	r.must(err)
}

// awaitNotifyStatus waits until the output of pim-ssh alerts notify status has matched each pattern. The test fails if the
// output contains a password.
func (r *testCluster) awaitNotifyStatus(patterns ...string) {
	r.t.Helper()
	frank := r.joinedUser("frank")
	said := ""
	defer func() { r.t.Log(said) }()
	for _, pattern := range patterns {
		r.waitFor("notify status to say "+pattern, func() bool {
			said = frank.mustRun(0, "alerts", "notify", "status")
			if strings.Contains(said, "sesame") {
				r.t.Fatal("notify status shows a password")
			}
			return regexp.MustCompile(pattern).MatchString(said)
		})
	}
}
