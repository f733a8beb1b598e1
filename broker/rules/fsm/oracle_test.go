package fsm

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest/oracle"
	"pim-ssh/broker/brokertest/soak"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

var oracleUsers = []string{"alice", "bob", "carol", "dave", "erin"}

func some[T any](r *rand.Rand, from []T) []T {
	var list []T
	for _, v := range from {
		if r.IntN(2) == 0 {
			list = append(list, v)
		}
	}
	if list == nil {
		list = []T{from[r.IntN(len(from))]}
	}
	return list
}

func maybe[T any](r *rand.Rand, v T) (out T) {
	if r.IntN(3) == 0 {
		return v
	}
	return out
}

// randomTime returns a random time that is less than most seconds after startTime.
func randomTime(r *rand.Rand, most int) int64 { return int64(startTime) + r.Int64N(int64(most)) }

// drawEligibility draws an eligibility: who, where and when.
func drawEligibility(r *rand.Rand, names []string) oracle.Eligibility {
	e := oracle.Eligibility{Who: names[r.IntN(len(names))], Hosts: maybe(r, some(r, []string{"db1", "db2"})),
		From: maybe(r, randomTime(r, 30))}
	if r.IntN(2) == 0 {
		e.Until = max(e.From, int64(startTime)) + 1 + r.Int64N(60)
	}
	return e
}

// drawRole draws a policy with one role.
func drawRole(r *rand.Rand) oracle.Policy {
	names := append([]string{"one", "two"}, oracleUsers...)
	role := oracle.Role{Hosts: []string{"db1", "db2"}, Longest: 5 + r.Int64N(30),
		Eligible: []oracle.Eligibility{{Who: "alice"}}}
	if r.IntN(3) > 0 {
		role.Eligible = nil
		for range 1 + r.IntN(3) {
			role.Eligible = append(role.Eligible, drawEligibility(r, names))
		}
	}
	if r.IntN(6) == 0 {
		role.Active = append(role.Active, drawEligibility(r, names))
	}
	role.None = r.IntN(8) == 0
	if !role.None {
		for range 1 + r.IntN(3) {
			role.Parts = append(role.Parts, oracle.Part{Count: 1 + r.IntN(2),
				From: some(r, names[:2+r.IntN(len(names)-1)])})
		}
	}
	if r.IntN(3) > 0 && !role.None {
		role.Fallback = append(role.Fallback, oracle.Fallback{After: 1 + r.Int64N(30), From: some(r, names)})
	}
	role.LeastReason = maybe(r, r.IntN(4))
	role.Ticket = maybe(r, "INC-")
	role.ApproverReason = r.IntN(4) == 0
	role.Accounts = []string{"postgres"}
	role.CommandsOnly = r.IntN(8) == 0 && !role.None && role.Active == nil
	return oracle.Policy{Groups: map[string][]string{"one": some(r, oracleUsers), "two": some(r, oracleUsers)},
		Roles: map[string]oracle.Role{"db-admin": role}}
}

// drawRequest draws a request from alice, with up to five approvals.
func drawRequest(r *rand.Rand, role oracle.Role) oracle.Request {
	a := oracle.Request{Terms: oracle.Terms{
		Person: "alice", Role: "db-admin", Hosts: some(r, []string{"db1", "db2"}), Created: int64(startTime),
		At: maybe(r, randomTime(r, 60)), Expires: int64(startTime) + 80,
		Duration: 1 + r.Int64N(40), Reason: "why"[:1+r.IntN(3)],
		Ticket: []string{"", "INC-7", "INC-", "xINC-7"}[r.IntN(4)], Revision: 1}}
	if r.IntN(5) == 0 || (role.CommandsOnly && r.IntN(2) == 0) {
		a.Command = "uptime"
		a.Account = []string{"postgres", "postgres", "root"}[r.IntN(3)]
		a.Hosts = a.Hosts[:1]
		a.At = 0
	}
	for range r.IntN(6) {
		y := oracle.Approval{Person: oracleUsers[r.IntN(len(oracleUsers))], Created: randomTime(r, 60),
			Reason: maybe(r, "ok"), Duration: maybe(r, 1+r.Int64N(a.Duration))}
		y.Until = y.Created + r.Int64N(80)
		if role.ApproverReason && r.IntN(2) == 0 {
			y.Reason = "ok"
		}
		y.Hosts = maybe(r, some(r, a.Hosts))
		a.Approvals = append(a.Approvals, y)
	}
	return a
}

