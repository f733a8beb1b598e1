package server

import (
	"context"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/event"
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
)

// personReader is the streamReader for a user. Users get the events that concern them, and auditors get all events for
// as long as they remain auditors.
type personReader struct {
	read signedRead
	// opened is when the signed read was verified. The stream may outlive that signature, but not the user's key or
	// session.
	opened  statement.Time
	now     func() statement.Time
	log     func(index uint64) ([][]byte, uint64, <-chan struct{}, error) // reads the audit log; set to Server.eventsOrKept
	signer  fsm.Signer
	doc     *policy.Document // the policy at the last checkAccess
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

// openingFrames returns nil, because a user's stream starts with the first event.
func (p *personReader) openingFrames(*fsm.State, uint64) []api.Frame { return nil }

// canResume is always true, because a user's stream only replays events.
func (p *personReader) canResume(uint64) bool { return true }

// resumingFrames returns nil, because users see restores as ordinary events.
func (p *personReader) resumingFrames(*fsm.State) []api.Frame { return nil }

func (p *personReader) frames(state *fsm.State, events []event.Event) ([]api.Frame, error) {
	var frames []api.Frame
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
		frames = append(frames, api.Frame{Index: new(e.Head().Index), Event: leaf})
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

// isActor reports whether the reader is the user whom an event names. For an SSO identity a matching name is not
// enough: the event's signed message must also be their own.
func (p *personReader) isActor(actor statement.Person, e event.Event) bool {
	if actor != p.signer.Person || p.signer.Listed() {
		return actor == p.signer.Person
	}
	proof, _ := event.ProofOf(e)
	signer, known := fsm.SignerOf(p.doc, proof)
	return known && p.signer.Owns(signer)
}

// isRequester reports whether the user made a request. The state drops requests an hour after they end, so a stream
// that resumes from further back may get errReadLog.
func (p *personReader) isRequester(state *fsm.State, stem broker.Stem) (bool, error) {
	if p.requests[stem] {
		return true, nil
	}
	if r, held := state.Request(stem.Request()); held {
		return p.signer.Owns(r.Asker()), nil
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

// readLog scans the audit log before the stream's first event for the user's own requests. It runs at most once for
// each stream.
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

// streamedTo returns the user in whose stream an event belongs, and the request that it is about; either may be empty.
func streamedTo(e event.Event) (statement.Person, broker.Stem) {
	subject := summary.SubjectOf(e)
	switch e.(type) {
	case *event.FactorReset, *event.KeysBlocked, *event.KeysUnblocked, *event.SubjectBlocked, *event.SubjectUnblocked:
		return subject.Person, "" // the affected user, if there is one, and never the operator
	case *event.EntryReviewed, *event.RenewalAsked, *event.FactorEnrolled, *event.StatementRefused, *event.EpochBegun,
		*event.HostRemoved:
		return subject.By, ""
	}
	if subject.Stem == "" {
		return "", ""
	}
	return subject.By, subject.Stem
}
