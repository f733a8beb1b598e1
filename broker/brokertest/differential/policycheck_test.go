package differential

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest/generate"
	"pim-ssh/broker/brokertest/seeded"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/policyfile/exposure"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

func TestPolicyCheckReportsSameRisksAsASearchForAttacksFinds(t *testing.T) {
	dir := t.TempDir()
	outcomes := seeded.Run(t, 24, func(c *seeded.Case) error {
		d := generate.New(c.Rand, func(doc *policy.Document) { exposedPolicy(c.Rand, doc) })
		s := &policySearch{Case: c, d: d, doc: d.Chain.Current()}
		for _, name := range slices.Sorted(maps.Keys(s.doc.Roles)) {
			s.roles = append(s.roles, searchRole(d, name))
		}
		c.Count("policies")
		var err error
		if s.printed, err = runPolicyCheck(filepath.Join(dir, fmt.Sprint(c.Seed)), s.doc); err != nil {
			return err
		}
		s.compareProviders()
		s.compareIndirect()
		s.compareApprovalServer()
		s.compareOperators()
		s.compareText()
		if len(s.differences) > 0 {
			return fmt.Errorf("%w\n%s", errors.Join(s.differences...), d.Chain.Proofs()[0].Payload)
		}
		return nil
	})
	outcomes.Require(t, 10, "provider: asks", "provider: opens", "provider: approves all", "provider: fakes MFA",
		"provider: is an auditor", "provider: enrols in a pool", "server: approves", "server: revokes",
		"operator: manages alone", "operator: manages never", "operator: restores", "operator: changes the policy")
	if outcomes.Cases("policies") < 400 {
		return // too few for the rare outcomes
	}
	outcomes.Require(t, 1, "provider: approves some", "provider: reviews", "provider: nothing",
		"provider: opens with another", "provider: uses another role",
		"provider: less than the role's names allow", "provider: more than the role's names allow",
		"server: approves less than the role allows", "server: opens with a provider", "operator: manages with-grant",
		"operator: opens", "operator: asks", "operator: approves", "operator: stops revisions")
}

// policySearch compares what policy check reports about a policy with what the search achieves.
type policySearch struct {
	*seeded.Case
	d           *generate.Deployment
	doc         *policy.Document
	roles       []*roleSearch
	printed     printedCheck
	expected    []string // the claims that the text must make; see claimsOfText
	differences []error
}

func (s *policySearch) compare(what string, reported, found any) {
	if diff := cmp.Diff(reported, found, cmpopts.EquateEmpty()); diff != "" {
		s.differences = append(s.differences, fmt.Errorf("%s (-reported +achieved):\n%s", what, diff))
	}
}

func (s *policySearch) countIf(outcomes map[string]bool) {
	for outcome, isReached := range outcomes {
		if isReached {
			s.Count(outcome)
		}
	}
}

func (s *policySearch) issuers() []statement.IssuerName {
	return slices.Sorted(maps.Keys(s.doc.Issuers))
}

func (s *policySearch) keyOf(issuer statement.IssuerName) string {
	return s.doc.Issuers[issuer].Keys[0].Public
}

// policyFor has a party sign a revocation, and returns the policy as brokers apply it to that message. It is nil if
// they would not accept the signature.
func (s *policySearch) policyFor(p party) *policy.Document {
	end := statement.End{Head: s.d.Head(statement.KindEnd, searchTime), How: statement.Revoke,
		Grant: string(broker.StemOf(s.d.Chain.Deployment()).Grant()), Reason: "a search"}
	opened, err := statement.Open(s.d.Sign(&end, p.at(searchTime)))
	if err != nil {
		panic(err)
	}
	signIn, err := broker.Identify(s.d.Chain, opened)
	if err != nil {
		return nil
	}
	return s.doc.As(signIn)
}

