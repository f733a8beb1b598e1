package policy

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/statement"
)

// withDelay returns a policy whose revisions wait for a day. Two of the stewards carol, dave and frank must sign, and
// there are three custodians.
func withDelay() Document {
	d := withEveryField()
	guarded := withBreakglass()
	d.Stewards = guarded.Stewards
	d.Breakglass = guarded.Breakglass
	d.Stewards.Delay = 24 * hour
	d.Operators = []statement.Person{"dave", "gwen"}
	d.People["ivan"] = person("ivan")
	for _, name := range []string{"alice", "dave"} {
		d.People[statement.Person(name)] = PersonEntry{Keys: []statement.Key{key(name), key(name + "-spare")}, Account: statement.Account(name)}
	}
	d.People["erin"] = PersonEntry{Keys: []statement.Key{key("erin")}, Account: "erin", Subjects: map[statement.IssuerName]string{"corp": "17"}}
	return d
}

// delayedAfter applies change to withDelay's policy, and signs it as the next revision of c. signers is a
// space-separated list.
func delayedAfter(t *testing.T, c Chain, change func(*Document), signers string) statement.Proof {
	t.Helper()
	doc := c.Next(withDelay(), c.Current().Expires+1)
	change(&doc)
	return signed(t, doc, strings.Fields(signers)...)
}

func addMallory(d *Document) { d.Groups["engineers"] = append(d.Groups["engineers"], "mallory") }

func inRoot(change func(*Role)) func(*Document) {
	return func(d *Document) { changeRole(d, "root", change) }
}

func TestRevisionThatOnlyRemovesAccessSkipsDelay(t *testing.T) {
	chain := genesis(t, withDelay(), "carol", "dave")
	for what, change := range map[string]func(*Document){
		"a renewal":        func(d *Document) { d.Expires += 1000 },
		"a new name":       func(d *Document) { d.Name = "Acme" },
		"a description":    inRoot(func(r *Role) { r.Description = "For outages" }),
		"a user":           func(d *Document) { delete(d.People, "ivan") },
		"a user's key":     func(d *Document) { d.People["alice"] = person("alice") },
		"a group's member": func(d *Document) { d.Groups["engineers"] = []statement.Person{"alice"} },
		"an operator who is an approver, with pins": func(d *Document) {
			delete(d.People, "gwen")
			d.Operators = []statement.Person{"dave"}
			d.Groups["approvers"] = []statement.Person{"bob", "carol"}
			d.Pins = map[statement.Key][]Pin{key("gwen"): {}}
		},
		"an eligibility":            inRoot(func(r *Role) { r.Eligible = []Name{"alice"} }),
		"a preapproval":             inRoot(func(r *Role) { r.Active = nil }),
		"the end of an eligibility": inRoot(func(r *Role) { r.Dated[0].Until-- }),
		"a permanent one gets dates": inRoot(func(r *Role) {
			r.Eligible = []Name{"alice"}
			r.Dated = append(r.Dated, Eligibility{Who: "bob", Until: christmas})
		}),
		"one of a part's approvers": inRoot(func(r *Role) { r.And[0].From = []Name{"frank"} }),
		"an eligibility gets hosts": inRoot(func(r *Role) { r.Dated[0].Hosts = onlyDB1 }),
		"a fallback":                inRoot(func(r *Role) { r.Fallback = r.Fallback[:1] }),
		"a reviewer":                inRoot(func(r *Role) { r.Review.By = []Name{"dave"} }),
	} {
		if _, err := chain.Advance(delayedAfter(t, chain, change, "carol dave")); err != nil {
			t.Errorf("%s: %v", what, err)
		}
	}
}

