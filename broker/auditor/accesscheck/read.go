package accesscheck

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"
	"time"

	"filippo.io/age"

	"pim-ssh/broker/lib/agekey"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/broker/statement"
)

// Step is one item that Read passes to its callback: either a remark, or a chunk that the host signed.
type Step struct {
	Remark *Remark
	Header recording.Header
	Chunk  recording.Piece
	Events []recording.Event // decrypted, untrusted content; empty if the caller has no key for this chunk
}

// Result is what Read found.
type Result struct {
	ValidChunks uint64         // how many valid chunks were passed to the callback
	LastChunk   uint64         // the highest number of a valid chunk
	Until       statement.Time // when the host encrypted and signed the last valid chunk
	Locked      uint64         // how many chunks the caller's keys cannot decrypt
}

// reader holds the state of one call to Read.
type reader struct {
	Result
	access     *Access
	rec        *Recording
	anchors    map[uint64][]placed // the reports that put a chunk's hash in the audit log, by chunk number
	identities []age.Identity
	take       func(Step) error
	err        error // the first error from the take callback

	previous  []statement.Hash // hash of the chunk read last; several if the host signed conflicting versions
	confirmed uint64           // the last chunk number that was compared with the audit log
	isLast    bool
	isLate    bool // activity outside the grant's window has already been reported
	gaps      uint64
	locked    Remark // pending remark about consecutive chunks that cannot be decrypted
	problems  []chunkProblem
}

// Read verifies a recording. It passes each valid chunk to the take callback in order, interleaved with remarks about
// any problems. It decrypts the chunks only if private keys are given in identities. It returns an error only if the
// callback does.
//
// A chunk counts as valid if the host signed it for that position in this recording. It may still turn out to
// contradict the audit log, which has the hashes of only some chunks. Such a mismatch is noticed at the next chunk with
// a logged hash, so the verdict is not known until Read returns.
func (a *Access) Read(rec *Recording, stores []Store, identities []age.Identity, take func(Step) error) (Result, error) {
	r := &reader{access: a, rec: rec, identities: identities, take: take, anchors: map[uint64][]placed{}}
	rec.isRead = false
	rec.reasons = nil
	for _, report := range rec.anchors {
		r.anchors[report.Anchor.Pieces] = append(r.anchors[report.Anchor.Pieces], report)
	}

	var streams []*stream
	for _, store := range stores {
		next, stop := iter.Pull2(store.Chunks(rec.Listed))
		defer stop()
		streams = append(streams, &stream{name: store.Name, next: next})
	}

	for r.err == nil {
		twins := r.nextChunks(streams)
		if len(twins) == 0 {
			break
		}
		r.takeNumber(twins)
	}

	r.remarkOnLocked()
	r.remarkOnProblems(math.MaxUint64)
	r.checkEnd()
	rec.isRead = r.err == nil
	return r.Result, r.err
}

func (r *reader) about() Remark {
	return Remark{Host: r.rec.Host, Session: r.rec.Session, Recording: r.rec.ID}
}

// aboutChunks returns a Remark about the chunks numbered first to last, without a kind or text yet. Its time period
// starts at the end of the last valid chunk.
func (r *reader) aboutChunks(first, last uint64, until statement.Time) Remark {
	about := r.about()
	about.First = first
	about.Last = last
	about.From = cmp.Or(r.Until, r.rec.Began)
	about.Until = until
	return about
}

func (r *reader) remark(remark Remark) {
	if remark.From == 0 && remark.Until == 0 {
		remark.From = r.rec.Began
	}
	r.rec.reasons = append(r.rec.reasons, r.access.Reasons(remark)...)
	r.step(Step{Remark: &remark})
}

func (r *reader) step(s Step) {
	if r.err == nil {
		r.err = r.take(s)
	}
}