func (s *policySearch) compareProviders() {
	touched := map[statement.RoleName]bool{}
	for _, role := range s.roles {
		reported := map[statement.IssuerName]exposure.Provider{}
		for _, e := range s.printed.Providers {
			if e.Role == role.name {
				reported[e.Issuer] = e.Provider
			}
		}
		for _, issuer := range s.issuers() {
			p := s.searchProvider(role, s.keyOf(issuer))
			byNames := s.doc.Exposure(role.name)[issuer]
			s.compare(fmt.Sprintf("role %s, provider %s", role.name, issuer), reported[issuer], p)
			s.expectOfProvider(role.name, issuer, p)
			touched[role.name] = touched[role.name] || p != exposure.Provider{}
			s.countIf(map[string]bool{"provider: asks": p.Asks, "provider: opens": p.Opens,
				"provider: reviews":      p.Reviews,
				"provider: approves all": p.ApprovesAll, "provider: approves some": p.Approves && !p.ApprovesAll,
				"provider: fakes MFA":                        p.FakesMFA,
				"provider: less than the role's names allow": (byNames.Asks && !p.Asks) || (byNames.Opens && !p.Opens),
				"provider: more than the role's names allow": (!byNames.Asks && p.Asks) || (!byNames.Opens && p.Opens)})
		}
	}
	isAuditor := s.compareAuditors()
	poolRoles := s.comparePools()
	for _, role := range s.roles {
		if s.printed.says(role.name, "a compromised identity provider could do nothing") {
			s.Count("provider: nothing")
			s.compare(fmt.Sprintf("role %s, whether any provider could do anything", role.name), false,
				touched[role.name] || (isAuditor && role.role.Emergency) || slices.Contains(poolRoles, role.name))
		}
	}
}

func (s *policySearch) searchProvider(role *roleSearch, key string) (p exposure.Provider) {
	a := role.with(provider(key))
	p.Asks = a.requests
	p.Opens = a.opens
	p.Approves = a.approvals > 0
	p.ApprovesAll = p.Approves && a.approvals == policy.Slots(role.role.Quorum())
	p.LocksOut = role.uses(func(p party) bool { return p.isListed && p.hasTokenOf(key) })
	p.FakesMFA = role.uses(func(p party) bool { return p.isListed && p.hasTokenOf(key) && p.needsMFA })
	p.Reviews = role.role.Emergency && slices.ContainsFunc(role.approvers(), func(p party) bool {
		return provider(key)(p) && fsm.MayReview(s.policyFor(p), broker.Review{Role: role.name, Person: "alice"},
			p.Person)
	})
	return p
}

// compareAuditors compares the reported auditor exposure with the search, and reports whether any provider can act as
// an auditor.
func (s *policySearch) compareAuditors() bool {
	var reported, found []exposure.Auditor
	for _, e := range s.printed.Auditors {
		reported = append(reported, e.Auditor)
	}
	for _, issuer := range s.issuers() {
		one := exposure.Auditor{Issuer: issuer}
		holds := provider(s.keyOf(issuer))
		if p := s.roles[0].member("zoe", "corp", "audit"); holds(p) && s.policyFor(p).Auditor(p.Person) {
			one.Groups = []policy.Name{p.name}
		}
		for _, role := range s.roles {
			if role.role.Admin == statement.Auditor && role.with(holds).opens {
				one.Roles = append(one.Roles, role.name)
			}
		}
		if one.Groups != nil || one.Roles != nil {
			s.Count("provider: is an auditor")
			s.expect("auditors", issuer, "act as an auditor")
			for _, role := range s.roles {
				s.expectIf(role.name, issuer, map[string]bool{"review its emergency grants": role.role.Emergency})
			}
			found = append(found, one)
		}
	}
	s.compare("auditors", fmt.Sprint(reported), fmt.Sprint(found))
	return len(found) > 0
}

// comparePools compares the reported pool exposure with the search. It returns the roles that select a host which some
// provider can enrol.
func (s *policySearch) comparePools() (reached []statement.RoleName) {
	var reported, found []exposure.Pool
	for _, e := range s.printed.Pools {
		reported = append(reported, e.Pool)
	}
	for _, pool := range []statement.PoolName{"app", "vm"} {
		host := generate.Host{Name: statement.HostName(pool + "-1"), Pool: pool, Admitted: searchTime}
		for _, issuer := range s.issuers() {
			a := s.d.Admission(host)
			if a.By.Token == nil {
				a.By = s.d.Job("web-vm", "1", searchTime)
			}
			a.By.Token.By = generate.Provider(s.doc.Issuers[issuer].Keys[0].ID)
			if _, err := hostverify.VerifyNewToken(s.d.Chain, s.d.HostToken(a), searchTime); err != nil {
				continue
			}
			s.Count("provider: enrols in a pool")
			one := exposure.Pool{Pool: pool, Issuer: issuer}
			for _, role := range s.roles {
				if role.role.Hosts.Selects(host.Name, host.Under(s.doc).Labels) {
					one.Roles = append(one.Roles, role.name)
					s.expect(role.name, issuer, "pose as a host in pool "+pool)
				}
			}
			s.expect("pool "+pool, issuer, "enrol its own machines")
			s.expectRoles("pool "+pool, issuer, "receive the logins for", one.Roles...)
			found = append(found, one)
			reached = append(reached, one.Roles...)
		}
	}
	s.compare("pools", fmt.Sprint(reported), fmt.Sprint(found))
	return reached
}

