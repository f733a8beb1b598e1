package simulate

import (
	"fmt"
	"maps"
	"slices"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// deployment simulates a broker in memory, on which the policy has been published and the hosts have enrolled. It is
// the starting point for every scenario.
type deployment struct {
	file   policyfile.Scenarios
	doc    policy.Document // the policy as the user wrote it
	events []event.Event
	chain  policy.Chain
	nonces int
}

// leadTime is how long before the first scenario the policy comes into force.
const leadTime statement.Seconds = 60

func newDeployment(doc policy.Document, file policyfile.Scenarios) (*deployment, error) {
	file.Hosts = withLabelsOfPolicy(&doc, file.Hosts)
	doc.Operators = doc.Admins(statement.Operator) // lets the simulation enrol hosts without an operator grant
	d := &deployment{file: file, doc: doc}

	first := file.List[0].At
	last := file.List[0].At
	for _, s := range file.List {
		first = min(first, s.At)
		last = max(last, s.At, s.Starts)
	}

	played := d.withThrowAwayKeys()
	payload, err := policy.Draft(policy.Chain{}.Next(played, last.Add(60*statement.Day)))
	if err != nil {
		return nil, err
	}
	var signers []ssh.Signer
	for _, steward := range played.Stewards.People[:played.Stewards.Threshold] {
		signers = append(signers, d.signer(steward, policyfile.AnyKey))
	}
	proof, err := statement.SignPayload(statement.KindPolicy, payload, signers...)
	if err != nil {
		return nil, err
	}

	state := fsm.NewState()
	start := first.Add(-leadTime)
	if err := d.setUp(state, proof, start); err != nil {
		return nil, fmt.Errorf("the policy: %w", err)
	}
	d.chain = state.Chain()

	for _, host := range lists.SortedKeys(file.Hosts) {
		proof, err := d.enrolment(host, start)
		if err != nil {
			return nil, err
		}
		if err := d.setUp(state, proof, start); err != nil {
			return nil, fmt.Errorf("host %s: %w", host, err)
		}
	}
	return d, nil
}

// withLabelsOfPolicy gives each host the labels that it would have after its enrolment.
func withLabelsOfPolicy(doc *policy.Document, hosts map[statement.HostName]map[string]string) map[statement.HostName]map[string]string {
	hosts = maps.Clone(hosts)
	for host := range hosts {
		pool, _ := doc.PoolOf(string(host))
		hosts[host] = doc.LabelsOf(host, pool, hosts[host])
	}
	return hosts
}

// setUp applies a signed message that prepares the deployment, such as a host's enrolment. It saves the resulting
// events, which are replayed at the start of each scenario.
func (d *deployment) setUp(state *fsm.State, proof statement.Proof, at statement.Time) error {
	c, err := fsm.CommandFor(proof, at)
	if err != nil {
		return err
	}
	if state.Index() == 0 {
		c.Founding = 1
	}
	events, err := evolve(state, c)
	d.events = append(d.events, events...)
	return err
}

// apply submits one of a scenario's signed messages to the state machine.
func apply(state *fsm.State, proof statement.Proof, at statement.Time, judged broker.ProposerChecks) error {
	c, err := fsm.CommandFor(proof, at)
	if err != nil {
		return err
	}
	c.Checks = judged
	_, err = evolve(state, c)
	return err
}

// evolve runs a command through the brokers' state machine, and applies the resulting events to the state.
func evolve(state *fsm.State, c fsm.Command) ([]event.Event, error) {
	decided, err := fsm.Decide(state, c.WithRulesOf(state))
	for _, e := range decided.Events {
		fsm.Evolve(state, e)
	}
	return decided.Events, err
}

// state replays the setup events into a fresh state for one scenario.
func (d *deployment) state() *fsm.State {
	state := fsm.NewState()
	for _, e := range d.events {
		fsm.Evolve(state, e)
	}
	return state
}

// withThrowAwayKeys returns the document with temporary keys, and without TOTP and hooks, which cannot be simulated.
func (d *deployment) withThrowAwayKeys() policy.Document {
	doc := d.doc
	doc.People = maps.Clone(doc.People)
	doc.Roles = maps.Clone(doc.Roles)
	doc.Issuers = withThrowAwayKey(doc.Issuers)
	doc.Pools = nil // pools are not needed, because a simulated operator enrols every host
	doc.Stewards.SecondFactor = policy.NoFactor
	doc.OperatorSecondFactor = policy.NoFactor // no scenario depends on the MFA of stewards or operators

	for _, person := range d.signers() {
		entry, listed := doc.People[person]
		if !listed {
			continue
		}
		entry.Keys = nil
		for _, word := range []policyfile.KeyKind{policyfile.PlainKey, policyfile.TouchKey} {
			if d.has(person, word) {
				entry.Keys = append(entry.Keys, publicOf(d.signer(person, word)))
			}
		}
		doc.People[person] = entry
	}

	for name, role := range doc.Roles {
		role.Hook = nil
		if role.Factors.Ask != policy.SignInFactor && role.Factors.Approve != policy.SignInFactor {
			role.Factors.Fresh = 0
		}
		if role.Factors.Ask == policy.TOTP {
			role.Factors.Ask = policy.NoFactor
		}
		if role.Factors.Approve == policy.TOTP {
			role.Factors.Approve = policy.NoFactor
		}
		doc.Roles[name] = role
	}
	return doc
}

// signers returns everybody who signs something in the simulation.
func (d *deployment) signers() []statement.Person {
	people := slices.Concat(d.doc.Stewards.People[:d.doc.Stewards.Threshold], d.doc.Operators[:1])
	for _, s := range d.file.List {
		people = append(people, s.Person)
		for _, a := range s.Approvals {
			people = append(people, a.Person)
		}
	}
	return lists.SortedSet(people)
}

func (d *deployment) has(person statement.Person, word policyfile.KeyKind) bool {
	return slices.ContainsFunc(d.doc.People[person].Keys, func(key statement.Key) bool {
		return key.SecurityKey() == (word == policyfile.TouchKey)
	})
}

// signer returns a user's temporary key of the given kind. AnyKey selects a plain key if the policy lists one for the
// user.
func (d *deployment) signer(person statement.Person, word policyfile.KeyKind) ssh.Signer {
	if _, listed := d.doc.People[person]; !listed || word == policyfile.UnlistedKey {
		return plainKey("unlisted " + string(person))
	}
	if word == policyfile.TouchKey || (word == policyfile.AnyKey && !d.has(person, policyfile.PlainKey)) {
		return securityKey(string(person))
	}
	return plainKey(string(person))
}

func (d *deployment) head(kind statement.Kind, at statement.Time) statement.Head {
	d.nonces++
	return statement.Head{V: statement.Version, Kind: kind, Deployment: d.chain.Deployment(), Policy: d.chain.Ref(),
		Nonce: fmt.Sprintf("%032x", d.nonces), Created: at, NotAfter: at.Add(300)}
}

func (d *deployment) enrolment(name statement.HostName, at statement.Time) (statement.Proof, error) {
	operator := d.doc.Operators[0]
	once := plainKey("token of " + string(name))
	identity := plainKey("host " + string(name))
	token := statement.HostToken{Head: d.head(statement.KindHostToken, at), Name: name, Labels: d.file.Hosts[name],
		Addresses: []string{string(name)}, Key: publicOf(once), Expires: at.Add(300)}
	token.Person = operator
	signed, err := statement.Sign(token, d.signer(operator, policyfile.AnyKey))
	if err != nil {
		return statement.Proof{}, err
	}

	enrolment := statement.Enrolment{Head: d.head(statement.KindEnrolment, at), Token: signed,
		MachineID: statement.HashOf([]byte(name)),
		Identity:  publicOf(identity), HostKeys: []statement.Key{publicOf(plainKey("sshd of " + string(name)))}}
	enrolment.Host = name
	return statement.Sign(enrolment, once, identity)
}
