package simulate

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// Result is a scenario and its outcome.
type Result struct {
	policyfile.Scenario
	Got policyfile.Ending
	// The grant is valid from Opens until just before Closes. If that period differs between the grant's hosts, these
	// fields give the shortest one.
	Opens        statement.Time
	Closes       statement.Time
	Explanation  string   // why the request is refused or pending, and which approvals did not count
	NotSimulated []string // requirements that the simulation assumed to be met, such as TOTP codes

	refusals []broker.Reason // the refusals that Explanation quotes
}

// refusal remembers an error's refusal code for hasBecause, and returns its text for Explanation.
func (p *Result) refusal(err error) string {
	if why := broker.ReasonOf(err); why.Code != "" {
		p.refusals = append(p.refusals, why)
	}
	return err.Error()
}

// hasBecause reports whether the scenario's "because" field is a refusal code or part of the explanation.
func (p Result) hasBecause() bool {
	return strings.Contains(p.Explanation, p.Because) || slices.ContainsFunc(p.refusals, func(why broker.Reason) bool {
		return p.Because == string(why.Code)
	})
}

// Matches reports whether the outcome is the one that the scenario expects.
func (p Result) Matches() bool { return len(p.Differences()) == 0 }

// Difference is one way in which the outcome is not the expected one.
type Difference struct {
	Field string `json:"field"` // the scenario's field that differs: "then", "until" or "because"
	Want  string `json:"want"`
	Got   string `json:"got"`
}

// Differences compares the outcome with the expected one.
func (p Result) Differences() []Difference {
	var found []Difference
	if p.Got != p.Then {
		found = append(found, Difference{"then", string(p.Then), string(p.Got)})
	}
	if p.Until != 0 && p.Closes != p.Until {
		found = append(found, Difference{"until", p.Until.String(), p.Closes.String()})
	}
	if !p.hasBecause() {
		got := p.Explanation
		for _, why := range p.refusals {
			got += fmt.Sprintf(" (code %s)", why.Code)
		}
		found = append(found, Difference{"because", p.Because, got})
	}
	return found
}

// Run simulates each scenario separately, in the order of the file. The policy must pass its Check.
func Run(doc policy.Document, file policyfile.Scenarios) ([]Result, error) {
	d, err := newDeployment(doc, file)
	if err != nil {
		return nil, err
	}
	var results []Result
	for _, s := range file.List {
		results = append(results, d.run(s))
	}
	return results, nil
}

func (d *deployment) run(s policyfile.Scenario) Result {
	p := Result{Scenario: s, NotSimulated: d.notSimulated(s)}
	state := d.state()
	role := d.doc.Roles[s.Role]

	proof, err := d.request(s, role)
	if err != nil { // pim-ssh request would also refuse to sign this request
		p.Explanation = p.refusal(err)
		p.Got = policyfile.Refused
		return p
	}
	if err := apply(state, proof, s.At, d.brokerChecks(role, s.From.String(), s.From.IsValid(),
		max(s.At, s.Starts))); err != nil {
		p.Explanation = p.refusal(err)
		p.Got = policyfile.Refused
		return p
	}

	now := s.At
	id := broker.StemOf(proof.Hash()).Request()
	var ignored []string
	for _, a := range s.Approvals {
		if r, _ := state.Request(id); r.StateAt(s.At.Add(a.After)) != broker.StatePending {
			ignored = append(ignored, fmt.Sprintf("%s's approval: it is %s by then", a.Person,
				r.StateAt(s.At.Add(a.After))))
			continue
		}
		now = s.At.Add(a.After)
		advance(state, now)
		decision, err := d.decision(s, a, proof, now)
		if err == nil {
			err = apply(state, decision, now, d.brokerChecks(role, a.From.String(), a.From.IsValid(),
				max(now, s.Starts)))
		}
		if err != nil {
			ignored = append(ignored, fmt.Sprintf("%s's approval: %s", a.Person, p.refusal(err)))
		}
	}

	advance(state, max(now, s.Starts))
	r, _ := state.Request(id)
	d.fillResult(&p, state, r, now)
	p.Explanation = strings.Join(append(nonempty(p.Explanation), ignored...), "; ")
	return p
}

func nonempty(text string) []string {
	if text == "" {
		return nil
	}
	return []string{text}
}

// advance moves the simulated clock forward. Old requests expire, and grants that were scheduled for later are checked
// again and then start.
func advance(state *fsm.State, at statement.Time) {
	command := fsm.TickAt(at, nil)
	for _, start := range state.Starts(at) {
		within, local := start.Hours.At(start.From, time.LoadLocation)
		command.Starts = append(command.Starts, event.StartCheck{Grant: start.Grant,
			Checks: broker.ProposerChecks{Hours: within, Local: local}})
	}
	// This cannot fail. A tick command is refused only because of the state digest that it carries, and this command
	// carries no digest.
	_, _ = evolve(state, command)
}