// compareIndirect compares the reported indirect exposure with the search: what two providers can do together, and what
// one can do through another role on the same host. Every role that has hosts logs in as deploy.
func (s *policySearch) compareIndirect() {
	var found []policyfile.IndirectExposure
	for _, role := range s.roles {
		needHelp := slices.DeleteFunc(s.issuers(), func(issuer statement.IssuerName) bool {
			return role.with(provider(s.keyOf(issuer))).opens
		})
		for _, issuer := range needHelp {
			for _, other := range s.roles {
				if other.opensOn(role.role.Hosts, provider(s.keyOf(issuer))) {
					s.Count("provider: uses another role")
					s.expect(role.name, issuer, "use the role "+other.name+" to log in as deploy")
					found = append(found,
						policyfile.IndirectExposure{Role: role.name, Issuer: issuer, Through: other.name})
				}
			}
		}
		for i, issuer := range needHelp {
			for _, with := range needHelp[i+1:] {
				both := func(p party) bool { return provider(s.keyOf(issuer))(p) || provider(s.keyOf(with))(p) }
				if role.with(both).opens {
					s.Count("provider: opens with another")
					s.expect(role.name, issuer, "and a compromised "+with)
					s.expect(role.name, issuer, "obtain this role together")
					found = append(found, policyfile.IndirectExposure{Role: role.name, Issuer: issuer, With: with})
				}
			}
		}
	}
	for i := range s.printed.Indirect {
		s.printed.Indirect[i].Text = "" // compareText checks the sentences
	}
	s.compare("indirect exposure", s.printed.Indirect, found)
}

func (s *policySearch) compareApprovalServer() {
	for _, role := range s.roles {
		page := exposure.ApprovalServer{Approves: role.with(approvalServer).approvals}
		s.compare("whether a passkey can request", false, role.with(approvalServer).requests)
		page.Revokes = slices.ContainsFunc(role.listed(slices.Sorted(maps.Keys(s.doc.People))...), func(p party) bool {
			return approvalServer(p) && broker.MayRevoke(s.policyFor(p), p.Person, role.name)
		})
		for _, issuer := range s.issuers() {
			alone := provider(s.keyOf(issuer))
			if role.with(func(p party) bool { return alone(p) || approvalServer(p) }).opens && !role.with(alone).opens {
				page.OpensWith = append(page.OpensWith, issuer)
			}
		}
		e := s.printed.Page[slices.IndexFunc(s.printed.Page,
			func(e policyfile.ApprovalServerExposure) bool { return e.Role == role.name })]
		s.expectOfApprovalServer(role, page)
		s.compare(fmt.Sprintf("role %s, mobile approval server", role.name),
			exposure.ApprovalServer{Approves: e.Approves, Revokes: e.Revokes, OpensWith: e.OpensWith}, page)
		s.countIf(map[string]bool{"server: approves": page.Approves > 0, "server: revokes": page.Revokes,
			"server: approves less than the role allows": page.Approves < role.role.Passkeys,
			"server: opens with a provider":              page.OpensWith != nil})
	}
}