// applyOracleRole copies the oracle's groups and its role db-admin into a real policy.
func applyOracleRole(p oracle.Policy, doc *policy.Document, r *policy.Role) {
	o := p.Roles["db-admin"]
	for name, people := range p.Groups {
		doc.Groups[policy.GroupName(name)] = typed[statement.Person](people)
	}
	entries := func(from []oracle.Eligibility) (plain []policy.Name, dated []policy.Eligibility) {
		for _, e := range from {
			one := policy.Eligibility{Who: policy.Name(e.Who), From: statement.Time(e.From),
				Until: statement.Time(e.Until)}
			if e.Hosts != nil {
				one.Hosts = &policy.Selector{Names: typed[statement.HostName](e.Hosts)}
			}
			switch {
			case one == policy.Eligibility{Who: one.Who} && !slices.Contains(plain, one.Who):
				plain = append(plain, one.Who)
			case one != policy.Eligibility{Who: one.Who}:
				dated = append(dated, one)
			}
		}
		return plain, dated
	}
	r.Eligible, r.Dated = entries(o.Eligible)
	plain, active := entries(o.Active)
	for _, name := range plain {
		active = append(active, policy.Eligibility{Who: name})
	}
	r.Active = active
	r.Longest = statement.Seconds(o.Longest)
	r.Default = 1
	r.PlainKey = o.None
	r.Approvals = policy.Approvals{None: o.None}
	for i, part := range o.Parts {
		if i == 0 {
			r.Approvals.Count = part.Count
			r.Approvals.From = typed[policy.Name](part.From)
			continue
		}
		r.And = append(r.And, policy.Part{Count: part.Count, From: typed[policy.Name](part.From)})
	}
	for _, f := range o.Fallback {
		r.Fallback = append(r.Fallback, policy.Fallback{After: statement.Seconds(f.After),
			From: typed[policy.Name](f.From)})
	}
	r.ReasonLeast = o.LeastReason
	r.ApproverReason = o.ApproverReason
	if o.Ticket != "" {
		r.Ticket = o.Ticket + "[0-9]"
	}
	if o.CommandsOnly {
		doc.V = policy.Version
		r.CommandsOnly = true
		r.Sudo = nil
	}
}

func typed[T ~string](list []string) (all []T) {
	for _, name := range list {
		all = append(all, T(name))
	}
	return all
}

// dossierOf signs the oracle's request and approvals, and returns them as a grant proof.
func dossierOf(dep *deployment, a oracle.Request) broker.Dossier {
	r := dep.draftRequest(statement.Person(a.Person), "db-admin", typed[statement.HostName](a.Hosts)...)
	r.Created = startTime
	r.NotAfter = startTime.Add(300)
	r.Expires = statement.Time(a.Expires)
	r.At = statement.Time(a.At)
	r.Duration = statement.Seconds(a.Duration)
	r.Reason = a.Reason
	r.Ticket = a.Ticket
	r.Command = statement.Command{Account: statement.Account(a.Account), Text: a.Command}
	d := broker.Dossier{Request: dep.sign(r, key(a.Person))}
	for _, y := range a.Approvals {
		yes := dep.draftDecision(statement.Person(y.Person), statement.Approve, d.Request)
		yes.Created = statement.Time(y.Created)
		yes.NotAfter = statement.Time(y.Until)
		yes.Reason = y.Reason
		yes.Hosts = typed[statement.HostName](y.Hosts)
		yes.Duration = statement.Seconds(y.Duration)
		d.Decisions = append(d.Decisions, dep.sign(yes, key(y.Person)))
	}
	return d
}

// windowsOf returns the window in which the real code allows a grant on each host. It tries every second.
func windowsOf(dep *deployment, d broker.Dossier) map[string]oracle.Window {
	said := map[string]oracle.Window{}
	for _, name := range []statement.HostName{"db1", "db2"} {
		from := int64(-1)
		until := int64(-1)
		g, err := broker.Prove(dep.chain, d)
		for now := int64(0); err == nil && now < 200; now++ {
			if g.On(hostNamed(name)).LiveOn(hostNamed(name), startTime.Add(statement.Seconds(now))) != nil {
				continue
			}
			until = now + 1
			if from < 0 {
				from = now
			}
		}
		if from >= 0 {
			said[string(name)] = oracle.Window{From: int64(startTime) + from, Until: int64(startTime) + until}
		}
	}
	return said
}

func TestDecisionsOnRandomPoliciesAndRequestsMatchReferenceModel(t *testing.T) {
	runs := 10_000
	if !soak.On {
		runs = 400
	}
	opened := 0
	unfit := 0
	for seed := range runs {
		r := rand.New(rand.NewPCG(uint64(seed), 5))
		o := drawRole(r)
		a := drawRequest(r, o.Roles["db-admin"])
		doc := labPolicy()
		doc.V = 2
		changeRole("web-deploy", func(r *policy.Role) { r.PlainKey = true })(&doc)
		changeRole("db-admin", func(r *policy.Role) { applyOracleRole(o, &doc, r) })(&doc)
		payload, err := policy.Draft(doc)
		if err != nil {
			unfit++ // Check refuses it: another test's matter
			continue
		}
		proof, err := statement.SignPayload(statement.KindPolicy, payload, key("dave"))
		if err != nil {
			t.Fatal(err)
		}
		chain, err := policy.Genesis(proof)
		if err != nil {
			t.Fatal(err)
		}
		dep := &deployment{t: t, chain: chain, now: startTime, skipDigests: true}
		want := oracle.Policies{o}.Opens(a)
		got := windowsOf(dep, dossierOf(dep, a))
		if len(want) > 0 {
			opened++
		}
		if !maps.Equal(want, got) {
			t.Fatalf("seed %d: the oracle says %v, the rules %v\n%+v\n%+v", seed, want, got, o, a)
		}
	}
	t.Logf("%d policies and requests: %d policies that Check refuses, %d requests that open something", runs, unfit,
		opened)
	if opened < runs/20 {
		t.Errorf("only %d of %d open anything, which proves little", opened, runs)
	}
}