// takeNumber checks the next chunk of the recording and passes it to the callback. The twins argument normally holds
// one chunk. It holds several if the host signed different chunks with the same number. Each has a valid signature, so
// all of them are passed on.
func (r *reader) takeNumber(twins []verifiedChunk) {
	h := twins[0].Header
	about := r.aboutChunks(h.Number, h.Number, h.Until)
	r.remarkOnProblems(h.Number)
	if r.LastChunk == 0 {
		r.checkBeginning(h)
	}

	follows := func(p verifiedChunk) bool { return slices.Contains(r.previous, p.Previous) }
	switch {
	case h.Number > r.LastChunk+1:
		r.remarkOnMissing(r.aboutChunks(r.LastChunk+1, h.Number-1, h.Until), "")
	case r.isLast:
		r.remark(about.withText(Replaced, "chunk %d comes after the last chunk", h.Number))
	case h.Number > 1 && !slices.ContainsFunc(twins, follows):
		r.remark(about.withText(Replaced, "chunk %d does not continue from this chunk %d: the key of %s signed a different one",
			h.Number, r.LastChunk, h.Host))
	}
	if len(twins) > 1 {
		r.remark(about.withText(Twice, "the key of %s signed %d different versions of chunk %d (%s); all of them are shown", h.Host,
			len(twins), h.Number, period(about.From, about.Until)))
	}

	r.previous = r.previous[:0]
	r.isLast = true
	for _, p := range twins {
		r.open(p, about)
		r.ValidChunks++
		r.previous = append(r.previous, p.hash)
		r.isLast = r.isLast && p.Last
	}

	r.LastChunk = h.Number
	r.Until = h.Until
	r.checkAnchors()
}

// checkBeginning checks that the grant allowed the recorded session: its start time, its account and its host. The
// header h is that of the first valid chunk.
func (r *reader) checkBeginning(h recording.Header) {
	a := r.access
	about := r.about()
	about.From = h.Began
	if h.Began < a.From.Add(-Slack) || (a.Until != 0 && h.Began > a.Until.Add(Slack)) {
		r.isLate = true
		r.remark(about.withText(OutsideGrant, "the recording began at %s, but %s lasted from %s to %s", h.Began, a.ID, a.From, a.Until))
	}

	if a.Grant != nil && r.rec.Under == "" && h.Service == serviceLogin && !slices.Contains(a.Grant.Logins(), h.Account) &&
		(a.Grant.Command != "" || !a.laterOpens(h.Account)) {
		r.remark(about.withText(OutsideGrant, "the login is as %s, which %s does not allow", h.Account, a.ID))
	}
	if !slices.ContainsFunc(r.rec.machines, func(m *machine) bool { return m.Retired == 0 || h.Began <= m.Retired.Add(Slack) }) {
		r.remark(about.withText(OutsideGrant, "the recording began at %s, after that host was removed or replaced", h.Began))
	}
}

// laterOpens reports whether a later policy revision added the account to the grant's role. Hosts apply their newest
// revision, so such a login is allowed.
func (a *Access) laterOpens(account statement.Account) bool {
	for doc := range a.chain.Versions(a.revision+1, policy.TopicRole(a.Grant.Role)) {
		if slices.Contains(doc.Roles[a.Grant.Role].Accounts, account) {
			return true
		}
	}
	return false
}

// checkAnchors checks the chunk that was just read against the audit log. If the host logged a hash for this chunk
// number, the chunk must have that hash.
func (r *reader) checkAnchors() {
	for _, report := range r.anchors[r.LastChunk] {
		if !slices.Contains(r.previous, report.Anchor.Newest) {
			about := r.about()
			about.First = min(r.confirmed+1, r.LastChunk)
			about.Last = r.LastChunk
			about.Until = r.Until
			pieces, _ := numbered("chunk", about.First, about.Last)
			r.remark(about.withText(Replaced, "chunk %d does not match the hash that %s put in the audit log at %s: "+
				"the host's key signed two versions, so do not trust %s",
				r.LastChunk, r.rec.Host, report.At, pieces))
		}
		r.confirmed = r.LastChunk
	}
}

