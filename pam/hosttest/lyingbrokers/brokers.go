package lyingbrokers

import (
	"errors"
	"slices"
	"time"

	"golang.org/x/crypto/cryptobyte"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest/generate"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/agent/ledger"
)

// brokers holds the state of the simulated brokers. Their requests are stored separately, in simulation.requests.
type brokers struct {
	revisions []statement.Proof // every signed revision, including those that never took effect
	blocks    []block           // blocks and unblocks
	restores  []statement.Proof
	rotated   map[statement.IssuerName]bool

	index    uint64
	isSilent bool // the brokers send no heartbeats
}

type block struct {
	watch.KeyStatement
	of     statement.Person
	isLift bool
}

// take gives the host one frame on its stream. An error ends the stream.
func (s *simulation) take(f watch.Frame) error {
	s.expect.forgetDropped()
	after := s.expect.beforeFrame(f)
	if f.Policy != nil {
		f.Policy = new(s.mayPack(*f.Policy))
	}
	err := s.stream.Take(f)
	after(err)
	if err != nil {
		s.stream = nil
	}
	return err
}

// send delivers a frame to the host as an incremental update. If the host has no open stream, it opens a new one first.
func (s *simulation) send(f watch.Frame) {
	if s.stream == nil {
		s.stream = s.receiver.NewStream(false, auditLog().Source())
		if epoch := s.ledger.Snapshot().Epoch; !epoch.IsZero() && s.take(watch.Frame{Restore: &epoch.Proof}) != nil {
			return
		}
	}
	if f.Blocks == nil {
		s.brokers.index++
		f.Index = new(s.brokers.index)
	}
	_ = s.take(f) // an error only ends this stream, and the next send opens a new one
}

func (s *simulation) beat(at statement.Time) watch.Frame {
	f := watch.Frame{Beat: at}
	// Signed checkpoints of the audit log are slow to verify, so include them only once the brokers have been restored
	// from a backup. Omitting them until then is fine, because a host requires checkpoints only after it has seen the
	// first.
	if len(s.brokers.restores) > 0 {
		f.Checkpoint = s.start.checkpoint
	}
	return f
}

// keepContact sends the host a heartbeat if one is due. The heartbeat's time is copied from the host's clock, even if
// that clock is wrong.
func (s *simulation) keepContact() {
	if s.agent == nil || s.brokers.isSilent {
		return
	}
	last := s.ledger.Snapshot().Contact
	if max(s.boot-last.Boot, s.wall().Sub(last.Wall).Std().Abs()) > 12*time.Second {
		s.send(s.beat(s.wall()))
	}
}

// sendList opens a new stream, and sends the policy, the blocked keys and the full list of active grants. The host must
// end every grant that is not in listed.
func (s *simulation) sendList(listed []*request) (isComplete bool) {
	for range 4 {
		err := s.sendListOnce(listed)
		if !errors.Is(err, ledger.ErrStartOver) {
			return err == nil
		}
	}
	return false
}

func (s *simulation) sendListOnce(listed []*request) error {
	s.stream = s.receiver.NewStream(true, auditLog().Source())

	var frames []watch.Frame
	revisions := s.signer.Chain.Proofs()
	for _, p := range revisions[min(len(revisions), len(s.expect.view.Chain())):] {
		frames = append(frames, watch.Frame{Policy: &p})
	}
	if n := len(s.brokers.restores); n > 0 {
		frames = append(frames, watch.Frame{Restore: &s.brokers.restores[n-1]})
	}
	if len(s.brokers.blocks) > 0 {
		blocks := &watch.BlocksFrame{All: true}
		for _, b := range s.brokers.blocks {
			blocks.Keys = append(blocks.Keys, b.KeyStatement)
		}
		frames = append(frames, watch.Frame{Blocks: blocks})
	}
	for _, r := range listed {
		frames = append(frames, watch.Frame{Dossier: &r.dossier})
	}

	for _, f := range frames {
		if err := s.take(f); err != nil {
			return err
		}
	}

	unlisted := slices.DeleteFunc(slices.Clone(s.all), func(r *request) bool {
		g, isKnown := s.ledger.Lookup(r.stem)
		return !isKnown || g.Tombstone != nil || (g.Refused == nil && s.wall() >= g.Until) || slices.Contains(listed, r)
	})

	s.brokers.index++
	beat := s.beat(s.now())
	beat.Index = new(s.brokers.index)
	err := s.take(beat)
	s.expect.needsList = false
	for _, r := range unlisted {
		s.expect.endForGood(r)
	}
	return err
}

// live returns the grants that honest brokers would list.
func (s *simulation) live() []*request {
	return slices.DeleteFunc(slices.Clone(s.all), func(r *request) bool {
		return r.isRevoked || r.isForged || r.signedUntil > s.now().Add(minute) || r.until <= s.now()
	})
}

// providerKey returns the signing key that an identity provider uses after a key rotation.
func providerKey(issuer statement.IssuerName) generate.ProviderKey {
	return generate.Provider(string(issuer) + " 2")
}

