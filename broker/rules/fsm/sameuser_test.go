package fsm

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// withSSOAuditors returns a deployment in which db-admin is an emergency role, and only auditors names the directory.
func withSSOAuditors(t *testing.T) *deployment {
	dep := newDeployment(t)
	next := dep.draftRevision(func(doc *policy.Document) {
		doc.Issuers = map[statement.IssuerName]policy.Issuer{"corp": {URL: "https://corp.test", KeysURL: corpKeys.URL,
			Client: "pim-ssh", Subject: "sub", Name: "name", Groups: "groups", Lasts: ssoSessionLength}}
		doc.AuditorGroups = []policy.Name{"corp:audit"}
		changeRole("db-admin", func(r *policy.Role) {
			r.Emergency = true
			r.PlainKey = true
		})(doc)
	})
	next.V = policy.SSOVersion
	dep.accept(signPolicy(t, next, "dave"))
	dep.listKeys("k1")
	return dep
}

func (dep *deployment) setSubject(t *testing.T, person statement.Person, subject string) {
	next := dep.draftRevision(func(doc *policy.Document) {
		entry := doc.People[person]
		entry.Subjects = map[statement.IssuerName]string{"corp": subject}
		doc.People[person] = entry
	})
	next.V = policy.SSOVersion
	dep.accept(signPolicy(t, next, "dave"))
}

func TestNobodyReviewsTheirOwnGrantAsAnSSOAuditor(t *testing.T) {
	dep := withSSOAuditors(t)
	emergency := dep.signRequest("alice", "db-admin", "db1")
	dep.accept(emergency)
	dep.accept(dep.signEnd("alice", statement.Return, emergency))
	dep.refuseWith("same-user", dep.join("alice", "audit").reviews(emergency))
	dep.refuseWith("same-user", dep.join("a.smith", "audit").reviews(emergency))
	dep.refuseWith("review-missing", dep.join("outsider").reviews(emergency))

	dep.setSubject(t, "alice", "mistyped")
	dep.refuseWith("same-user", dep.join("alice", "audit").reviews(emergency))
	dep.accept(dep.join("zoe", "audit").reviews(emergency))
}

func TestNoCustodianReviewsTheirOwnSessionAsAnSSOAuditor(t *testing.T) {
	dep := withSSOAuditors(t)
	dep.setSubject(t, "dave", "")
	report := statement.Report{What: statement.HostEntered, Session: "e-1", Service: "sshd", Account: policy.BreakglassAccount,
		Items: []string{"custodian: dave: SHA256:rLGx6W1AqdL+svIzkpC1YYoG3n0BodDp0EV4MuD2oTY"}}
	entered := dep.signReport("db1", report)
	dep.accept(entered)
	report.What = statement.HostLeft
	report.Items = nil
	dep.accept(dep.signReport("db1", report))
	reviewBy := func(name string) statement.Proof {
		u := dep.join(name, "audit")
		return dep.sign(statement.Review{Head: u.head(statement.KindReview), Entry: entered.Hash(), Reason: "fine"}, key(u.key))
	}
	dep.refuseWith("same-user", reviewBy("dave"))
	dep.accept(reviewBy("zoe"))
}

func TestAnSSOUserWhoIsListedLaterDoesNotReviewTheirOwnGrant(t *testing.T) {
	dep := newDirectory(t, func(r *policy.Role) {
		r.Emergency = true
		r.PlainKey = true
	})
	zoe := dep.join("zoe", "dba")
	emergency := zoe.requests()
	dep.accept(emergency)
	dep.accept(zoe.ends(statement.Return, emergency))
	auditor := dep.state.Chain().Current().Auditors[0]
	dep.setSubject(t, auditor, zoe.signer().SignIn.Subject)
	dep.refuse(broker.Denied, dep.signReview(auditor, emergency))
}