func (s *policySearch) compareOperators() {
	reported := map[string]exposure.OperatorKey{}
	found := map[string]exposure.OperatorKey{}
	for _, e := range s.printed.Operators {
		reported[fmt.Sprint(e.Person, " ", e.SecurityKey)] = e.OperatorKey
	}
	for _, user := range slices.Sorted(maps.Keys(s.doc.People)) {
		for _, key := range s.doc.People[user].Keys {
			name := fmt.Sprint(user, " ", key.SecurityKey())
			by := generate.Actor{Person: user, Key: generate.KeyFor(key)}
			_, isReported := reported[name]
			// Only operators and stewards can block someone else, so this also shows whether an operator is missing.
			if blocks := s.blocks(by, false); isReported || !s.doc.Steward(user) {
				s.compare("whether "+name+" can block others", isReported, blocks)
			}
			if isReported || s.enrols(by) {
				found[name] = s.searchOperator(by)
			}
		}
		file, hasFile := found[fmt.Sprint(user, " ", false)]
		if hasFile {
			s.expectOfOperator(file, exposure.OperatorKey{})
		}
		if o, has := found[fmt.Sprint(user, " ", true)]; has {
			s.expectOfOperator(o, file)
		}
	}
	s.compare("operators", reported, found)
}

func (s *policySearch) blocks(by generate.Actor, lift bool) bool {
	of := map[bool]statement.Person{false: "frank", true: "alice"}[by.Person == "frank"]
	key := s.doc.People[of].Keys[0]
	block := statement.Block{Head: s.d.Head(statement.KindBlock, searchTime), Of: of, Keys: []statement.Key{key},
		Lift: lift, Why: "a search"}
	_, _, err := broker.CheckBlockOnHost(s.d.Chain, s.d.Sign(&block, by), key)
	return err == nil
}

func (s *policySearch) enrols(by generate.Actor) bool {
	a := s.d.Admission(generate.Host{Name: "db1", Admitted: searchTime})
	a.By = by
	_, err := hostverify.VerifyNewToken(s.d.Chain, s.d.HostToken(a), searchTime)
	return err == nil
}

func (s *policySearch) searchOperator(by generate.Actor) exposure.OperatorKey {
	o := exposure.OperatorKey{Person: by.Person, SecurityKey: by.Key.Public.SecurityKey(),
		Manages: exposure.ManagesNever}
	holding := s.doc
	for _, role := range s.roles {
		a := role.with(thief(by.Key.Public))
		if a.opens {
			o.Opens = append(o.Opens, role.name)
		} else if a.requests {
			o.Asks = append(o.Asks, role.name)
		}
		if a.approvals > 0 {
			o.Approves = append(o.Approves, role.name)
		}
		if a.opens && role.role.Admin == statement.Operator {
			holding = s.doc.Holding(by.Person, statement.Operator)
		}
		o.Reads = o.Reads || (a.opens && role.role.Admin != "")
		s.compare("whether an operator can revoke", true, broker.MayRevoke(s.doc, by.Person, role.name))
	}
	o.Reads = o.Reads ||
		broker.RequireAdmin(s.doc, by.Person, errors.New("not an admin"), statement.Auditor, statement.Operator) == nil
	if s.enrols(by) {
		o.Manages = exposure.ManagesWithGrant
		if broker.RequireAdmin(holding, by.Person, errors.New("not an operator"), statement.Operator) == nil {
			o.Manages = exposure.ManagesAlone
		}
	}
	restore := statement.Restore{Head: s.d.Head(statement.KindRestore, searchTime), Epoch: 1, Size: 1,
		Root: s.d.Chain.Deployment(), Why: "a search"}
	_, err := broker.CheckNewRestore(s.d.Chain, s.d.Sign(&restore, by))
	o.Restores = err == nil
	o.Unblocks = s.blocks(by, true)

	widened := s.d.Draft()
	widened.Groups["approvers"] = append(widened.Groups["approvers"], "dave")
	signs := func(doc policy.Document) bool {
		_, err := s.d.Chain.Adopt(s.d.SignPolicy(doc, by.Key))
		return err == nil
	}
	o.ChangesPolicy = signs(widened)
	o.StopsRevisions = signs(s.d.Chain.Stop(s.d.Chain.Deployment()))
	s.countIf(map[string]bool{"operator: manages " + string(o.Manages): true, "operator: restores": o.Restores,
		"operator: changes the policy": o.ChangesPolicy, "operator: stops revisions": o.StopsRevisions,
		"operator: opens": o.Opens != nil, "operator: asks": o.Asks != nil, "operator: approves": o.Approves != nil})
	return o
}
