package generate

import (
	"slices"
	"strings"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// planFlaw returns a flaw that applies only if the plan's role exists and fits returns true.
func planFlaw(name string, fits func(policy.Role, *Plan) bool, apply func(*Deployment, *Plan)) Flaw {
	return Flaw{name, func(d *Deployment, p *Plan) bool {
		if _, exists := d.doc().Roles[p.Request.Role]; !exists || !fits(d.role(p), p) {
			return false
		}
		apply(d, p)
		return true
	}}
}

func always(policy.Role, *Plan) bool { return true }

func isForHosts(_ policy.Role, p *Plan) bool { return p.Request.Admin == "" }

func namesHosts(_ policy.Role, p *Plan) bool { return len(p.Request.Hosts) > 0 }

func hasLimits(role policy.Role, _ *Plan) bool { return len(role.Dated)+len(role.Active) > 0 }

var requestFlaws = []Flaw{
	planFlaw("request: other role", always, func(d *Deployment, p *Plan) {
		p.Request.Role = Pick(d.Rand, append(sortedKeys(d.doc().Roles), "unknown", "unknown", "unknown")...)
	}),
	planFlaw("request: other requester", always, func(d *Deployment, p *Plan) {
		p.Requester = d.member(Pick(d.Rand, requesterName(d.Rand), requesterName(d.Rand), "corp:dev", "partner:dev",
			"corp:dba", "test-job", "deploy-job"), d.role(p), policy.SecurityKey, p.Request.Created)
	}),
	planFlaw("request: listed user with an unlisted key in a directory group", func(role policy.Role, _ *Plan) bool {
		return slices.Contains(role.Eligible, "corp:dev")
	}, func(d *Deployment, p *Plan) {
		p.Requester = d.SSO("corp", string(d.otherUser("ivan")), p.Request.Created, "dev")
	}),
	planFlaw("request: listed user's own account with an unlisted key", func(role policy.Role, _ *Plan) bool {
		return role.OwnAccount != policy.OwnAccountNone && slices.ContainsFunc(role.AskerNames(), isDirectoryGroup)
	}, func(d *Deployment, p *Plan) {
		p.Requester = d.SSO("corp", string(d.otherUser("ivan")), p.Request.Created, "dev", "dba")
		p.Certificates = nil
	}),
	planFlaw("request: no approvals", hasApprovals, func(_ *Deployment, p *Plan) { p.Approvals = nil }),
	planFlaw("request: one more host", namesHosts, func(d *Deployment, p *Plan) {
		p.Host = Pick(d.Rand, Hosts...)
		p.Request.Hosts = withHost(p.Request.Hosts, p.Host.Name)
	}),
	planFlaw("request: labels instead of hosts", isForHosts, func(d *Deployment, p *Plan) {
		p.Request.Hosts = nil
		p.Request.Labels = randomLabels(d.Rand, 1+d.Rand.IntN(2))
	}),
	planFlaw("request: other admin rights", always, func(d *Deployment, p *Plan) {
		r := &p.Request
		r.Admin = Pick(d.Rand, without([]statement.Admin{"", statement.Operator, statement.Auditor}, r.Admin)...)
		r.Hosts = when(r.Admin == "", []statement.HostName{p.Host.Name})
		r.Labels = nil
		r.Keys = nil
	}),
	planFlaw("request: listed key to be certified", isForHosts, func(d *Deployment, p *Plan) {
		key := d.anyKey(Pick(d.Rand, p.Requester.Person, d.otherUser(p.Requester.Person))).Public
		p.Request.Keys = slices.Sorted(slices.Values(toggle(p.Request.Keys, key, true)))
	}),
	planFlaw("request: duration at the limit", always, func(d *Deployment, p *Plan) {
		p.Request.Duration = Near(d.Rand, d.role(p).Longest)
	}),
	planFlaw("request: reason at the limit", func(role policy.Role, _ *Plan) bool { return role.ReasonLeast > 0 },
		func(d *Deployment, p *Plan) {
			p.Request.Reason = strings.Repeat(Pick(d.Rand, "x", "é"), d.role(p).ReasonLeast-d.Rand.IntN(2))
		}),
	planFlaw("request: other ticket", func(role policy.Role, _ *Plan) bool { return role.Ticket != "" },
		func(d *Deployment, p *Plan) {
			p.Request.Ticket = Pick(d.Rand, "", "INC-42x", "xCHG-42", "inc-42", "CHG-7", "xINC-42", "CHG-42x")
		}),
	planFlaw("request: later start", always, func(d *Deployment, p *Plan) {
		p.Request.At = p.Request.Created.Add(Pick(d.Rand, 1, step, 3*step, hour, 2*hour))
	}),
	planFlaw("request: dated back, with a later start", always, func(d *Deployment, p *Plan) {
		start := p.start()
		p.shift(-Pick(d.Rand, step, 3*step, hour, 3*hour))
		p.Request.At = start
	}),
	planFlaw("request: at an end of the eligibility", hasLimits, func(d *Deployment, p *Plan) {
		role := d.role(p)
		e := Pick(d.Rand, slices.Concat(role.Dated, role.Active)...)
		if edge := Pick(d.Rand, e.From, e.Until, shifted(e.Until, -step)); edge != 0 {
			p.shift(Near(d.Rand, edge).Sub(Pick(d.Rand, p.start(), p.start(), p.Request.Created)))
		}
	}),
	planFlaw("request: active user waits for approval", func(role policy.Role, p *Plan) bool {
		return len(role.Active) > 0 && len(p.Approvals) == 0
	}, func(d *Deployment, p *Plan) { d.planApprovals(p, "", d.role(p)) }),
	planFlaw("request: active user goes beyond their hosts", func(role policy.Role, p *Plan) bool {
		return len(p.Approvals) == 0 && !role.NeedsNoApproval() &&
			slices.ContainsFunc(role.Active, func(e policy.Eligibility) bool { return e.Hosts != nil })
	}, func(d *Deployment, p *Plan) {
		if d.role(p).ByLabel {
			p.Request.Hosts = nil
			p.Request.Labels = randomLabels(d.Rand, 1)
		} else {
			p.Request.Hosts = withHost(p.Request.Hosts, Pick(d.Rand, Hosts...).Name)
		}
	}),
	planFlaw("request: at an end of being active", func(role policy.Role, p *Plan) bool {
		return len(p.Approvals) == 0 && !role.NeedsNoApproval() && len(role.Active) > 0
	}, func(d *Deployment, p *Plan) {
		e := Pick(d.Rand, d.role(p).Active...)
		if edge := Pick(d.Rand, e.From, e.Until); edge != 0 {
			p.Request.At = when(Chance(d.Rand, 50), p.Request.Created.Add(step))
			p.shift(Near(d.Rand, edge).Sub(p.start()))
		}
	}),
	planFlaw("request: as the policy expires", always, func(d *Deployment, p *Plan) {
		p.shift(d.doc().Expires.Sub(p.start()) - Pick(d.Rand, 0, 1, step))
	}),
}

// certificateFlaw returns a flaw in the message that asks for an SSH certificate for an additional key. If the plan has
// no such message, the flaw adds one first.
func certificateFlaw(name string, fits func(policy.Role, *Plan) bool,
	apply func(*Deployment, *Plan, *Certificate)) Flaw {
	return planFlaw("certificate: "+name, fits, func(d *Deployment, p *Plan) {
		if len(p.Certificates) == 0 {
			d.addCertificate(p)
		}
		if Chance(d.Rand, 30) {
			d.addCertificate(p)
		}
		apply(d, p, &p.Certificates[d.Rand.IntN(len(p.Certificates))])
	})
}

var certificateFlaws = []Flaw{
	certificateFlaw("for an admin role", func(_ policy.Role, p *Plan) bool { return p.Request.Admin != "" },
		func(*Deployment, *Plan, *Certificate) {}),
	certificateFlaw("for another grant", always, func(d *Deployment, _ *Plan, c *Certificate) {
		c.Certificate.Grant = randomGrantID(d)
	}),
	certificateFlaw("by another user", always, func(d *Deployment, p *Plan, c *Certificate) {
		c.By = d.User(d.otherUser(p.Requester.Person))
	}),
	certificateFlaw("by an approver", hasApprovals, func(_ *Deployment, p *Plan, c *Certificate) {
		c.By = p.Approvals[0].By.clone()
	}),
	certificateFlaw("by the holder's weakest key", func(role policy.Role, p *Plan) bool {
		return usesSecurityKey(&p.Requester) && (role.NeedsNoApproval() || role.Factors.Ask != policy.NoFactor)
	}, func(d *Deployment, p *Plan, c *Certificate) {
		c.By.Key.PIN = false
		if Chance(d.Rand, 60) {
			c.By.Key = PlainKey(string(p.Requester.Person))
		}
	}),
	certificateFlaw("without the touch that the request needed", func(role policy.Role, p *Plan) bool {
		return role.NeedsTouch() && usesSecurityKey(&p.Requester)
	}, func(_ *Deployment, p *Plan, c *Certificate) { c.By.Key = PlainKey(string(p.Requester.Person)) }),
	certificateFlaw("by another login or CI job", func(_ policy.Role, p *Plan) bool { return hasToken(&p.Requester) },
		func(_ *Deployment, _ *Plan, c *Certificate) { c.By.Key = PlainKey("job 3") }),
	certificateFlaw("for a listed key", always, func(d *Deployment, p *Plan, c *Certificate) {
		c.Certificate.Key = d.anyKey(Pick(d.Rand, p.Requester.Person, d.otherUser(p.Requester.Person))).Public
	}),
	certificateFlaw("as the window ends", always, func(d *Deployment, p *Plan, c *Certificate) {
		end := p.start().Add(min(p.Request.Duration, d.role(p).Longest))
		Message{&c.Certificate.Head, &c.By}.moveTo(end.Add(-Pick(d.Rand, 0, 0, 1, step)))
	}),
}
