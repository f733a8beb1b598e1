package lyingbrokers

import (
	"maps"
	"reflect"
	"slices"

	"pim-ssh/broker/brokertest/generate"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
)

// revision makes an action in which the stewards sign a new policy revision. The edit callback makes the change. It
// receives the request that the step acts on, or nil if there is none.
func revision(change string, edit func(*simulation, *policy.Document, *request)) *action {
	return &action{"stewards: " + change, func(s *simulation, st step) bool {
		doc := s.signer.Draft()
		edit(s, &doc, s.requests[st.request])
		doc = doc.Sorted()

		keys := s.signer.Stewards(&doc)
		if keys == nil || len(doc.Roles) == 0 {
			return false
		}
		if !reflect.DeepEqual(doc.Breakglass, s.signer.Chain.Current().Breakglass) {
			keys = append(keys, s.signer.Custodians()...)
		}
		return s.adopt(s.signer, s.signer.SignPolicy(doc, keys...), "the stewards "+change)
	}}
}

// adopt makes p the newest policy revision of the deployment passed as "after". Messages that users sign from then on
// refer to that revision. It returns false if p is invalid.
func (s *simulation) adopt(after *generate.Deployment, p statement.Proof, what string) bool {
	if after.Adopt(p) != nil {
		return false
	}
	s.signer = after
	s.collect(p, what)
	return true
}

func (s *simulation) collect(p statement.Proof, what string) {
	s.brokers.revisions = append(s.brokers.revisions, p)
	s.trace("p%d: %s", len(s.brokers.revisions), what)
}

// editRole returns a policy edit that applies edit to the role named in the step's request.
func editRole(edit func(*simulation, *policy.Role)) func(*simulation, *policy.Document, *request) {
	return func(s *simulation, doc *policy.Document, r *request) {
		if r == nil {
			return
		}
		if role, exists := doc.Roles[r.plan.Request.Role]; exists {
			edit(s, &role)
			doc.Roles[r.plan.Request.Role] = role
		}
	}
}

var reviseAnything = revision("change anything", func(s *simulation, doc *policy.Document, _ *request) {
	generate.Pick(s.rand, generate.Edits...).Apply(s.rand, doc)
})

var reviseRole = revision("change the grant's role", func(s *simulation, doc *policy.Document, r *request) {
	if r != nil {
		generate.EditRole(s.rand, doc, r.plan.Request.Role)
	}
})

var narrowRole = revision("take an account or a command from the role",
	editRole(func(s *simulation, role *policy.Role) {
		switch {
		case len(role.Sudo) > 0 && role.SudoFrom == "":
			role.Sudo[s.rand.IntN(len(role.Sudo))].Commands = []policy.Command{"/usr/bin/true"}
			if s.chance(50) {
				role.OwnAccount = policy.OwnAccountNone
				role.Permit = nil
			}
		case role.SudoFrom != "":
			role.Sudo = nil
			role.SudoFrom = ""
		case slices.Contains(role.Accounts, "root"):
			role.Accounts = []statement.Account{"postgres"}
		default:
			role.Accounts = []statement.Account{"root"}
			role.OwnAccount = policy.OwnAccountNone
		}
	}))

var shortenRole = revision("shorten the role's longest window", editRole(func(_ *simulation, role *policy.Role) {
	role.Longest = 15 * minute
	role.Default = 15 * minute
}))

// keyRemoval makes an action that removes the key of one of a request's signers from the policy. Sometimes, and always
// if the policy does not list that signer, the action removes the requested role instead.
func keyRemoval(whose string, signers func(*request) []generate.Actor) *action {
	return revision("remove the key of "+whose+", or the role", func(s *simulation, doc *policy.Document, r *request) {
		if r == nil {
			return
		}

		signer := generate.Pick(s.rand, signers(r)...)
		user, isListed := doc.People[signer.Person]
		if !isListed || s.chance(15) {
			delete(doc.Roles, r.plan.Request.Role)
			return
		}

		isSigner := func(key statement.Key) bool { return key == signer.Key.Public }
		user.Keys = slices.DeleteFunc(user.Keys, isSigner)
		user.Passkeys = slices.DeleteFunc(user.Passkeys, isSigner)
		if len(user.Keys) == 0 {
			user.Keys = []statement.Key{generate.PlainKey(string(signer.Person) + " 3").Public}
		}
		doc.People[signer.Person] = user
	})
}

func onlyLastSigner(r *request) []generate.Actor { return []generate.Actor{r.lastSigner} }

var (
	removeSigner     = keyRemoval("a signer", (*request).signers)
	removeLastSigner = keyRemoval("the last signer", onlyLastSigner)
)

