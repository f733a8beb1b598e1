package fsm

import (
	"testing"

	"pgregory.net/rapid"

	"pim-ssh/broker/brokertest/oracle"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// walkAcrossRules11 calls step repeatedly. In between, it may raise the rules, restore, or restart from a snapshot.
func walkAcrossRules11(t *rapid.T, dep *deployment, step func()) {
	for range 12 {
		step()
		switch rapid.IntRange(0, 3).Draw(t, "interruption") {
		case 0:
			if dep.state.Rules() == 10 {
				dep.accept(dep.signRulesRaise("dave", 11))
			}
		case 1:
			dep.accept(dep.signRestore("dave", func(r *statement.Restore) { r.Epoch = dep.state.Epoch().Number + 1 }))
		case 2:
			dep.reload()
		}
		dep.now++
	}
}

func TestAccessReviewOutcomesMatchReferenceModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		dep := newDeploymentUnder(t, 10)
		dep.skipDigests = true
		var erin oracle.Reviewed
		revise := func(next oracle.Reviewed) {
			erin = erin.Revised(next)
			dep.accept(dep.signRevision(changeRole("db-admin", func(r *policy.Role) {
				r.Eligible = []policy.Name{"alice"}
				if next.IsListed {
					r.Eligible = []policy.Name{"alice", "erin"}
				}
				r.Review = nil
				if next.HasReview {
					addReview(r)
				}
				r.Emergency = next.IsExempt
				r.PlainKey = next.IsExempt
			})))
		}
		revise(oracle.Reviewed{IsListed: true, HasReview: true})

		usually := rapid.SampledFrom([]bool{true, true, true, false})
		walkAcrossRules11(t, dep, func() {
			if rapid.Bool().Draw(t, "is an answer") {
				keep := !usually.Draw(t, "removes")
				var isAccepted bool
				erin, isAccepted = erin.Answer(keep, dep.state.Rules())
				if _, err := dep.file(dep.signAnswer("db-admin", "erin", keep)); (err == nil) != isAccepted {
					t.Fatalf("the answer about %+v: %v", erin, err)
				}
			} else {
				revise(oracle.Reviewed{IsListed: usually.Draw(t, "listed"), HasReview: usually.Draw(t, "reviewed"),
					IsExempt: !usually.Draw(t, "ordinary")})
			}
			request := dep.draftRequest("erin", "db-admin", "db1")
			request.Reason += " " + request.Nonce
			if _, err := dep.file(dep.sign(request, key("erin"))); (err == nil) != erin.MayRequest() {
				t.Fatalf("the request of %+v: %v", erin, err)
			}
		})
	})
}

func TestTOTPSecretOfUserAddedAgainIsKeptOrDeletedAsInReferenceModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		dep := newDeploymentUnder(t, 10)
		dep.skipDigests = true
		var yann oracle.Name
		walkAcrossRules11(t, dep, func() {
			held := rapid.SampledFrom([]string{"", "", "laptop", "desktop"}).Draw(t, "key")
			yann = yann.Revised(held, dep.state.Rules())
			dep.listYann(held)
			if sealed, _ := dep.state.SealedSeed("yann"); (sealed != nil) != yann.HasTOTP {
				t.Fatalf("the secret of %+v is %q", yann, sealed)
			}
			if held != "" && !yann.HasTOTP {
				dep.enrolYann(held)
				yann.HasTOTP = true
			}
		})
	})
}