func TestThreat_RevisionThatWidensAccessByRemovingSomethingIsDelayed(t *testing.T) {
	chain := genesis(t, withDelay(), "carol", "dave")
	for what, change := range map[string]func(*Document){
		"the steward who would object": func(d *Document) { d.Stewards.People = []statement.Person{"carol", "dave"} },
		"a steward's key":              func(d *Document) { d.People["dave"] = person("dave") },
		"a lower threshold":            func(d *Document) { d.Stewards.Threshold = 1 },
		"the delay":                    func(d *Document) { d.Stewards.Delay = 0 },
		"a longer delay":               func(d *Document) { d.Stewards.Delay++ },
		"a role":                       func(d *Document) { delete(d.Roles, "db-admin") },
		"an SSO subject":               func(d *Document) { d.People["erin"] = person("erin") },
		"an alert setting":             func(d *Document) { d.Alerts = nil },
		"a required approver":          inRoot(func(r *Role) { r.And = nil }),
		"an approver moves to another part": inRoot(func(r *Role) {
			r.Approvals.From = []Name{"approvers", "dave"}
			r.And[0].From = []Name{"frank"}
		}),
		"MFA":                         inRoot(func(r *Role) { r.Factors = Factors{} }),
		"the end of an eligibility":   inRoot(func(r *Role) { r.Dated[1].Until = 0 }),
		"the start of an eligibility": inRoot(func(r *Role) { r.Dated[1].From = 0 }),
		"the hosts of a preapproval":  inRoot(func(r *Role) { r.Active[0].Hosts = nil }),
		"eligible becomes preapproved": inRoot(func(r *Role) {
			r.Eligible = []Name{"alice"}
			r.Active[0].Who = "bob"
		}),
		"an earlier fallback":       inRoot(func(r *Role) { r.Fallback[0].After-- }),
		"a later end":               inRoot(func(r *Role) { r.Dated[0].Until++ }),
		"another fallback approver": inRoot(func(r *Role) { r.Fallback[0].From = []Name{"ivan"} }),
		"another reviewer":          inRoot(func(r *Role) { r.Review.By = []Name{"bob", "ivan"} }),
		"the review":                inRoot(func(r *Role) { r.Review = nil }),
		"a new review": changingRole("db-admin",
			func(r *Role) { r.Review = withDelay().Roles["root"].Review }),
		"a new CI job":            func(d *Document) { d.Machines = withEverySection().Machines },
		"a new group of auditors": func(d *Document) { d.AuditorGroups = []Name{"corp:audit"} },
		"a new passkey":           func(d *Document) { setPasskeys(d, "bob", passkey("bob")) },
		"a new eligibility":       inRoot(func(r *Role) { r.Eligible = append(r.Eligible, "ivan") }),
		"a new member":            addMallory,
		"a new user":              func(d *Document) { d.People["heidi"] = person("heidi") },
		"a new operator":          func(d *Document) { d.Operators = []statement.Person{"dave", "ivan"} },
		"a new auditor":           func(d *Document) { d.Auditors = []statement.Person{"ivan"} },
		"a replaced key": func(d *Document) {
			d.People["bob"] = PersonEntry{Keys: []statement.Key{key("thief")},
				Account: "bob"}
		},
		"host addresses":      func(d *Document) { d.HostAddresses = map[statement.HostName][]string{"db1": {"db"}} },
		"host labels":         func(d *Document) { d.HostLabels = []HostLabels{labelled("web", "db1")} },
		"pins of another key": func(d *Document) { d.Pins = map[statement.Key][]Pin{key("thief"): {}} },
		"a broker": func(d *Document) {
			d.Brokers["b2"] = Broker{Address: "b2:7443", Identity: key("b2"), CA: key("b2-ca"), Log: key("b2-log")}
		},
	} {
		_, err := chain.Advance(delayedAfter(t, chain, change, "carol dave"))
		var waits *Announced
		if !errors.As(err, &waits) || waits.Delay != 24*hour || !slices.Equal(waits.Stewards, []statement.Person{"carol", "dave"}) {
			t.Errorf("%s: %v", what, err)
		}
	}
}