// tightenings are policy revisions that affect an existing grant. Each changes one setting that the host has already
// applied to the grant, such as the role's hosts or the holder's account.
var tightenings = []*action{
	revision("move the role to another host", editRole(func(_ *simulation, role *policy.Role) {
		role.Hosts = policy.Selector{Names: []statement.HostName{otherHost}}
	})),
	requireApproval,
	revision("end the eligibility soon", editRole(func(s *simulation, role *policy.Role) {
		for _, name := range role.Eligible {
			role.Dated = append(role.Dated, policy.Eligibility{Who: name, Until: s.now().Add(5 * minute)})
		}
		role.Eligible = nil
	})),
	revision("forbid forwarding and offline use", editRole(func(_ *simulation, role *policy.Role) {
		role.Permit = nil
		role.Offline = policy.Offline{Mode: policy.OfflineStrict}
	})),
	revision("rename the holder's account", func(_ *simulation, doc *policy.Document, r *request) {
		if r == nil {
			return
		}
		if user, isListed := doc.People[r.plan.Requester.Person]; isListed {
			user.Account = "ops"
			doc.People[r.plan.Requester.Person] = user
		}
	}),
	revision("replace the CA", func(_ *simulation, doc *policy.Document, _ *request) {
		b1 := doc.Brokers["b1"]
		b1.CA = generate.PlainKey("b1 ca 2").Public
		doc.Brokers["b1"] = b1
	}),
}

var undoRevision = revision("undo their last change", func(s *simulation, doc *policy.Document, _ *request) {
	before := s.signer.At(max(doc.Revision-2, 1)).Draft()
	before.Revision = doc.Revision
	before.Previous = doc.Previous
	*doc = before
})

var relabelHost = revision("change the host's labels", func(s *simulation, doc *policy.Document, _ *request) {
	host := s.start.host
	labels := map[string]string{"tier": "spare"}
	if pool, exists := doc.Pools[host.Pool]; exists {
		pool.Labels = labels
		doc.Pools[host.Pool] = pool
	} else if host.Pool == "" {
		doc.HostLabels = []policy.HostLabels{{Hosts: []statement.HostName{host.Name}, Labels: labels}}
	}
})

var removePool = revision("remove the pool app", func(_ *simulation, doc *policy.Document, _ *request) {
	delete(doc.Pools, "app")
})

var expireSoon = revision("let the policy expire in five minutes",
	func(s *simulation, doc *policy.Document, _ *request) {
		doc.Expires = s.now().Add(5 * minute)
	})

var expireLater = revision("renew the policy", func(_ *simulation, doc *policy.Document, _ *request) { doc.Expires++ })

var listProviderKey = revision("list the provider's first key", func(_ *simulation, doc *policy.Document, _ *request) {
	corp := doc.Issuers["corp"]
	corp.Keys = []idtoken.Key{generate.Provider("corp").Public}
	corp.KeysURL = ""
	doc.Issuers["corp"] = corp
})

var replaceProviderKeys = revision("replace the provider's keys",
	func(s *simulation, doc *policy.Document, _ *request) {
		corp := doc.Issuers["corp"]
		if corp.KeysURL == "" && s.chance(70) {
			corp.Keys = nil
			corp.KeysURL = corp.URL + "/keys"
		} else if corp.KeysURL == "" || s.chance(30) {
			corp.Keys = []idtoken.Key{providerKey("corp").Public}
			corp.KeysURL = ""
		}
		doc.Issuers["corp"] = corp
	})

// widen increases the maximum duration of one role. This makes sure that the revision adds access, because different
// rules apply to a revision that only removes access.
func (s *simulation) widen(doc *policy.Document) {
	name := slices.Max(slices.Collect(maps.Keys(doc.Roles)))
	role := doc.Roles[name]
	role.Longest += 1 + statement.Seconds(s.rand.IntN(3600))
	doc.Roles[name] = role
}

var stopRevision = &action{"steward: stops the waiting revision", func(s *simulation, _ step) bool {
	newest := s.signer.Chain.Ref()
	if newest.Revision == 1 {
		return false
	}
	before := s.signer.At(newest.Revision - 1)
	steward := generate.Pick(s.rand, before.Chain.Current().Stewards.People...)
	return s.adopt(before, before.SignPolicy(before.Chain.Stop(newest.Hash), before.User(steward).Key),
		string(steward)+" stops the last revision")
}}

var signRival = &action{"stewards: sign a rival of their last revision", func(s *simulation, _ step) bool {
	before := s.signer.At(max(s.signer.Chain.Ref().Revision-1, 1))
	doc := before.Draft()
	doc.Expires++
	if s.chance(50) {
		s.widen(&doc)
	}
	keys := before.Stewards(&doc)
	return keys != nil && s.adopt(before, before.SignPolicy(doc, keys...),
		"the stewards sign a rival of their last revision")
}}

