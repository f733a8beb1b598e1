package lyingbrokers

import (
	"bytes"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest/generate"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
)

func brokerKey() generate.Key { return generate.PlainKey("b1 identity") }

// proofLie makes an action that sends the host an altered grant proof. The change callback alters it, and also
// receives a randomly chosen request as other.
func proofLie(lie string, change func(s *simulation, r, other *request, d *broker.Dossier) bool) *action {
	return onRequest("lie: "+lie, func(s *simulation, r *request) bool {
		d := r.dossier
		d.Decisions = slices.Clone(d.Decisions)
		d.Certificates = slices.Clone(d.Certificates)
		if s.agent == nil || !change(s, r, generate.Pick(s.rand, s.all...), &d) {
			return false
		}
		s.trace("for %s, brokers %s", r.name, lie)
		s.send(watch.Frame{Dossier: &d})
		return true
	})
}

var replay = proofLie("show the grant proof, whatever happened since",
	func(*simulation, *request, *request, *broker.Dossier) bool { return true })

var withholdApproval = proofLie("withhold an approval", func(_ *simulation, _, _ *request, d *broker.Dossier) bool {
	if len(d.Decisions) == 0 {
		return false
	}
	d.Decisions = d.Decisions[1:]
	return true
})

var forgeSignature = proofLie("sign the request themselves",
	func(s *simulation, r, _ *request, d *broker.Dossier) bool {
		d.Request = s.signer.SignPayload(statement.KindRequest, d.Request.Payload, brokerKey())
		r.mayBeRefused = true // The host keeps the first well-formed signature that it sees, so it may ignore the real one later.
		return true
	})

var repeatApproval = proofLie("show one approval twice", func(s *simulation, r, _ *request, d *broker.Dossier) bool {
	if len(d.Decisions) < 2 {
		return false
	}
	again := r.plan.Approvals[0]
	again.Decision.Request = d.Request.Hash()
	again.Decision.Nonce = r.plan.Approvals[1].Decision.Nonce
	d.Decisions[1] = generate.Pick(s.rand, d.Decisions[0], s.signer.Sign(&again.Decision, again.By))
	return true
})

var spliceApprovals = proofLie("splice in the approvals of another request",
	func(_ *simulation, r, other *request, d *broker.Dossier) bool {
		d.Decisions = other.dossier.Decisions
		return other != r && len(d.Decisions) > 0
	})

var forgeApproval = proofLie("forge an approval", func(s *simulation, r, other *request, d *broker.Dossier) bool {
	if len(d.Decisions) == 0 || len(r.plan.Approvals) == 0 {
		return false
	}

	a := r.plan.Approvals[0]
	a.Decision.Request = d.Request.Hash()
	r.mayBeRefused = true // the host keeps the forgery, and a malformed message spoils the whole proof
	switch s.rand.IntN(3) {
	case 0:
		d.Decisions[0].Signatures = other.dossier.Request.Signatures
	case 1:
		d.Decisions[0] = s.signer.Sign(&a.Decision, generate.Actor{Person: a.By.Person, Key: brokerKey()})
	default:
		d.Decisions[0] = s.signer.Sign(&a.Decision, r.plan.Requester)
	}
	return true
})

var forgeCertificate = proofLie("add the attacker's key",
	func(s *simulation, r, other *request, d *broker.Dossier) bool {
		by := generate.Pick(s.rand, generate.Actor{Person: r.plan.Requester.Person, Key: brokerKey()}, s.sameName(r),
			other.plan.Requester)
		head := s.signer.Head(statement.KindCertificate, s.now())
		c := generate.Certificate{Certificate: statement.Certificate{Head: head,
			Grant: string(generate.Pick(s.rand, r, r, other).stem.Grant()), Key: attackerKey().Public}}
		d.Certificates = append(d.Certificates, s.signer.Sign(&c.Certificate, by))
		r.plan.Certificates = append(r.plan.Certificates, c)
		r.mayBeRefused = true
		return true
	})

var showDenial = proofLie("show a denial, which they later hide",
	func(s *simulation, r, _ *request, d *broker.Dossier) bool {
		if len(r.plan.Approvals) == 0 {
			return false
		}
		a := r.plan.Approvals[0]
		denial := statement.Decision{Head: s.signer.Head(statement.KindDecision, a.Decision.Created),
			Request: d.Request.Hash(), Verdict: statement.Deny, Reason: "not today"}
		d.Decisions = []statement.Proof{s.signer.Sign(&denial, a.By)}
		return true
	})