func TestUserRemovalIsDelayedIfSSOUserCouldInheritAccount(t *testing.T) {
	doc := withDelay()
	changeRole(&doc, "reports", func(r *Role) { r.OwnAccount = OwnAccountOpen })
	next := withDelay()
	next.Roles = doc.Roles
	delete(next.People, "ivan")
	if doc, next := doc.Sorted(), next.Sorted(); !doc.Delays(&next) || doc.Delays(&doc) {
		t.Error("only the removal should wait")
	}
}

func TestRevisionSignedByStewardsAndCustodiansSkipsDelay(t *testing.T) {
	chain := genesis(t, withDelay(), "carol", "dave")
	for signers, want := range map[string]error{"carol dave c1 c2": nil, "carol dave c1": ErrAnnounced, "carol c1": ErrUnsigned} {
		if _, err := chain.Advance(delayedAfter(t, chain, addMallory, signers)); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", signers, err, want)
		}
	}
	if _, err := chain.CatchUp(delayedAfter(t, chain, addMallory, "c1 c2")); !errors.Is(err, ErrAnnounced) {
		t.Errorf("the custodians' delay is left to a broker: %v", err)
	}
}

func TestStewardsRevisionIsNotDelayedAgainWhenCatchingUp(t *testing.T) {
	chain := genesis(t, withDelay(), "carol", "dave")
	waiting := delayedAfter(t, chain, addMallory, "carol dave")
	for _, p := range []statement.Proof{waiting, delayedAfter(t, chain, func(*Document) {}, "carol dave")} {
		if _, err := chain.CatchUp(p); err != nil {
			t.Error(err)
		}
	}
	if _, err := chain.Advance(waiting); err == nil || !strings.Contains(err.Error(), "carol, dave signed it") {
		t.Errorf("without a broker: %v", err)
	}
}

func TestOneStewardCanCancelDelayedRevisionWithoutMFA(t *testing.T) {
	doc := withDelay()
	doc.Stewards.SecondFactor = SecurityKey
	stop := doc
	stop.Stops = statement.HashOf([]byte("waiting")).String()
	if s, err := doc.Signatures(&stop, []statement.Signer{{Key: key("frank")}}); err != nil || !s.Complete() {
		t.Errorf("%+v, %v", s, err)
	}
}

func TestPolicyWithRevisionDelayRequiresCustodians(t *testing.T) {
	doc := withDelay()
	doc.Breakglass = nil
	if _, err := Draft(doc); err == nil || !strings.Contains(err.Error(), "requires breakglass") {
		t.Errorf("got %v", err)
	}
}

func TestCancelledOrSupersededRevisionIsRefusedWithoutFork(t *testing.T) {
	chain := genesis(t, withDelay(), "carol", "dave")
	waiting := delayedAfter(t, chain, addMallory, "carol dave")
	stop := signed(t, chain.Stop(waiting.Hash()), "frank")
	renewal := delayedAfter(t, chain, func(*Document) {}, "carol dave")
	for _, pair := range [][2]statement.Proof{{stop, waiting}, {renewal, waiting}, {waiting, stop}, {renewal, stop}} {
		next, err := chain.Adopt(pair[0])
		if err != nil {
			t.Fatal(err)
		}
		_, err = next.Adopt(pair[1])
		if !errors.Is(err, ErrForeign) || strings.Contains(err.Error(), "stopped") != (pair[0].Hash() == stop.Hash()) {
			t.Errorf("got %v", err)
		}
	}
}

