package generate

import (
	"slices"
	"strings"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// approvalFlaw returns a flaw that changes a plan's last approval. It does not apply to plans without approvals.
func approvalFlaw(name string, fits func(policy.Role, *Plan) bool, apply func(*Deployment, *Plan, *Approval)) Flaw {
	return planFlaw("decision: "+name,
		func(role policy.Role, p *Plan) bool { return len(p.Approvals) > 0 && fits(role, p) },
		func(d *Deployment, p *Plan) { apply(d, p, &p.Approvals[len(p.Approvals)-1]) })
}

func hasApprovers(role policy.Role, _ *Plan) bool { return len(role.ApproverNames()) > 0 }

func hasSeveral(_ policy.Role, p *Plan) bool { return len(p.Approvals) > 1 }

func takesDirectoryApprovers(role policy.Role, _ *Plan) bool {
	return slices.Contains(role.Approvals.From, "corp:leads")
}

// addApproval adds an approval to the plan, and returns it. The approver is chosen from the given users and groups.
func (d *Deployment) addApproval(p *Plan, names []policy.Name, at statement.Time) *Approval {
	p.Approvals = append(p.Approvals, d.approval(p, d.newApprover(p, names, at), at))
	return &p.Approvals[len(p.Approvals)-1]
}

// asLead returns a second Actor for the same human, who logs in with SSO as a member of the group corp:leads. The new
// Actor signs with a key that is not in the policy, and may have a different name.
func (d *Deployment) asLead(a Actor, at statement.Time) Actor {
	name, _, _ := strings.Cut(string(a.Person), "@")
	lead := d.SSO("corp", name, at, "leads")
	if lead.Person.FromDirectory() && Chance(d.Rand, 70) {
		lead = d.SSO("corp", name+".new", at, "leads")
		lead.Token.set(d.doc().Issuers["corp"].Subject, "id-"+name)
	}
	return lead
}

// nameAfter gives an SSO user a name like that of a user in the policy, such as alice@corp for alice. This simulates
// one human with two identities, as happens if the policy has the wrong SSO subject for that human.
func (d *Deployment) nameAfter(a *Actor, listed statement.Person) {
	name := string(listed)
	name = Pick(d.Rand, name, name+"@mail.example", `CORP\`+name, string(d.doc().People[listed].Account), name+"2")
	a.Token.set(d.doc().Issuers[a.Token.Issuer].Name, name)
	a.Person = statement.Person(statement.EscapeName(name, "") + "@" + string(a.Token.Issuer))
}

var approvalFlaws = []Flaw{
	approvalFlaw("by the requester's listed namesake", func(_ policy.Role, p *Plan) bool {
		return isKnownOnlyByToken(&p.Requester) && isListedName(&p.Approvals[0].By)
	}, func(d *Deployment, p *Plan, _ *Approval) {
		p.Certificates = nil
		d.nameAfter(&p.Requester, p.Approvals[0].By.Person)
	}),
	approvalFlaw("by the namesake of a listed user", takesDirectoryApprovers, func(d *Deployment, p *Plan, a *Approval) {
		listed := Pick(d.Rand, p.Requester.Person, p.Approvals[0].By.Person)
		if _, is := d.doc().People[listed]; !is {
			listed = d.otherUser("")
		}
		a.By = d.SSO("corp", "namesake", a.Decision.Created, "leads")
		d.nameAfter(&a.By, listed)
	}),
	approvalFlaw("one too few", always, func(_ *Deployment, p *Plan, _ *Approval) { p.Approvals = p.Approvals[1:] }),
	approvalFlaw("one more than needed", hasApprovers, func(d *Deployment, p *Plan, _ *Approval) {
		d.addApproval(p, d.role(p).ApproverNames(), p.Request.Created.Add(Pick(d.Rand, 0, 2*step, 3*step)))
	}),
	approvalFlaw("by the requester", always, func(d *Deployment, p *Plan, a *Approval) {
		a.By = p.Requester.clone()
		if isListedName(&a.By) && Chance(d.Rand, 50) {
			a.By.Key = d.User(a.By.Person).Key
		}
	}),
	{"decision: by an approver who is the requester", func(d *Deployment, p *Plan) bool {
		i := slices.IndexFunc(p.Approvals, func(a Approval) bool {
			return d.doc().Eligible(a.By.Person, p.Request.Role)
		})
		if i < 0 {
			return false
		}
		by := p.Approvals[i].By
		p.Requester = d.User(by.Person)
		p.Certificates = nil
		p.Requester.Token = by.Token.clone()
		return true
	}},
	approvalFlaw("by the requester through SSO", takesDirectoryApprovers, func(d *Deployment, p *Plan, a *Approval) {
		a.By = d.asLead(p.Requester, a.Decision.Created)
	}),
	approvalFlaw("by a renamed requester", func(role policy.Role, p *Plan) bool {
		return takesDirectoryApprovers(role, p) && isKnownOnlyByToken(&p.Requester)
	}, func(d *Deployment, p *Plan, a *Approval) { a.By = d.asLead(p.Requester, a.Decision.Created) }),
	approvalFlaw("same approver twice", hasSeveral, func(d *Deployment, p *Plan, a *Approval) {
		a.By = p.Approvals[0].By.clone()
		if isListedName(&a.By) {
			a.By.Key = Pick(d.Rand, d.anyKey(a.By.Person), d.User(a.By.Person).Key, Passkey(string(a.By.Person)))
		}
	}),
	approvalFlaw("same approver again through SSO", func(role policy.Role, p *Plan) bool {
		return hasSeveral(role, p) && takesDirectoryApprovers(role, p)
	}, func(d *Deployment, p *Plan, a *Approval) { a.By = d.asLead(p.Approvals[0].By, a.Decision.Created) }),
	approvalFlaw("by any user", always, func(d *Deployment, _ *Plan, a *Approval) { a.By = d.User(d.otherUser("")) }),
	approvalFlaw("by a CI job", always, func(d *Deployment, _ *Plan, a *Approval) {
		a.By = d.Job("deploy-job", "3", a.Decision.Created)
		a.By.Token.Claims["groups"] = []string{"leads"}
	}),
	approvalFlaw("all from one part", func(role policy.Role, _ *Plan) bool { return len(role.And) > 0 },
		func(d *Deployment, p *Plan, _ *Approval) {
			count := len(p.Approvals)
			part := Pick(d.Rand, d.role(p).ReviewQuorum()...)
			for p.Approvals = nil; len(p.Approvals) < count; {
				d.addApproval(p, part.From, p.Request.Created)
			}
		}),
	approvalFlaw("all by passkey", func(role policy.Role, p *Plan) bool {
		return role.Passkeys > 0 && hasSeveral(role, p)
	},
		func(d *Deployment, p *Plan, _ *Approval) {
			if Chance(d.Rand, 30) {
				d.addApproval(p, d.role(p).Approvals.From, p.Request.Created)
			}
			for i, a := range p.Approvals {
				if isListedName(&a.By) {
					p.Approvals[i].By = Actor{Person: a.By.Person, Key: Passkey(string(a.By.Person))}
				}
			}
		}),
	approvalFlaw("fallback at its limit", func(role policy.Role, _ *Plan) bool { return len(role.Fallback) > 0 },
		func(d *Deployment, p *Plan, _ *Approval) {
			fallback := Pick(d.Rand, d.role(p).Fallback...)
			p.Approvals = p.Approvals[1:]
			d.addApproval(p, fallback.From, p.Request.Created.Add(fallback.After-Pick[statement.Seconds](d.Rand, 0, 1)))
			// Sometimes move the first approval to after the fallback's delay. This tests a fallback approver who
			// signed too early, in a request that got its last approval only after the delay.
			if Chance(d.Rand, 40) {
				p.Approvals[0].message().moveTo(p.Request.Created.Add(fallback.After + minute))
			}
		}),
	approvalFlaw("denial", always, func(d *Deployment, p *Plan, _ *Approval) {
		if Chance(d.Rand, 70) {
			d.addApproval(p, []policy.Name{"approvers", "engineers"}, p.Request.Created)
		}
		denial := &p.Approvals[len(p.Approvals)-1].Decision
		denial.Verdict = statement.Deny
		denial.Hosts = nil
		denial.Duration = 0
	}),
	approvalFlaw("for another request", always, func(d *Deployment, _ *Plan, a *Approval) {
		a.Decision.Request = randomHash(d.Rand)
	}),
	approvalFlaw("as the request expires", always, func(d *Deployment, p *Plan, a *Approval) {
		p.Request.Expires = max(p.start(), p.Request.Created+1)
		a.message().moveTo(p.Request.Expires.Add(Pick[statement.Seconds](d.Rand, 0, 1)))
	}),
	approvalFlaw("dated before the request", always, func(d *Deployment, p *Plan, a *Approval) {
		a.message().moveTo(p.Request.Created.Add(-Pick(d.Rand, 1, step, 4*step)))
	}),
	approvalFlaw("expires as the next one comes", hasSeveral, func(d *Deployment, p *Plan, a *Approval) {
		first := &p.Approvals[0].Decision
		first.NotAfter = first.Created.Add(step)
		a.message().moveTo(first.NotAfter.Add(Pick[statement.Seconds](d.Rand, 0, 1)))
	}),
	approvalFlaw("login at the limit of fresh", func(role policy.Role, p *Plan) bool {
		return role.Factors.Fresh > 0 && hasUserToken(&p.Approvals[len(p.Approvals)-1].By)
	}, func(d *Deployment, p *Plan, a *Approval) {
		if Chance(d.Rand, 40) {
			a.message().moveTo(p.Request.Created.Add(-step))
		}
		at := max(a.Decision.Created, p.Request.Created)
		a.By.Token.date(at.Add(-d.role(p).Factors.Fresh - Pick[statement.Seconds](d.Rand, 0, 1)))
	}),
	approvalFlaw("without a reason", func(role policy.Role, _ *Plan) bool { return role.ApproverReason },
		func(d *Deployment, _ *Plan, a *Approval) { a.Decision.Reason = Pick(d.Rand, "", "  ") }),
	approvalFlaw("duration at the request's", always, func(d *Deployment, p *Plan, a *Approval) {
		a.Decision.Verdict = statement.Approve
		a.Decision.Duration = Near(d.Rand, p.Request.Duration)
	}),
	approvalFlaw("shorter durations", always, func(d *Deployment, p *Plan, _ *Approval) {
		for i := range p.Approvals {
			decision := &p.Approvals[i].Decision
			decision.Verdict = statement.Approve
			decision.Duration = Pick(d.Rand, 1, step, 2*step, p.Request.Duration)
		}
	}),
	approvalFlaw("fewer hosts", isForHosts, narrowHosts),
	approvalFlaw("names for a request by label", func(_ policy.Role, p *Plan) bool { return len(p.Request.Labels) > 0 },
		narrowHosts),
	{"decision: names a host of the role without the requested labels", func(d *Deployment, p *Plan) bool {
		requested := policy.Selector{Labels: p.Request.Labels}
		outside := only(Hosts, func(h Host) bool {
			labels := h.Under(d.doc()).Labels
			return d.role(p).Hosts.Selects(h.Name, labels) && !requested.Selects(h.Name, labels)
		})
		if len(p.Approvals) == 0 || len(p.Request.Labels) == 0 || len(outside) == 0 {
			return false
		}
		p.Approvals[0].Decision.Hosts = withHost([]statement.HostName{p.Host.Name}, Pick(d.Rand, outside...).Name)
		return true
	}},
	approvalFlaw("no host in common", func(role policy.Role, p *Plan) bool {
		return hasSeveral(role, p) && isForHosts(role, p) && len(p.Request.Hosts) != 1
	}, narrowHosts),
	approvalFlaw("host that was not requested", always, func(d *Deployment, p *Plan, a *Approval) {
		a.Decision.Verdict = statement.Approve
		a.Decision.Hosts = withHost(p.Request.Hosts, Pick(d.Rand, Hosts...).Name)
	}),
	planFlaw("decision: a stranger narrows the request", always, func(d *Deployment, p *Plan) {
		a := d.approval(p, Actor{Person: "ivan", Key: PlainKey("stranger")},
			p.Request.Created.Add(Pick(d.Rand, 0, step)))
		a.Decision.Duration = Pick(d.Rand, 0, step)
		a.Decision.Hosts = when(len(p.Request.Hosts) > 0, some(d.Rand, 1, p.Request.Hosts...))
		p.Approvals = append(p.Approvals, a)
	}),
}

// narrowHosts limits each approval to a random subset of the requested hosts. If the request selects hosts by label,
// the approval names arbitrary hosts.
func narrowHosts(d *Deployment, p *Plan, _ *Approval) {
	for i := range p.Approvals {
		hosts := some(d.Rand, 1+d.Rand.IntN(2), p.Request.Hosts...)
		if len(hosts) == 0 {
			hosts = withHost(hostNames(d.Rand, 1), Pick(d.Rand, p.Host.Name, p.Host.Name, "db2"))
		}
		decision := &p.Approvals[i].Decision
		decision.Verdict = statement.Approve
		decision.Hosts = slices.Sorted(slices.Values(hosts))
	}
}
