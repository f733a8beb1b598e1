package generate

import (
	"cmp"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest/model"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Plan is a request with its approvals, before anything is signed.
type Plan struct {
	Request      statement.Request
	Requester    Actor
	Approvals    []Approval
	Certificates []Certificate
	Host         Host // a host on which the grant should work
}

// Approval is a decision to be signed. If Decision.Request is zero, it is for the plan's request.
type Approval struct {
	Decision statement.Decision
	By       Actor
}

// Certificate is an unsigned request to issue a grant's SSH certificate for one more key. If Certificate.Grant is
// empty, the plan's own grant is used.
type Certificate struct {
	Certificate statement.Certificate
	By          Actor
}

// Dossier signs a plan's messages, and returns them as a grant proof.
func (d *Deployment) Dossier(p *Plan) broker.Dossier {
	dossier := broker.Dossier{Request: d.Sign(new(p.Request), p.Requester)}
	for _, a := range p.Approvals {
		a.Decision.Request = cmp.Or(a.Decision.Request, dossier.Request.Hash())
		dossier.Decisions = append(dossier.Decisions, d.Sign(&a.Decision, a.By))
	}
	for _, c := range p.Certificates {
		c.Certificate.Grant = cmp.Or(c.Certificate.Grant, string(dossier.Stem().Grant()))
		dossier.Certificates = append(dossier.Certificates, d.Sign(&c.Certificate, c.By))
	}
	return dossier
}

// Honest returns a Plan without flaws: a request with exactly the approvals that it needs. The request is for the role
// that is named after the given Way, and the result is nil if a revision has removed that role.
//
// The request can still be refused, if the role's dates or a policy change leave nobody eligible.
func (d *Deployment) Honest(way Way, at statement.Time) *Plan {
	return d.plan(way, statement.RoleName(way), Host{}, Actor{}, at)
}

// HonestFor returns a Plan without flaws for the named role; see Honest. If the host or the requester is the zero
// value, it picks one at random.
func (d *Deployment) HonestFor(role statement.RoleName, host Host, requester Actor, at statement.Time) *Plan {
	return d.plan("", role, host, requester, at)
}

func (d *Deployment) plan(way Way, name statement.RoleName, host Host, requester Actor, at statement.Time) *Plan {
	r := d.Rand
	doc := d.doc()
	role, exists := doc.Roles[name]
	if !exists {
		return nil
	}

	entry := d.chooseEntry(way, role, at)
	hosts := prefer(Hosts, func(h Host) bool { return entry.reaches(doc, role, h) })
	if host.Name == "" {
		host = Pick(r, hosts...)
	}
	if requester.Person == "" {
		mfa := cmp.Or(role.Factors.Ask, when(role.NeedsTouch(), policy.SecurityKeyTouch))
		if mfa == policy.TOTP && role.NeedsTouch() {
			mfa = policy.SecurityKeyTouch
		}
		requester = d.member(entry.Who, role, when(!entry.isActive, mfa), at)
	} else {
		entry.isActive = doc.ActiveFor(requester.Person, name, []statement.HostName{host.Name}, at)
	}

	p := &Plan{Requester: requester, Host: host, Request: statement.Request{
		Head: d.Head(statement.KindRequest, at), Role: name, Admin: role.Admin, Expires: at.Add(role.Pending),
		Duration: Pick(r, role.Default, role.Longest, role.Longest, role.Longest+hour),
		Reason:   "the replica is lagging behind", Ticket: when(role.Ticket != "" || Chance(r, 30), "INC-42"),
		Code: when(role.Factors.Ask == policy.TOTP, "123456"),
	}}
	if role.Admin == "" {
		p.Request.Keys = []statement.Key{PlainKey("session " + string(requester.Person)).Public}
		d.chooseHosts(p, hosts, role.ByLabel && (way == "by-label" || Chance(r, 40)))
	}
	if role.CommandsOnly || (way == model.WayCommand && len(role.Accounts) > 0) {
		p.LimitToCommand(Pick(r, role.Accounts...))
	} else if way == "extension" {
		p.Request.Extends = randomGrantID(d)
		p.Request.At = at.Add(step)
	}

	if !entry.isActive || (len(p.Request.Labels) > 0 && entry.Hosts != nil) {
		d.planApprovals(p, way, role)
	}
	if role.Admin == "" && (way == "further-certificate" || (way != "" && Chance(r, 8))) {
		d.addCertificate(p)
	}
	return p
}

// entry is one item of a role's eligible or active list.
type entry struct {
	policy.Eligibility
	isActive bool
}

func entriesOf(role policy.Role) (entries []entry) {
	for _, name := range role.Eligible {
		entries = append(entries, entry{Who: name})
	}
	for i, e := range slices.Concat(role.Dated, role.Active) {
		entries = append(entries, entry{e, i >= len(role.Dated)})
	}
	return entries
}

func (e entry) reaches(doc *policy.Document, role policy.Role, h Host) bool {
	labels := h.Under(doc).Labels
	return role.Hosts.Selects(h.Name, labels) && (e.Hosts == nil || e.Hosts.Selects(h.Name, labels))
}

func (d *Deployment) chooseEntry(way Way, role policy.Role, at statement.Time) entry {
	entries := prefer(entriesOf(role), func(e entry) bool {
		switch way {
		case "active":
			return e.isActive
		case "ci-job":
			return isWorkload(d.doc(), e.Who)
		case "sso-requester":
			return isDirectoryGroup(e.Who)
		case "listed-approval", "quorum-parts", "fallback", "sso-approver", "passkey", "mfa", "emergency",
			"no-approval":
			return !e.isActive
		}
		return true
	})
	entries = prefer(entries, func(e entry) bool { return e.From <= at && (e.Until == 0 || at.Add(step) < e.Until) })
	return Pick(d.Rand, prefer(entries, func(e entry) bool {
		return slices.ContainsFunc(Hosts, func(h Host) bool { return e.reaches(d.doc(), role, h) })
	})...)
}

// chooseHosts fills in which hosts the request is for, always including p.Host. If byLabel is set, it uses some of that
// host's labels. Otherwise it names that host and up to two of the others.
func (d *Deployment) chooseHosts(p *Plan, others []Host, byLabel bool) {
	if labels := p.Host.Under(d.doc()).Labels; byLabel && len(labels) > 0 {
		p.Request.Labels = map[string]string{}
		for _, label := range some(d.Rand, 1+d.Rand.IntN(2), sortedKeys(labels)...) {
			p.Request.Labels[label] = labels[label]
		}
		return
	}
	p.Request.Hosts = []statement.HostName{p.Host.Name}
	for _, h := range some(d.Rand, Pick(d.Rand, 0, 1, 2), others...) {
		p.Request.Hosts = withHost(p.Request.Hosts, h.Name)
	}
}

func withHost(hosts []statement.HostName, name statement.HostName) []statement.HostName {
	return slices.Sorted(slices.Values(toggle(hosts, name, true)))
}

// planApprovals adds all the approvals that the role requires to the plan, each from a different approver.
func (d *Deployment) planApprovals(p *Plan, way Way, role policy.Role) {
	r := d.Rand
	useFallback := len(role.Fallback) > 0 && (way == "fallback" || Chance(r, 30))
	passkeys := when(way == "passkey" || Chance(r, 60), when(role.Factors.Approve != policy.SignInFactor,
		role.Passkeys))

	for _, part := range role.Quorum() {
		for range part.Count {
			names := part.From
			at := p.Request.Created.Add(Pick(r, 0, 1, minute, step))
			if useFallback {
				fallback := Pick(r, role.Fallback...)
				names = fallback.From
				at = p.Request.Created.Add(fallback.After + Pick(r, 0, 0, minute))
				useFallback = false
			}

			by := d.newApprover(p, names, at)
			listed := d.doc().People[by.Person].Passkeys
			if passkeys > 0 && len(listed) > 0 && !slices.ContainsFunc(names, isDirectoryGroup) {
				by.Key = KeyFor(listed[0])
				by.Token = nil
				passkeys = passkeys - 1
				by.Key.Origin = string(d.doc().Page)
				by.Key.Synced = role.Factors.Approve != policy.SecurityKey && Chance(r, 50)
			}
			p.Approvals = append(p.Approvals, d.approval(p, by, at))
		}
	}

	p.Approvals = some(r, len(p.Approvals), p.Approvals...)
}

// newApprover picks an approver from the given users and groups. It prefers someone who is neither the plan's requester
// nor already one of its approvers.
func (d *Deployment) newApprover(p *Plan, names []policy.Name, at statement.Time) (by Actor) {
	role := d.role(p)
	for range 12 {
		by = d.member(Pick(d.Rand, names...), role, role.Factors.Approve, at)
		if by.Person != p.Requester.Person &&
			!slices.ContainsFunc(p.Approvals, func(a Approval) bool { return a.By.Person == by.Person }) {
			break
		}
	}
	return by
}

func (d *Deployment) approval(p *Plan, by Actor, at statement.Time) Approval {
	role := d.role(p)
	return Approval{statement.Decision{Head: d.Head(statement.KindDecision, at), Verdict: statement.Approve,
		Reason: when(role.ApproverReason || Chance(d.Rand, 20), "agreed"),
		Code:   when(role.Factors.Approve == policy.TOTP, "123456")}, by}
}

func (d *Deployment) addCertificate(p *Plan) {
	p.Certificates = append(p.Certificates, Certificate{statement.Certificate{
		Head: d.Head(statement.KindCertificate, p.start().Add(Pick(d.Rand, 0, minute, 2*minute))),
		Key:  PlainKey("laptop " + string(p.Requester.Person)).Public}, p.Requester.clone()})
}

func (d *Deployment) role(p *Plan) policy.Role { return d.doc().Roles[p.Request.Role] }

func randomGrantID(d *Deployment) string { return string(broker.StemOf(randomHash(d.Rand)).Grant()) }

// start returns when the grant's window would start: at the requested time or at the plan's last approval, whichever is
// later.
func (p *Plan) start() statement.Time {
	start := max(p.Request.Created, p.Request.At)
	for _, a := range p.Approvals {
		start = max(start, a.Decision.Created)
	}
	return start
}

// shift moves the whole plan in time.
func (p *Plan) shift(by statement.Seconds) {
	p.Request.At = shifted(p.Request.At, by)
	p.Request.Expires = p.Request.Expires.Add(by)
	for _, kind := range planKinds {
		for _, m := range p.messages(kind) {
			m.moveTo(m.Head.Created.Add(by))
		}
	}
}

// Message points to the head and the signer of a message that is not signed yet.
type Message struct {
	Head *statement.Head
	By   *Actor
}

var planKinds = []statement.Kind{statement.KindRequest, statement.KindDecision, statement.KindCertificate}

func (p *Plan) messages(kind statement.Kind) (all []Message) {
	switch kind {
	case statement.KindRequest:
		all = append(all, Message{&p.Request.Head, &p.Requester})
	case statement.KindDecision:
		for i := range p.Approvals {
			all = append(all, p.Approvals[i].message())
		}
	default:
		for i := range p.Certificates {
			all = append(all, Message{&p.Certificates[i].Certificate.Head, &p.Certificates[i].By})
		}
	}
	return all
}

func (a *Approval) message() Message { return Message{&a.Decision.Head, &a.By} }

// moveTo sets a message's creation time. It shifts the message's expiry, and the times in its SSO token, by the same
// amount.
func (m Message) moveTo(created statement.Time) {
	by := created.Sub(m.Head.Created)
	m.Head.Created = created
	m.Head.NotAfter = m.Head.NotAfter.Add(by)
	m.By.Token.shift(by)
}