func TestThreat_RevisionThatCancelsAnotherCannotAlsoChangeThePolicy(t *testing.T) {
	chain := genesis(t, withDelay(), "carol", "dave")
	hash := statement.HashOf([]byte("waiting"))
	for what, change := range map[string]func(*Document){
		"the expiry":  func(d *Document) { d.Expires++ },
		"the name":    func(d *Document) { d.Name = "Acme" },
		"a removal":   func(d *Document) { d.Operators = d.Operators[:1] },
		"an addition": func(d *Document) { d.Auditors = []statement.Person{"frank", "mallory"} },
		"pins":        func(d *Document) { d.Pins = map[statement.Key][]Pin{key("thief"): {}} },
	} {
		stop := chain.Stop(hash)
		change(&stop)
		if _, err := chain.Adopt(signed(t, stop, "frank")); err == nil {
			t.Errorf("one steward has changed %s", what)
		}
	}
	for _, signers := range [][]string{{"alice"}, {"c1", "c2"}} {
		if _, err := chain.Adopt(signed(t, chain.Stop(hash), signers...)); !errors.Is(err, ErrUnsigned) {
			t.Errorf("%s: %v", signers, err)
		}
	}
}

func TestThreat_UnverifiedSourceCannotApplyOrCancelADelayedRevision(t *testing.T) {
	chain := genesis(t, withDelay(), "carol", "dave")
	waiting := delayedAfter(t, chain, addMallory, "carol dave")
	stop := signed(t, chain.Stop(waiting.Hash()), "frank")
	stopped, err := chain.Advance(stop)
	if err != nil {
		t.Fatal(err)
	}
	renewal := delayedAfter(t, stopped, func(*Document) {}, "carol dave")
	for i, want := range []uint64{1, 1, 3} {
		proofs := [][]statement.Proof{{waiting}, {stop}, {stop, renewal}}[i]
		if got := chain.AdvanceUnverified(proofs).Ref().Revision; got != want {
			t.Errorf("case %d: it follows to revision %d, not %d", i, got, want)
		}
	}
}

func TestRevisionThatKeepsHostsEnrolledWithoutRequiredMFAIsDelayed(t *testing.T) {
	doc := withDelay().Sorted()
	doc.OperatorSecondFactor = SecurityKey
	next := doc
	next.Pins = map[statement.Key][]Pin{key("gwen"): {}}
	if !doc.Delays(&next) {
		t.Error("hosts that a plain key has enrolled become valid at once")
	}
}

func TestAHostSeesAForkIfItAdoptedARevisionThatStewardsWithdrew(t *testing.T) {
	first := genesis(t, withDelay(), "carol", "dave")
	adopt := func(c Chain, p statement.Proof) Chain {
		t.Helper()
		next, err := c.Adopt(p)
		if err != nil {
			t.Fatal(err)
		}
		return next
	}
	delayed := delayedAfter(t, first, addMallory, "carol dave")
	otherDelayed := delayedAfter(t, first, func(d *Document) { d.Stewards.Delay++ }, "carol dave")
	renewal := delayedAfter(t, first, func(*Document) {}, "carol dave")
	stop := signed(t, first.Stop(delayed.Hash()), "frank")
	adopted := adopt(first, delayed)
	continued := adopt(adopted, delayedAfter(t, adopted, addMallory, "carol dave"))

	for name, c := range map[string]struct {
		chain            Chain
		arrives          statement.Proof
		onHost, onBroker error
	}{
		"a stop in time":                     {first, stop, nil, nil},
		"a late stop":                        {adopted, stop, ErrFork, ErrForeign},
		"a late replacement":                 {adopted, renewal, ErrFork, ErrForeign},
		"another delayed revision":           {adopted, otherDelayed, ErrForeign, ErrForeign},
		"a stop after a further revision":    {continued, stop, ErrForeign, ErrForeign},
		"a stop after an immediate revision": {adopt(first, renewal), stop, ErrForeign, ErrForeign},
	} {
		if _, err := c.chain.AdvanceOnHost(c.arrives); !errors.Is(err, c.onHost) {
			t.Errorf("%s, on a host: got %v, want %v", name, err, c.onHost)
		}
		if _, err := c.chain.Advance(c.arrives); !errors.Is(err, c.onBroker) {
			t.Errorf("%s, on a broker: got %v, want %v", name, err, c.onBroker)
		}
	}
}
