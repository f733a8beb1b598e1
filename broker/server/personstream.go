package server

import (
	"context"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// personReader is the streamReader for a user. Users get the events that concern them, and auditors get all events for
// as long as they remain auditors.
type personReader struct {
	read signedRead
	// opened is when the API call that opened the stream was verified. That call's signature only needs to have been
	// recent then, so it does not expire while the stream runs. The user's key or session, however, must stay valid for
	// as long as the stream is open.
	opened  statement.Time
	now     func() statement.Time
	log     func(index uint64) ([][]byte, uint64, <-chan struct{}, error) // reads the audit log; set to Server.eventsOrKept
	signer  fsm.Signer
	doc     *policy.Document // the policy as of the latest call of checkAccess
	auditor bool

	requests map[broker.Stem]bool // the user's own requests that this stream has seen
	started  bool
	start    uint64 // index of the stream's first event; readLog reads those before it
	logRead  bool
}

func (p *personReader) name() string {
	return "person " + string(p.signer.Holder()) + " " + string(p.signer.JobKey())
}

func (p *personReader) checkAccess(state *fsm.State) error {
	signer, err := p.read.reader(state, p.opened, p.now())
	if err != nil {
		return err
	}
	p.signer = signer
	p.doc = state.Chain().Current()
	p.auditor = state.ChainFor(signer, p.now()).Current().Auditor(signer.Person)
	return nil
}

// canResume always returns true. Unlike a host, a user cannot be sent a snapshot of the state, so their stream always
// replays the events that they missed.
func (p *personReader) canResume(uint64) bool { return true }

// resumingFrames returns nil. Hosts need a special frame about a restore from backup, but on a user's stream a restore
// is an ordinary event.
func (p *personReader) resumingFrames(*fsm.State) []watch.Frame { return nil }

func (p *personReader) frames(state *fsm.State, events []event.Event) ([]watch.Frame, error) {
	var frames []watch.Frame
	if !p.started && len(events) > 0 {
		p.started = true
		p.start = events[0].Head().Index
	}

	for _, e := range events {
		own, err := p.concerns(state, e)
		if err != nil {
			return nil, err
		}
		if !own {
			continue
		}
		leaf, err := event.Encode(event.WithTexts(e))
		if err != nil {
			return nil, err
		}
		frames = append(frames, watch.Frame{Index: new(e.Head().Index), Event: leaf})
	}
	return frames, nil
}

// concerns reports whether the user may see an event: they caused it, it is about their request, or they are an
// auditor.
func (p *personReader) concerns(state *fsm.State, e event.Event) (bool, error) {
	if p.auditor {
		return true, nil
	}
	actor, stem := streamedTo(e)
	own := p.isActor(actor, e)
	if _, isRequest := e.(*event.RequestFiled); isRequest && own {
		p.addRequest(stem)
	}
	if own || stem == "" {
		return own, nil
	}
	return p.isRequester(state, stem)
}

// isActor reports whether actor, the user named in an event, is this stream's user. For a user who is listed in the
// policy, comparing names is enough. For an SSO user, the event's message must also have been signed by the same SSO
// identity.
func (p *personReader) isActor(actor statement.Person, e event.Event) bool {
	if actor != p.signer.Person || p.signer.Listed() {
		return actor == p.signer.Person
	}
	proof, _ := event.ProofOf(e)
	signer, known := fsm.SignerOf(p.doc, proof)
	return known && p.signer.Owns(signer)
}

// isRequester reports whether this stream's user made the given request. The state forgets a request an hour after it
// ends. For an older request it may return errReadLog, which tells the caller to run readLog and try again.
func (p *personReader) isRequester(state *fsm.State, stem broker.Stem) (bool, error) {
	if p.requests[stem] {
		return true, nil
	}
	if r, held := state.Request(stem.Request()); held {
		return p.signer.Owns(r.Requester()), nil
	}
	if !p.logRead && p.start > 0 {
		return false, errReadLog
	}
	return false, nil
}

func (p *personReader) addRequest(stem broker.Stem) {
	if p.requests == nil {
		p.requests = map[broker.Stem]bool{}
	}
	p.requests[stem] = true
}

// readLog finds the requests that the user made before this stream's first event, by scanning the audit log. It runs at
// most once per stream.
func (p *personReader) readLog(ctx context.Context) error {
	p.logRead = true
	for index := uint64(0); index < p.start && ctx.Err() == nil; {
		leaves, end, _, err := p.log(index)
		if err != nil || end == index {
			return err
		}
		for _, leaf := range leaves {
			if err := p.readLeaf(leaf); err != nil {
				return err
			}
		}
		index = end
	}
	return ctx.Err()
}

func (p *personReader) readLeaf(leaf []byte) error {
	if !event.MayBeKind(leaf, "RequestFiled") {
		return nil
	}
	e, err := event.Decode(leaf)
	if filed, isRequest := e.(*event.RequestFiled); err == nil && isRequest && p.isActor(filed.Person, e) {
		p.addRequest(filed.Request.Stem())
	}
	return err
}

// streamedTo says which users, apart from auditors, should get an event on their streams. They are the returned user,
// and whoever made the returned request. Either result may be empty.
func streamedTo(e event.Event) (statement.Person, broker.Stem) {
	subject := summary.SubjectOf(e)
	switch e.(type) {
	case *event.FactorReset, *event.KeysBlocked, *event.KeysUnblocked, *event.SubjectBlocked, *event.SubjectUnblocked:
		return subject.Person, "" // the affected user, if any, gets the event; the operator who acted does not
	case *event.EntryReviewed, *event.RenewalAsked, *event.FactorEnrolled, *event.StatementRefused, *event.EpochBegun,
		*event.HostRemoved:
		return subject.By, ""
	}
	if subject.Stem == "" {
		return "", ""
	}
	return subject.By, subject.Stem
}