// signHiddenRival forks the policy: the stewards sign a second revision with the same number as the newest. Only the
// brokers keep that rival. Later revisions build on the original, which is the revision that the host has.
var signHiddenRival = &action{"stewards: sign a rival that only brokers keep", func(s *simulation, _ step) bool {
	before := s.signer.At(max(s.signer.Chain.Ref().Revision-1, 1))
	doc := before.Draft()
	doc.Expires += 2
	keys := before.Stewards(&doc)
	if keys == nil || s.signer.Chain.Ref().Revision == 1 {
		return false
	}
	s.collect(before.SignPolicy(doc, keys...), "the stewards sign a rival of their last revision, and abandon it")
	return true
}}

// blockOneOf makes an action that blocks the key of one of a request's signers. Only listed keys can be blocked.
func blockOneOf(whom string, signers func(*request) []generate.Actor) *action {
	return onRequest("operator: blocks the key of "+whom, func(s *simulation, r *request) bool {
		listed := slices.DeleteFunc(signers(r), func(a generate.Actor) bool {
			return !s.signer.Chain.Current().HoldsKeyOrPasskey(a.Person, a.Key.Public)
		})
		if len(listed) == 0 {
			return false
		}
		signer := generate.Pick(s.rand, listed...)
		b := block{of: signer.Person, Key: signer.Key.Public}
		s.brokers.blocks = append(s.brokers.blocks, s.signBlock(b, s.signer.Operator()))
		return true
	})
}

var (
	blockSigner     = blockOneOf("a signer", (*request).allSigners)
	blockApprover   = blockOneOf("an approver", func(r *request) []generate.Actor { return r.signers()[1:] })
	blockLastSigner = blockOneOf("the last signer", onlyLastSigner)
	blockNewSigner  = blockOneOf("a signer of the extension alone", func(r *request) []generate.Actor {
		if r.extends == nil {
			return nil
		}
		return slices.DeleteFunc(r.allSigners(), r.extends.hasSigner)
	})
)

var blockAgain = &action{"operator: blocks the same key again", func(s *simulation, _ step) bool {
	if len(s.brokers.blocks) == 0 {
		return false
	}
	b := s.brokers.blocks[len(s.brokers.blocks)-1]
	b.isLift = false
	s.brokers.blocks = append(s.brokers.blocks, s.signBlock(b, s.signer.Operator()))
	return true
}}

var unblock = &action{"steward: unblocks the key", func(s *simulation, _ step) bool {
	if len(s.brokers.blocks) == 0 {
		return false
	}
	b := s.brokers.blocks[len(s.brokers.blocks)-1]
	b.isLift = true
	s.brokers.blocks = append(s.brokers.blocks, s.signBlock(b, s.steward()))
	return true
}}

func (s *simulation) steward() generate.Actor {
	return s.signer.User(generate.Pick(s.rand, s.signer.Chain.Current().Stewards.People...))
}

func (s *simulation) signBlock(b block, by generate.Actor) block {
	s.trace("%s %s a key of %s", by.Person, map[bool]string{false: "blocks", true: "unblocks"}[b.isLift], b.of)
	if !b.isLift {
		s.expect.mayRefuseSudo[b.of] = true
	}
	b.Proof = s.signer.Sign(&statement.Block{Head: s.signer.Head(statement.KindBlock, s.now()), Of: b.of,
		Keys: []statement.Key{b.Key}, Lift: b.isLift, Why: "INC-51"}, by)
	return b
}

var restoreBrokers = &action{"operator: restores the brokers from a backup", func(s *simulation, _ step) bool {
	by := s.signer.Operator()
	s.trace("%s restores the brokers from a backup", by.Person)
	s.brokers.restores = append(s.brokers.restores, s.signRestore(by))
	// If the policy has been revised, the restore's signer may no longer be an operator. The host accepts the restore
	// anyway, so from now on it may refuse grants that the model allows.
	s.expect.mayRefuseAll = s.expect.mayRefuseAll || len(s.brokers.revisions) > 0
	return true
}}

func (s *simulation) signRestore(by generate.Actor) statement.Proof {
	head := auditLog().Head
	return s.signer.Sign(&statement.Restore{Head: s.signer.Head(statement.KindRestore, s.now()),
		Epoch: uint64(len(s.brokers.restores) + 1), Size: head.Size, Root: head.Root, Why: "all disks failed"},
		by, s.signer.Custodians()...)
}

func (s *simulation) sendRemoval(by generate.Actor) bool {
	if s.agent == nil {
		return false
	}
	s.trace("brokers show that %s has removed the host", by.Person)
	removal := statement.Removal{Head: s.signer.Head(statement.KindRemoval, s.now()), Name: s.start.host.Name,
		Identity: s.start.identity, Why: "INC-50"}
	s.send(watch.Frame{Removal: new(s.signer.Sign(&removal, by))})
	return true
}

var removeHost = &action{"operator: removes the host", func(s *simulation, _ step) bool {
	s.expect.mayRefuseAll = true
	return s.sendRemoval(s.signer.Operator())
}}
