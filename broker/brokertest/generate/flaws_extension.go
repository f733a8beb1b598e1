package generate

import (
	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// extensionFlaw returns a flaw that turns a plan into the extension of a made-up earlier request, and then calls apply
// with that request's hash.
func extensionFlaw(name string, fits func(policy.Role, *Plan) bool,
	apply func(d *Deployment, p *Plan, earlier statement.Hash)) Flaw {
	return planFlaw("extension: "+name,
		func(role policy.Role, p *Plan) bool { return isForHosts(role, p) && fits(role, p) },
		func(d *Deployment, p *Plan) {
			earlier := randomHash(d.Rand)
			p.Request.Extends = string(broker.StemOf(earlier).Grant())
			p.Request.At = p.Request.Created.Add(step)
			apply(d, p, earlier)
		})
}

func hasApprovals(_ policy.Role, p *Plan) bool { return len(p.Approvals) > 0 }

// extensionFlaws test that a request to extend a grant needs its own approvals and checks, and cannot reuse those of
// the original grant.
var extensionFlaws = []Flaw{
	extensionFlaw("certificate for the earlier grant", always, func(d *Deployment, p *Plan, _ statement.Hash) {
		d.addCertificate(p)
		p.Certificates[len(p.Certificates)-1].Certificate.Grant = p.Request.Extends
	}),
	extensionFlaw("approval of the earlier request", hasApprovals,
		func(d *Deployment, p *Plan, earlier statement.Hash) {
			p.Approvals[d.Rand.IntN(len(p.Approvals))].Decision.Request = earlier
		}),
	extensionFlaw("too few approvals", hasApprovals, func(d *Deployment, p *Plan, _ statement.Hash) {
		p.Approvals = p.Approvals[:d.Rand.IntN(len(p.Approvals))]
	}),
	extensionFlaw("requester without MFA", func(role policy.Role, _ *Plan) bool {
		return role.NeedsTouch() || role.Factors.Ask == policy.SecurityKey || role.Factors.Ask == policy.SignInFactor
	}, func(_ *Deployment, p *Plan, _ statement.Hash) {
		if by := &p.Requester; usesSecurityKey(by) {
			by.Key = PlainKey(string(by.Person))
		}
		if hasUserToken(&p.Requester) {
			p.Requester.Token.Claims["amr"] = []string{"pwd"}
		}
	}),
	extensionFlaw("requested by another user", always, func(d *Deployment, p *Plan, _ statement.Hash) {
		p.Requester = d.User(d.otherUser(p.Requester.Person))
		p.Certificates = nil
	}),
}
