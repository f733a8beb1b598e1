package server

import (
	"context"
	"sync"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// hostReader is the streamReader for an enrolled host, which is identified by its TLS key. The host gets the policy and
// the proofs to verify grants itself, and is told when they end.
type hostReader struct {
	identity statement.Key
	now      func() statement.Time
	host     statement.HostName
	rules    int            // the cluster's rules version at the last checkAccess
	newest   statement.Hash // see api.HeaderPolicy
	blocks   statement.Hash // see api.HeaderBlocks

	checkpoint      string // the last one that was sent
	keepsCheckpoint bool   // the host needs no checkpoint that it has already

	// hardLimitUntil is zero unless the host has reached its daily limit for reports. It is then the time at which the
	// limit resets. Each call of checkAccess updates it.
	hardLimitUntil statement.Time

	// removal is set if the host was removed. The host then gets only this signed message and the policy revisions to
	// verify it.
	removal     *statement.Proof
	removalSent bool
}

func (h *hostReader) name() string { return "host " + string(h.identity) }

func (h *hostReader) checkAccess(state *fsm.State) error {
	enrolled, known := state.HostOf(h.identity)
	if former, was := state.RemovedHost(h.identity); was {
		// Copy the removal. Taking &former.Removal would make the variable escape to the heap, which costs an
		// allocation even for hosts that were not removed.
		h.removal = new(former.Removal)
		if h.removalSent {
			return state.CheckNotRemoved(h.identity)
		}
		return nil
	}
	if !known {
		return broker.Refusef(broker.Denied, api.HintUnknownHost, "no enrolled host has the key %s",
			h.identity.Fingerprint())
	}
	// If the host has been renamed, end the stream so that the host reconnects. This stream selected events by the old
	// name, so it has skipped those for the new name.
	if h.host != "" && h.host != enrolled.Name {
		return broker.Refusef(broker.Unavailable, "try again in a moment", "%s has enrolled again as %s", h.host,
			enrolled.Name)
	}

	h.host = enrolled.Name
	h.rules = state.Rules()
	h.keepsCheckpoint = state.Chain().Current().V >= policy.NewKeysVersion
	h.hardLimitUntil = state.HardLimitUntil(h.host, h.now())
	return nil
}

// lastSeen records when each host last sent its state to this broker. forgetPoolHosts keeps it from growing without
// limit.
type lastSeen struct {
	mu sync.Mutex // guards the map
	at map[statement.HostName]statement.Time
}

func (s *lastSeen) set(host statement.HostName, now statement.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.at == nil {
		s.at = map[statement.HostName]statement.Time{}
	}
	s.at[host] = now
}

func (s *lastSeen) of(host statement.HostName) statement.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.at[host]
}

func (s *lastSeen) since(oldest statement.Time) (hosts int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, at := range s.at {
		if at >= oldest {
			hosts++
		}
	}
	return hosts
}

// openingFrames returns the frames that bring a host up to date when its stream starts: the policy revisions that it
// may lack, and the proofs of its unexpired grants. Grants that were ended early are included, because a host that lost
// its disk must learn again that they have ended.
func (h *hostReader) openingFrames(state *fsm.State) []watch.Frame {
	var frames []watch.Frame
	// RevisionOf returns 0 if the host's revision is not in our history. The host is then sent all revisions, so that
	// it can detect the fork.
	known := state.Chain().RevisionOf(h.newest)
	for _, proof := range state.Chain().Packed(known) {
		frames = append(frames, watch.Frame{Policy: &proof})
	}
	if h.removal != nil {
		h.removalSent = true
		return append(frames, watch.Frame{Removal: h.removal})
	}

	frames = append(frames, h.resumingFrames(state)...)
	if announced, is := state.Announced(); is {
		frames = append(frames, watch.Frame{Announced: &announced.Proof})
	}
	return append(frames, h.listFrames(state, state.RequestsAt(h.host))...)
}

// listFrames returns a frame for each grant that the host could still honour, and for each ended request that it must
// keep refusing.
func (h *hostReader) listFrames(state *fsm.State, requests []fsm.Request) (frames []watch.Frame) {
	for _, r := range requests {
		wasStopped := r.State == broker.StateExpired && r.Dossier.Ended != nil && r.Dossier.Ended.How == broker.EndedByRevoke
		switch {
		case r.Grant != nil && h.needsGrant(state, r):
			frames = append(frames, watch.Frame{Dossier: &r.Dossier})
		case wasStopped || r.State == broker.StateWithdrawn || r.State == broker.StateDenied:
			frames = append(frames, watch.Frame{Ended: endedOf(r)})
		}
	}
	return frames
}

// framesBefore returns the frames to send just before a new policy revision. The revision may change the host's labels,
// for example, so that existing requests for those labels now cover this host. The frames tell the host about those
// requests.
//
// Each frame carries the index of the event just before the revision. If the stream breaks before the revision arrives,
// the host resumes from that index, and so gets all these frames again.
func (h *hostReader) framesBefore(state *fsm.State, ev event.Event) []watch.Frame {
	adopted, isRevision := ev.(*event.PolicyAdopted)
	if !isRevision || h.removal != nil {
		return nil
	}
	frames := h.listFrames(state, state.NewlySelecting(h.host, adopted.Revision))
	for i := range frames {
		frames[i].Index = new(adopted.Index - 1)
	}
	return frames
}