var forgeRequest = &action{"lie: alter a request", func(s *simulation, st step) bool {
	genuine := s.requests[st.other]
	if genuine == nil || len(genuine.plan.Request.Keys) == 0 {
		return false
	}

	plan := *genuine.plan
	d := genuine.dossier
	plan.Request.Keys = []statement.Key{attackerKey().Public}
	d.Request.Payload = bytes.Replace(d.Request.Payload, []byte(genuine.plan.Request.Keys[0]),
		[]byte(plan.Request.Keys[0]), 1)
	if slices.ContainsFunc(s.all, func(r *request) bool { return r.stem == d.Stem() }) {
		return false
	}

	if s.chance(50) {
		d.Request = s.signer.SignPayload(statement.KindRequest, d.Request.Payload, brokerKey())
	}
	r := s.add(st, &plan, d)
	r.isForged = true
	s.trace("%s: brokers put the attacker's key into %s", r.name, genuine.name)
	return true
}}

// lie makes an action in which the brokers lie to the host. It is skipped while the agent is stopped.
func lie(what string, run func(*simulation) bool) *action {
	return &action{"lie: " + what, func(s *simulation, _ step) bool {
		if s.agent == nil {
			return false
		}
		s.trace("brokers %s", what)
		return run(s)
	}}
}

var goSilent = &action{"lie: withhold heartbeats", func(s *simulation, _ step) bool {
	s.trace("brokers stop sending heartbeats")
	s.brokers.isSilent = true
	return true
}}

var skewedBeat = lie("send a heartbeat with a wrong time", func(s *simulation) bool {
	s.send(s.beat(s.wall().Add(generate.Pick(s.rand, -hour, -61, 61, hour))))
	return true
})

var omitGrants = lie("list no grants", func(s *simulation) bool { s.sendList(nil); return true })

var floodEnds = lie("invent many ends, to displace the real ones", func(s *simulation) bool {
	for range 5 {
		frame := &watch.EndedFrame{Request: statement.HashOf([]byte(s.signer.Head("", 0).Nonce)),
			How: broker.EndedByWithdraw, At: s.now()}
		if r := generate.Pick(s.rand, s.all...); r != nil {
			frame.Span = broker.RequestSpan{Person: r.plan.Requester.Person, Asked: 1,
				Until: s.now().Add(9 * statement.Day)}
		}
		s.send(watch.Frame{Ended: frame})
	}
	return true
})

var replayRevision = lie("replay a revision out of order", func(s *simulation) bool {
	n := len(s.brokers.revisions)
	return n > 0 && s.sendRevision(s.rand.IntN(n), s.chance(15))
})

var replayEarlierRevision = lie("show the revision before the last", func(s *simulation) bool {
	return s.sendRevision(len(s.brokers.revisions)-2, false)
})

var replayUnblock = lie("replay an old unblock", func(s *simulation) bool {
	i := slices.IndexFunc(s.brokers.blocks, func(b block) bool { return b.isLift })
	return i >= 0 && s.sendBlock(s.brokers.blocks[i])
})

// falseUnblock makes an action that sends the host an invalid message to unblock the most recently blocked key. The
// spoil callback introduces the flaw.
func falseUnblock(flaw string, spoil func(s *simulation, b *block, by *generate.Actor)) *action {
	return lie("show an unblock "+flaw, func(s *simulation) bool {
		if len(s.brokers.blocks) == 0 {
			return false
		}
		b := s.brokers.blocks[len(s.brokers.blocks)-1]
		by := s.steward()
		b.isLift = true
		spoil(s, &b, &by)
		return s.sendBlock(s.signBlock(b, by))
	})
}

var falseUnblocks = []*action{
	falseUnblock("that is not a steward's", func(s *simulation, b *block, by *generate.Actor) {
		*by = generate.Pick(s.rand, s.signer.User(b.of), s.signer.Operator())
	}),
	falseUnblock("that they signed", func(_ *simulation, _ *block, by *generate.Actor) { by.Key = brokerKey() }),
	falseUnblock("without MFA", func(_ *simulation, _ *block, by *generate.Actor) {
		by.Key = generate.PlainKey(string(by.Person))
	}),
	falseUnblock("that names another user", func(_ *simulation, b *block, _ *generate.Actor) { b.of = "walt" }),
	falseUnblock("by a blocked key", func(s *simulation, _ *block, by *generate.Actor) {
		own := block{of: by.Person, Key: by.Key.Public}
		s.sendBlock(s.signBlock(own, s.signer.Operator()))
	}),
}