// fetchProviderKeys lets the host reach the identity providers of some requests.
func (s *simulation) fetchProviderKeys(requests ...*request) {
	var issuers []statement.IssuerName
	for _, r := range requests {
		issuers = append(issuers, r.issuers()...)
	}

	for _, name := range slices.Compact(slices.Sorted(slices.Values(issuers))) {
		issuer := s.expect.policy().Issuers[string(name)]
		if issuer.KeysURL == "" {
			continue
		}
		keys := []idtoken.Key{providerKey(name).Public}
		for _, set := range s.signer.Fetched {
			if set.From.URL == issuer.URL+"/keys" && !s.brokers.rotated[name] {
				keys = set.Keys
			}
		}
		s.fetchKeys(name, keys)
		s.expect.noteFetch(string(name), keys)
	}
}

var deliver = &action{"brokers: deliver everything honestly", func(s *simulation, _ step) bool {
	if s.agent == nil {
		return false
	}
	s.trace("brokers deliver everything honestly")
	s.brokers.isSilent = false
	live := s.live()
	if s.sendList(live) {
		s.fetchProviderKeys(live...)
		s.settle()
		s.checkAccess()
	}
	return true
}}

var showEnd = onRequest("brokers: show a revocation", func(s *simulation, r *request) bool {
	if s.agent == nil {
		return false
	}
	s.trace("brokers show that %s has ended", r.name)
	how := generate.Pick(s.rand, broker.EndedByRevoke, broker.EndedByReturn, broker.EndedByWithdraw)
	ended := r.dossier
	ended.Ended = &broker.Ended{How: how, At: s.now()}
	frame := &watch.EndedFrame{Request: ended.Request.Hash(), How: how, At: s.now(), Span: ended.Span()}
	s.send(generate.Pick(s.rand, watch.Frame{Ended: frame}, watch.Frame{Ended: frame}, watch.Frame{Dossier: &ended}))
	r.isRevoked = true
	return true
})

var showBlock = &action{"brokers: show the newest block or unblock", func(s *simulation, _ step) bool {
	return len(s.brokers.blocks) > 0 && s.sendBlock(s.brokers.blocks[len(s.brokers.blocks)-1])
}}

func (s *simulation) sendBlock(b block) bool {
	if s.agent == nil {
		return false
	}
	s.trace("brokers show %s of a key of %s", map[bool]string{false: "a block", true: "an unblock"}[b.isLift], b.of)
	s.send(watch.Frame{Blocks: &watch.BlocksFrame{Keys: []watch.KeyStatement{b.KeyStatement}}})
	return true
}

var showRevision = &action{"brokers: say that the last signed revision is in force", func(s *simulation, _ step) bool {
	return s.sendRevision(len(s.brokers.revisions)-1, false)
}}

var announceRevision = &action{"brokers: announce the last signed revision", func(s *simulation, _ step) bool {
	return s.sendRevision(len(s.brokers.revisions)-1, true)
}}

func (s *simulation) sendRevision(i int, isWaiting bool) bool {
	if s.agent == nil || i < 0 {
		return false
	}
	if p := &s.brokers.revisions[i]; isWaiting {
		s.trace("brokers announce p%d", i+1)
		s.send(watch.Frame{Announced: p})
	} else {
		s.trace("brokers say that p%d is in force", i+1)
		s.send(watch.Frame{Policy: p})
	}
	return true
}

var fetchKeys = onRequest("brokers: let the host fetch provider keys", func(s *simulation, r *request) bool {
	if s.agent == nil {
		return false
	}
	s.trace("the host fetches the provider keys for %s", r.name)
	s.fetchProviderKeys(r)
	return true
})

var resumeHeartbeats = &action{"brokers: resume heartbeats", func(s *simulation, _ step) bool {
	s.trace("brokers send heartbeats that agree with the host's clock")
	s.brokers.isSilent = false
	return true
}}

// mayPack returns policy revision p either unchanged or, for about half of all revisions, encoded as a delta from the
// previous revision. This includes forged, old and forked revisions, because the host must treat both encodings alike.
func (s *simulation) mayPack(p statement.Proof) statement.Proof {
	doc, err := policy.Parse(p.Payload)
	if err != nil || doc.Revision < 2 || p.Hash()[0]%2 == 0 {
		return p
	}
	if next, err := s.ledger.Chain().Until(doc.Revision - 1).Adopt(p); err == nil {
		return next.Packed(doc.Revision - 1)[0]
	}

	// Chain.Packed works only for a revision that the host's chain accepts. For any other, build a trivial delta by
	// hand, which contains the whole payload and copies nothing from the previous revision.
	var delta cryptobyte.Builder
	delta.AddUint8(0)
	delta.AddUint32(uint32(doc.Revision))
	delta.AddUint24LengthPrefixed(func(b *cryptobyte.Builder) { b.AddBytes(p.Payload) })
	delta.AddBytes(make([]byte, 6))
	p.Payload = delta.BytesOrPanic()
	return p
}