// needsGrant reports whether a host must still be told about a grant when its stream starts.
//
// It relies on the audit log to say whether the grant has expired, because this broker's clock may be wrong. With a
// slow clock, the broker would send grants that have expired. With a fast clock, it would think that a revoked grant
// had expired, and not tell the host of the revocation.
func (h *hostReader) needsGrant(state *fsm.State, r fsm.Request) bool {
	if r.Dossier.Ended == nil {
		return r.ClosedAt == 0
	}
	return min(h.now(), state.Now()) < r.Grant.Until
}

// canResume reports whether the host missed so few events that replaying them is faster than sending openingFrames.
func (h *hostReader) canResume(events uint64) bool { return events <= batch && h.removal == nil }

// resumingFrames returns a frame that tells the host about the brokers' latest restore from backup, if there was one.
// The host needs to know, because events that it has already seen may no longer be in the audit log.
func (h *hostReader) resumingFrames(state *fsm.State) []watch.Frame {
	epoch := state.Epoch()
	if epoch.Number == 0 {
		return nil
	}
	return []watch.Frame{{Restore: &epoch.Proof}}
}

// readLog does nothing, because a host's stream needs only the state and not the audit log.
func (h *hostReader) readLog(context.Context) error { return nil }

func (h *hostReader) frames(state *fsm.State, events []event.Event) ([]watch.Frame, error) {
	var frames []watch.Frame
	for _, event := range events {
		frame, ours := h.frame(state, event)
		if !ours || (h.removal != nil && frame.Policy == nil && frame.Removal == nil) {
			continue
		}
		frame.Index = new(event.Head().Index)
		frames = append(frames, h.framesBefore(state, event)...)
		frames = append(frames, frame)
		if frame.Removal != nil {
			h.removalSent = true
			break
		}
	}
	return frames, nil
}

// audienceOf returns the hosts whose streams must be woken for an event. It must cover every event that
// hostReader.frame, checkAccess or sendBlocks reacts to. It does not look at the state, so it may return more hosts
// than necessary.
func audienceOf(ev event.Event) audience {
	switch e := ev.(type) {
	case *event.PolicyAdopted, *event.PolicyAnnounced, *event.EpochBegun, *event.KeysBlocked, *event.KeysUnblocked:
		return audience{all: true}
	case *event.HostRemoved:
		return audience{hosts: []statement.HostName{e.Host}}
	case *event.HostDropped:
		return audience{hosts: []statement.HostName{e.Host}}
	}
	_, isOfRequest := requestOf(ev)
	return audience{all: isOfRequest}
}

// requestOf returns the request that an event is about, and whether that request's hosts must be told.
func requestOf(ev event.Event) (broker.Stem, bool) {
	switch e := ev.(type) {
	case *event.GrantOpened:
		return e.Grant.Stem, true
	case *event.CertificateIssued:
		return e.Grant.Stem(), e.Proof != nil
	case *event.GrantReturned:
		return e.Grant.Stem(), true
	case *event.GrantRevoked:
		return e.Grant.Stem(), true
	case *event.RequestWithdrawn:
		return e.Request.Stem(), true
	// Hosts must learn of a denial. Otherwise, if someone approved the request later, a host would accept the request
	// and that approval as a valid grant.
	case *event.RequestDenied:
		return e.Request.Stem(), true
	case *event.RequestExpired:
		// Tell hosts only if the event gives a reason. Without a reason, the request simply timed out, which hosts can
		// work out from the expiry time in the request.
		return e.Request.Stem(), !e.Why.IsZero()
	}
	return "", false
}

// frame converts an event to a stream frame for this host. It returns false if the event does not concern the host.
//
// Keep it consistent with audienceOf. A stream skips an event if its host is not in audienceOf(ev), so frame must
// return false in that case too.
func (h *hostReader) frame(state *fsm.State, ev event.Event) (watch.Frame, bool) {
	switch e := ev.(type) {
	case *event.PolicyAdopted:
		if packed := state.Chain().Until(e.Revision).Packed(e.Revision - 1); len(packed) > 0 {
			return watch.Frame{Policy: &packed[0]}, true
		}
		return watch.Frame{Policy: &e.Proof}, true
	case *event.PolicyAnnounced:
		return watch.Frame{Announced: &e.Proof}, true
	case *event.EpochBegun:
		return watch.Frame{Restore: &e.Proof}, true
	case *event.HostRemoved:
		return watch.Frame{Removal: &e.Proof}, h.removal != nil && h.removal.Hash() == e.Proof.Hash()
	}

	stem, isOfRequest := requestOf(ev)
	if !isOfRequest {
		return watch.Frame{}, false
	}
	r, held := state.Request(stem.Request()) // a request that is no longer in the state ended long ago
	if !held || !state.Concerns(r, h.host) {
		return watch.Frame{}, false
	}

	switch ev.(type) {
	case *event.GrantOpened, *event.CertificateIssued:
		return watch.Frame{Dossier: &r.Dossier}, true
	}
	return watch.Frame{Ended: endedOf(r)}, true
}

// endedOf is the frame for a request that was withdrawn or denied, or whose grant was ended.
func endedOf(r fsm.Request) *watch.EndedFrame {
	frame := &watch.EndedFrame{Request: r.Dossier.Request.Hash(), How: broker.EndedByWithdraw, At: r.ClosedAt}
	if r.Dossier.Ended != nil {
		frame.How = r.Dossier.Ended.How
		frame.At = r.Dossier.Ended.At
	}
	frame.Span = broker.SpanOf(r.Body)
	return frame
}