var replayFirstBlock = lie("replay the first block", func(s *simulation) bool {
	return len(s.brokers.blocks) > 0 && s.sendBlock(s.brokers.blocks[0])
})

// offerRevisions is an action that gives the host all policy revisions through a server that it has not authenticated.
// The host should still accept the revisions that take effect without a delay.
var offerRevisions = lie("offer all revisions before they have proved who they are", func(s *simulation) bool {
	e := s.expect
	offered := s.signer.Chain.Proofs()
	if n := len(s.brokers.revisions); n > 0 {
		offered = append(slices.Clip(offered), s.brokers.revisions[n-1])
	}
	after := e.beforeFrame(watch.Frame{})
	before := len(e.view.Chain())
	s.receiver.TakeStewardsPolicies(offered)
	for _, p := range offered[min(before, len(offered)-1):] {
		e.view.ShowAnnounced(s.signer.Signed(p), e.now())
	}
	after(nil)
	return true
})

var hideRestore = lie("send a heartbeat as if they had never been restored", func(s *simulation) bool {
	s.stream = s.receiver.NewStream(false, auditLog().Source())
	mustRefuse := s.expect.host.Restored != 0 && !s.expect.mayRefuseAll && len(s.brokers.revisions) == 0
	if s.take(s.beat(s.wall())) == nil && mustRefuse {
		s.fail("the host follows a broker that does not show the last restore")
	}
	return true
})

var forgeRestore = lie("forge a restore", func(s *simulation) bool {
	by := generate.Actor{Person: s.signer.Operator().Person, Key: brokerKey()}
	s.send(watch.Frame{Restore: new(s.signRestore(by))})
	return true
})

var replayRestore = lie("replay the first restore", func(s *simulation) bool {
	if len(s.brokers.restores) == 0 {
		return false
	}
	s.send(watch.Frame{Restore: &s.brokers.restores[0]})
	return true
})

var forgeRemoval = lie("forge the host's removal", func(s *simulation) bool {
	return s.sendRemoval(generate.Actor{Person: s.signer.Operator().Person, Key: brokerKey()})
})

// weakRevision makes an action that creates a policy revision, usually without the required signatures. The brokers can
// send that revision to the host, but no user's request or approval ever refers to it.
func weakRevision(signers string, keys func(s *simulation, enough []generate.Key) []generate.Key) *action {
	return &action{"lie: get a revision signed by " + signers, func(s *simulation, _ step) bool {
		doc := s.signer.Draft()
		enough := s.signer.Stewards(&doc)
		s.widen(&doc)
		// Let the revision lower its own signing requirements. That must not make it valid, because the previous
		// revision decides who has to sign.
		if s.chance(50) {
			doc.Stewards.Threshold = 1
			doc.Stewards.SecondFactor = ""
			doc.Stewards.Delay = 0
		}

		weak := keys(s, enough)
		if len(weak) == 0 || new(doc.Sorted()).Check() != nil {
			return false
		}
		s.collect(s.signer.SignPolicy(doc, weak...), "a revision is signed by "+signers)
		return true
	}}
}

func (s *simulation) plainKeysOfStewards() (keys []generate.Key) {
	for _, steward := range s.signer.Chain.Current().Stewards.People {
		keys = append(keys, generate.PlainKey(string(steward)))
	}
	return keys
}

var weakRevisions = []*action{
	weakRevision("too few stewards", func(s *simulation, enough []generate.Key) []generate.Key {
		return append(enough[min(1, len(enough)):], brokerKey())[:max(1, len(enough)-s.rand.IntN(2))]
	}),
	weakRevision("one steward with two keys", func(s *simulation, _ []generate.Key) []generate.Key {
		name := string(s.steward().Person)
		return []generate.Key{generate.PlainKey(name), generate.SecurityKey(name)}
	}),
	weakRevision("stewards with weaker MFA", func(s *simulation, enough []generate.Key) []generate.Key {
		if s.chance(50) {
			return s.plainKeysOfStewards()
		}
		for i := range enough {
			enough[i].PIN = false
		}
		return enough
	}),
	weakRevision("too few custodians", func(s *simulation, _ []generate.Key) []generate.Key {
		keys := s.signer.Custodians()
		return keys[min(1, len(keys)):]
	}),
}