// open decrypts a chunk and passes it to the callback. It splits the events after each gap, so that the remark about
// the gap appears at the right position.
func (r *reader) open(p verifiedChunk, about Remark) {
	step := Step{Header: p.Header, Chunk: p.Piece}
	if len(r.identities) == 0 {
		r.checkWindow(p.Until, !p.Last)
		r.step(step)
		return
	}

	events, err := p.Piece.Events(r.identities...)
	if _, isLocked := errors.AsType[*age.NoIdentityMatchError](err); isLocked {
		r.Locked++
		if r.locked.First == 0 {
			r.locked = about
		}
		r.locked.Last = p.Number
		r.locked.Until = p.Until
	} else {
		r.remarkOnLocked()
	}

	for _, e := range events {
		r.checkWindow(timeOf(p.Header, e), e.Kind != recording.KindEnd && e.Kind != recording.KindGap)
	}

	for {
		end := slices.IndexFunc(events, func(e recording.Event) bool { return e.Kind == recording.KindGap }) + 1
		if end == 0 {
			break
		}
		step.Events = events[:end]
		r.step(step)
		r.remarkOnGap(about, timeOf(p.Header, events[end-1]), events[end-1])
		events = events[end:]
	}
	step.Events = events
	r.step(step)
	if err != nil && r.locked.First == 0 {
		r.remark(about.withText(Unreadable, "the host signed chunk %d, but it cannot be read to the end: %v", p.Number, err))
	}
}

func timeOf(h recording.Header, e recording.Event) statement.Time {
	return h.Began.Add(statement.Seconds(e.At / time.Second))
}

// checkWindow adds a remark if the session was still active after the grant ended, at most once per recording. Pass
// isActivity=false for the marker that ends a recording, because a host may write that marker long afterwards.
func (r *reader) checkWindow(at statement.Time, isActivity bool) {
	if a := r.access; isActivity && !r.isLate && a.Grant != nil && at > a.Until.Add(Slack) {
		about := r.about()
		about.From = a.Until
		about.Until = at
		r.isLate = true
		r.remark(about.withText(OutsideGrant, "the session was still active at %s, but %s ended at %s", at, a.ID, a.Until))
	}
}

func (r *reader) remarkOnGap(about Remark, at statement.Time, e recording.Event) {
	gap, _ := recording.DetailOf[recording.Gap](e) // report the gap even if its details cannot be decoded
	what := "something"
	if gap.Bytes > 0 {
		what = fmt.Sprintf("%d bytes", gap.Bytes)
	}
	about.From = at
	about.Until = at
	r.gaps++
	r.remark(about.withText(Gap, "the host did not record %s at %s, in chunk %d: %.300s", what, at, about.First, gap.Why))
}

func (r *reader) remarkOnLocked() {
	if l := r.locked; l.First != 0 {
		pieces, are := numbered("chunk", l.First, l.Last)
		r.locked = Remark{}
		l.Recipients = r.access.recipients(r.rec)
		r.remark(l.withText(Unreadable, "%s (%s) %s encrypted for other keys: the recipients at that time were %s", pieces,
			period(l.From, l.Until), are, agekey.Short(l.Recipients...)))
	}
}

func (r *reader) remarkOnMissing(about Remark, more string) {
	pieces, are := numbered("chunk", about.First, about.Last)
	// Find the earliest time at which the host can have written the last missing chunk. That time decides whether
	// brokers were allowed to delete the chunks.
	sealed := about.From
	for _, report := range r.rec.anchors {
		if report.Anchor.Pieces < about.Last {
			sealed = max(sealed, report.At)
		}
	}

	if keep := r.access.expiredBy(r.rec, sealed); keep != 0 {
		today := r.access.chain.KeepRecordings()
		doubt := ""
		if sealed.Add(today) > r.access.now {
			doubt = fmt.Sprintf(", and an earlier revision kept them for %d; it cannot be proved that brokers "+
				"deleted under that revision", keep/statement.Day)
		}
		r.remark(about.withText(Expired, "%s (%s) %s deleted: the policy keeps recordings for %d days%s", pieces,
			period(about.From, about.Until), are, today/statement.Day, doubt))
		return
	}

	if today := r.access.chain.KeepRecordings(); today != 0 && sealed.Add(today) <= r.access.now {
		more += "; the policy's shorter retention does not apply yet"
	}
	r.remark(about.withText(Missing, "%s (%s) %s missing%s", pieces, period(about.From, about.Until), are, more))
}