// fillResult stores the outcome of a request in p. The outcome is "granted" only if every host of the grant would
// accept it.
//
// Do not reword the explanations here or in deployment.run. Users' scenario files match them with the "because" key.
func (d *deployment) fillResult(p *Result, state *fsm.State, r fsm.Request, now statement.Time) {
	switch {
	case r.Grant == nil && r.StateAt(now) == broker.StatePending:
		p.Got = policyfile.Pending
		p.Explanation = "waits for " + needs(state.Needs(r.ID, now))
		return
	case r.Grant == nil:
		p.Got = policyfile.Refused
		p.Explanation = "the request is " + string(r.StateAt(now))
		return
	case r.Grant.Ended != nil:
		_, err := broker.Prove(d.chain, broker.Dossier{Request: r.Dossier.Request, Decisions: r.Dossier.Decisions})
		p.Got = policyfile.Refused
		p.Explanation = fmt.Sprintf("the grant was ended at %s: %v", r.Grant.Ended.At, err)
		return
	}

	p.Got = policyfile.Granted
	p.Opens = r.Grant.From
	p.Closes = r.Grant.Until
	hosts := r.Grant.Hosts
	if len(hosts) == 0 { // the grant selects its hosts by label
		hosts = p.Hosts
	}
	for _, host := range hosts {
		h := broker.Host{Name: host, Labels: d.file.Hosts[host]}
		g, err := broker.Prove(d.chain, r.Dossier)
		g = g.On(h)
		if err == nil {
			err = g.LiveOn(h, r.Grant.From)
		}
		if err != nil {
			p.Explanation = fmt.Sprintf("%s refuses: %s", host, p.refusal(err))
			p.Got = policyfile.Refused
			p.Opens = 0
			p.Closes = 0
			return
		}
		p.Closes = min(p.Closes, g.Until)
	}
}

func needs(all []broker.Need) string {
	var words []string
	for _, n := range all {
		words = append(words, n.String())
	}
	return strings.Join(words, " and ")
}

// brokerChecks returns what the broker checks itself: hours and source network. A scenario without a source address
// passes the network check.
func (d *deployment) brokerChecks(role policy.Role, from string, given bool, at statement.Time) broker.ProposerChecks {
	j := broker.ProposerChecks{Hours: true}
	if role.Hours != nil {
		j.Hours, j.Local = role.Hours.At(at, time.LoadLocation)
	}

	switch {
	case given:
		j.Source = from
	case len(role.Networks) > 0:
		j.Source, _, _ = strings.Cut(role.Networks[0], "/")
	}
	return j
}

// notSimulated lists the role's requirements that the simulation cannot check and assumes to be met, such as TOTP
// codes.
func (d *deployment) notSimulated(s policyfile.Scenario) []string {
	role := d.doc.Roles[s.Role]
	var words []string
	if role.Factors.Ask == policy.TOTP || role.Factors.Approve == policy.TOTP {
		words = append(words, "TOTP codes")
	}
	if role.Hook != nil {
		words = append(words, "the hook")
	}
	if role.Budget != (policy.Budget{}) {
		words = append(words, "budget already spent")
	}
	if len(role.Networks) > 0 && !s.From.IsValid() {
		words = append(words, "networks (the scenario has no from:)")
	}
	if s.SignIn.Issuer != "" || slices.ContainsFunc(s.Approvals, func(a policyfile.Approval) bool { return a.SignIn.Issuer != "" }) {
		words = append(words, "real SSO tokens")
	}
	return words
}

func (d *deployment) request(s policyfile.Scenario, role policy.Role) (statement.Proof, error) {
	key := d.signer(s.Person, s.Key)
	head, err := d.signedIn(d.head(statement.KindRequest, s.At), s.Person, s.SignIn, key)
	if err != nil {
		return statement.Proof{}, err
	}

	r := statement.Request{Head: head, Role: s.Role, Hosts: s.Hosts, Admin: role.Admin, Duration: s.For,
		Reason: s.Reason,
		Ticket: s.Ticket, At: s.Starts, Expires: s.At.Add(role.Pending)}
	if len(s.Labels) > 0 {
		r.Hosts = nil
		r.Labels = s.Labels
	}
	if s.CommandAs != "" {
		r.Command = statement.Command{Account: s.CommandAs, Text: "true"}
	}
	if r.Duration == 0 {
		r.Duration = role.Default
	}
	if r.Reason == "" {
		r.Reason = strings.Repeat("scenario", 1+role.ReasonLeast/8)
	}
	return statement.Sign(r, key)
}

func (d *deployment) decision(s policyfile.Scenario, a policyfile.Approval, request statement.Proof,
	at statement.Time) (statement.Proof, error) {
	key := d.signer(a.Person, a.Key)
	head, err := d.signedIn(d.head(statement.KindDecision, at), a.Person, a.SignIn, key)
	if err != nil {
		return statement.Proof{}, err
	}
	decision := statement.Decision{Head: head, Request: request.Hash(),
		Verdict: statement.Approve, Reason: a.Why,
		Hosts: a.Hosts, Duration: a.For}
	decision.NotAfter = max(decision.NotAfter, s.At.Add(d.doc.Roles[s.Role].Pending))
	return statement.Sign(decision, key)
}