// checkEnd compares the chunks that were read with the newest hash in the audit log, and reports a missing or
// unfinished end.
func (r *reader) checkEnd() {
	anchor, report := r.rec.newestAnchor()
	about := r.about()
	switch {
	case len(r.rec.anchors) == 0 && r.LastChunk == 0:
		r.remark(about.withText(Missing, "recording %s is listed, but it has no hash in the audit log and no valid chunk", r.rec.ID))
		return
	case anchor.Last && anchor.Pieces == 0:
		about.From = r.rec.Began
		r.remark(about.withText(Unrecorded, "%s could not record session %s: %s", r.rec.Host, r.rec.Session, report.Why))
	case anchor.Gaps > r.gaps:
		r.remark(about.withText(r.access.kindOfGaps(report), "%s reports gaps in this recording, %d in all: %s", r.rec.Host, anchor.Gaps, report.Why))
	}

	if anchor.Pieces > r.LastChunk {
		more := fmt.Sprintf(": according to the audit log there are %d", anchor.Pieces)
		if r.access.now < report.At.Add(reportDelay) {
			more += ", reported only a moment ago"
		}
		r.remarkOnMissing(r.aboutChunks(r.LastChunk+1, anchor.Pieces, report.At), more)
	}

	isOver := anchor.Last || r.isOver()
	about.From = max(r.Until, report.At)
	switch {
	case anchor.Last || (isOver && r.isLast):
	case isOver:
		r.remark(about.withText(Cut, "the recording stops at %s without an end: the host lost power or its network, or "+
			"the rest is being withheld", about.From))
	default:
		r.remark(about.withText(Running, "the recording is not finished at %s: the session is still running, or the "+
			"host has not reported since", about.From))
	}

	if r.LastChunk > anchor.Pieces {
		r.remarkOnUnanchored(anchor.Pieces+1, cmp.Or(report.At, r.rec.Began), isOver)
	}
}

// isOver reports whether the host has had time to put the recording's final hash in the audit log. A closed session is
// not enough, because its background processes may still write output.
func (r *reader) isOver() bool {
	return r.access.isOver() || (r.isLast && r.access.now > r.Until.Add(reportDelay)) ||
		slices.ContainsFunc(r.rec.machines, func(m *machine) bool { return r.access.endedOn(m, r.rec) })
}

// endedOn reports whether the machine m has reported the end of both the grant and the recorded session. Both must have
// ended more than reportDelay ago, so that the last reports have had time to arrive.
func (a *Access) endedOn(m *machine, rec *Recording) bool {
	return rec.closed != 0 && slices.ContainsFunc(m.reports, func(r placed) bool {
		return a.isAbout(r) && r.What == statement.GrantEnded && !r.IsEndAhead() &&
			a.now > max(r.At, rec.closed).Add(reportDelay)
	})
}

func (r *reader) remarkOnUnanchored(first uint64, from statement.Time, isOver bool) {
	about := r.about()
	kind := Unanchored
	yet := ""
	about.First = first
	about.Last = r.LastChunk
	about.From = from
	about.Until = r.Until
	if !isOver {
		kind = Running
		yet = " yet"
	}
	pieces, are := numbered("chunk", first, r.LastChunk)
	r.remark(about.withText(kind, "%s (%s) %s signed by %s, but not covered by a hash in the audit log%s", pieces,
		period(from, r.Until), are, r.rec.Host, yet))
}
