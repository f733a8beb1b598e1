package playback

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"pim-ssh/broker/auditor/accesscheck"
	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/auditlog"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// Stores returns the stores that hold chunks of a recording.
type Stores func(context.Context, *accesscheck.Recording) []accesscheck.Store

// view is one way to display recordings. For each recording, Show calls begin, then event and remark in recorded order,
// then end.
type view interface {
	begin(*heading) error
	event(context.Context, recording.Event) error
	remark(accesscheck.Remark) error
	end(state) error
	close() error
}

// state is the result of verifying one recording or all of them, and determines the exit code. It is coarser than
// verdict.State: both missing and forged data give "not-sound". Its values must stay backward compatible.
type state string

const (
	verified state = "sound"
	expired  state = "expired"   // deleted, wholly or in part, as the policy allows
	running  state = "running"   // still being recorded, and verified so far
	Failed   state = "not-sound" // data is missing or forged
)

func (s state) with(r accesscheck.Remark) state {
	switch {
	case s == Failed || r.Kind.IsFault():
		return Failed
	case r.Kind == accesscheck.Running:
		return running
	case r.Kind == accesscheck.Expired && s == verified:
		return expired
	}
	return s
}

// maxRepeated limits how many remarks are printed again after playback, with the final verdict. The first maxRepeated
// faults are printed even beyond this limit, so that harmless remarks cannot crowd them out.
const maxRepeated = 200

// VerdictJSON is the last line of -o json.
type VerdictJSON struct {
	Type        string `json:"type"` // always "verdict"
	State       state  `json:"state"`
	Recordings  int    `json:"recordings"`
	Pieces      uint64 `json:"pieces"`
	Faults      int    `json:"faults"`
	NotRecorded int    `json:"not_recorded"` // grants and break-glass sessions that the policy did not record

	Verdict verdict.Verdict `json:"verdict"`
}

type remarkJSON struct {
	Type               string `json:"type"` // always "remark"
	Grant              string `json:"grant"`
	Fault              bool   `json:"fault"`
	accesscheck.Remark `json:",embed"`
}

// Show verifies recordings, passes them to a view, and accumulates the verdict.
type Show struct {
	VerdictJSON
	byLabel  int // number of grants that select their hosts by label
	env      *cli.Env
	options  Options
	view     view
	repeated []string
	workLeft []string // for one grant, the notes that work may continue; the web page never folds these away
	omitted  int
	locked   otherKeys
	folded   int // number of notes about running or extended sessions, which a search counts but does not print
}

// NewShow returns a Show with the view that the options select. Call Access for each grant or break-glass session, then
// Finish.
func NewShow(env *cli.Env, o Options) *Show {
	s := &Show{env: env, options: o, VerdictJSON: VerdictJSON{Type: "verdict", State: verified, Verdict: verdict.Of()}}
	switch {
	case o.List:
		s.view = &listView{env: env}
	case o.Search != "":
		s.view = newSearchView(env, o.Search)
	case o.Cast:
		s.view = newCastView(&env.Results, o)
	case o.Text || env.JSON():
		s.view = newTextView(env)
	default:
		s.view = newTerminalView(env, o)
	}
	return s
}

// Access verifies and shows the recordings of a grant or break-glass session. Faults are added to the verdict, not
// returned as errors.
func (s *Show) Access(ctx context.Context, a *accesscheck.Access, stores Stores) error {
	if !a.IsRecorded() && len(a.Recordings) == 0 {
		s.NotRecorded++
		// No recordings are known, but still add the grant's own problems to the verdict. For example, a host's report
		// may be missing, and that report could have named a recorded sudo run.
		s.AddReasons(a.Verdict().Reasons...)
		return nil
	}

	if a.IsByLabel() {
		s.byLabel++
	}
	for _, r := range a.Verdict().Reasons {
		// Add only HostsUnknown to the verdict here. Every other kind of reason has a matching remark, and s.note adds
		// the reason when it handles that remark below.
		if r.Code == hostverify.HostsUnknown {
			s.AddReasons(r)
		}
	}

	// Collect the names of the sessions that --recording selects, so that remarks about other sessions can be skipped
	// below. Include the empty name, so that remarks that are not about a particular session are kept.
	sessions := map[string]bool{"": true, s.options.Recording: true}
	for _, rec := range a.Recordings {
		if !s.options.picks(rec) {
			continue
		}
		sessions[rec.Session] = true
		if err := s.recording(ctx, a, rec, stores(ctx, rec)); err != nil {
			return err
		}
	}

	for _, r := range a.Remarks {
		if s.options.Recording != "" && !sessions[r.Session] {
			continue
		}
		if err := s.note(a, r); err != nil {
			return err
		}
	}
	return nil
}

func (s *Show) recording(ctx context.Context, a *accesscheck.Access, rec *accesscheck.Recording, stores []accesscheck.Store) error {
	if s.options.errNoKey != nil {
		return s.options.errNoKey
	}

	h := newHeading(a, rec)
	summed := verified
	own := verdict.Of()
	// The heading is shown first, but needs details from the first chunk. early holds any remarks that arrive before
	// that chunk.
	var early []accesscheck.Remark
	hasBegun := false
	begin := func() error {
		err := s.view.begin(h)
		for _, r := range early {
			err = cmp.Or(err, s.view.remark(r), s.note(a, r))
		}
		hasBegun = true
		return err
	}

	a.IsPlayed = true
	result, err := a.Read(rec, stores, s.options.Identities, func(step accesscheck.Step) (err error) {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if r := step.Remark; r != nil {
			summed = summed.with(*r)
			own = own.And(verdict.Of(a.Reasons(*r)...))
			if !hasBegun {
				early = append(early, *r)
				return nil
			}
			return cmp.Or(s.view.remark(*r), s.note(a, *r))
		}

		if !hasBegun {
			h.complete(step)
			err = begin()
		}
		h.Until = step.Header.Until
		for i := 0; err == nil && i < len(step.Events); i++ {
			err = s.view.event(ctx, step.Events[i])
		}
		return err
	})
	if err == nil && !hasBegun {
		err = begin()
	}

	s.locked.pieces += result.Locked
	s.Recordings++
	s.Pieces += result.ValidChunks
	if err != nil {
		return err
	}
	h.Verdict = own
	return s.view.end(summed)
}

// add merges v into the overall verdict. It appends the reasons in place, because Verdict.And would copy all earlier
// reasons on every call.
func (s *Show) add(v verdict.Verdict) {
	s.Verdict.State = verdict.Verdict{State: s.Verdict.State}.And(verdict.Verdict{State: v.State}).State
	s.Verdict.Reasons = append(s.Verdict.Reasons, v.Reasons...)
}

// AddReasons adds reasons to the verdict that do not belong to any recording shown, such as problems with the audit log
// itself.
func (s *Show) AddReasons(reasons ...verdict.Reason) {
	for _, r := range reasons {
		v := verdict.Of(r)
		label := "note"
		s.add(v)
		if r.State == verdict.Failed {
			s.State = Failed
			s.Faults++
			label = "FAULT"
		}

		switch {
		// This reason only means that the access has not ended yet. The final verdict says so, so no note is needed.
		case r.VerifiedUpTo != 0:
		case s.options.Search != "" && r.Code == hostverify.Running:
			s.folded++
		case len(s.repeated) < maxRepeated || (r.State == verdict.Failed && s.Faults <= maxRepeated):
			s.repeated = append(s.repeated, label+": "+auditlog.ReasonLines(v)[0])
		default:
			s.omitted++
		}
	}
}

// note handles a remark, which is a fault or other observation from verifying a recording. It updates the verdict, and
// saves the remark's text for Finish to print. In JSON mode it also prints the remark at once.
func (s *Show) note(a *accesscheck.Access, r accesscheck.Remark) error {
	v := verdict.Of(a.Reasons(r)...)
	text := r.Text
	s.add(v)
	if auditlog.ShownState(v) == verdict.Incomplete {
		text += "; " + v.Reasons[0].Next
	}
	s.State = s.State.with(r)
	if r.Kind.IsFault() {
		s.Faults++
	}

	where := shortGrant(a.ID)
	if r.Recording != "" {
		where = fmt.Sprintf("%s, %s on %s, recording %s", where, r.Session, r.Host, shortID(r.Recording))
	}
	switch isLocked := s.locked.add(r, s.options.Identities); {
	// The user's keys cannot decrypt this chunk. A search prints no note for each such chunk, because the final verdict
	// gives their number.
	case s.options.Search != "" && isLocked:
	case s.options.Search != "" && (r.Kind == accesscheck.Running || r.Kind == accesscheck.Elsewhere):
		s.folded++
	case r.Kind == accesscheck.WorkLeft && s.options.question.ID != "" && len(s.workLeft) < maxRepeated:
		s.workLeft = append(s.workLeft, "note: "+text)
	case len(s.repeated) < maxRepeated || (r.Kind.IsFault() && !isLocked && s.Faults-s.locked.faults <= maxRepeated):
		s.repeated = append(s.repeated, fmt.Sprintf("%s: %s: %s", labelOf(r), where, text))
	default:
		s.omitted++
	}

	if s.env.JSON() {
		return s.env.Term.JSON(remarkJSON{"remark", a.ID, r.Kind.IsFault(), r})
	}
	return nil
}

func labelOf(r accesscheck.Remark) string {
	if r.Kind.IsFault() {
		return "FAULT"
	}
	return "note"
}

// shortGrant abbreviates a grant's ID. It leaves a break-glass session's ID (e-N@HOST) unchanged, because all of it is
// needed.
func shortGrant(id string) string {
	if strings.Contains(id, "@") {
		return id
	}
	return cli.ShortID(id)
}

func shortID(id statement.RecordingID) string { return string(id[:min(len(id), 8)]) }

// Finish prints the collected remarks and the verdict. Both go to standard error, so that filtering the output cannot
// hide them. It returns an error if any fault was found.
//
// If an error made the caller stop playback early, the caller passes it as "failed".
func (s *Show) Finish(failed error) error {
	if failed != nil && errors.Is(failed, s.options.errNoKey) { // without a key nothing was played, so print no verdict
		return failed
	}

	failed = cmp.Or(failed, s.view.close())
	warn(s.env, s.repeated)
	if s.omitted > 0 {
		s.env.Term.Warn("%sand %d more; use --json to list them all", ownLine, s.omitted)
	}
	if s.folded > 0 {
		s.env.Term.Warn("%s%s about sessions that are still running or were extended: use --list instead of --search "+
			"to see them", ownLine,
			text.Count(s.folded, "note"))
	}

	if failed != nil {
		// ErrFailed means that the audit log failed verification. The caller prints that as the verdict, so do not say
		// "no verdict".
		if !errors.Is(failed, reader.ErrFailed) {
			s.env.Term.Warn("%sno verdict: playback stopped before everything was verified", ownLine)
		}
		return failed
	}

	if s.env.JSON() {
		if err := s.env.Term.JSON(s.VerdictJSON); err != nil {
			return err
		}
	}

	v := s.finalVerdict()
	for _, note := range v.Notes {
		s.env.Term.Warn("%s%s", ownLine, note)
	}
	switch {
	case v.Text == "":
	case v.State == verdict.Verified:
		s.env.Term.Info("%s%s%s", ownLine, term.Strong(verifiedPrefix), strings.TrimPrefix(v.Text, verifiedPrefix))
	default:
		s.env.Term.Warn("%s%s", ownLine, v.Text)
	}
	return cmp.Or(v.Err, auditlog.VerdictError(s.Verdict, s.options.RequireComplete))
}

// Verdict is the result that play reports when it finishes.
type Verdict struct {
	State verdict.State
	// Text describes the result in one sentence. It is empty if there is no result, or if the error in Err already
	// describes it.
	Text  string
	Err   error // set if there is a fault or nothing to show
	Notes []string
	// Remarks lists the faults and other observations from verification, up to the limit that maxRepeated sets. They
	// may contain text from hosts and brokers.
	Remarks []string
	Omitted int // number of remarks left out of Remarks
}

const verifiedPrefix = "verified:"

func (s *Show) finalVerdict() Verdict {
	id := s.options.question.ID
	v := Verdict{State: auditlog.ShownState(s.Verdict), Remarks: s.repeated, Omitted: s.omitted, Notes: s.workLeft}
	counted := text.Count(s.Recordings, "recording")
	if s.NotRecorded > 0 && (id == "" || s.Recordings > 0) {
		v.Notes = append(v.Notes, fmt.Sprintf("note: the policy did not require recording for %d of the grants and "+
			"break-glass sessions: %s",
			s.NotRecorded, auditlog.AddFlagToHint("pim-ssh audit grants", "--archive", s.env.Archive)))
	}
	if s.byLabel > 0 {
		v.Notes = append(v.Notes, fmt.Sprintf("note: %s by label: if the brokers hide everything from one of the "+
			"hosts, this cannot be detected",
			text.Count(s.byLabel, "grant")))
	}

	switch {
	case s.State == Failed && s.Faults == s.locked.faults:
		v.Err = cli.Invalid("--identity with the secret key of a recipient", "%s", s.locked.sentence(s.Pieces))
		v.Text = auditlog.VerdictCell(v.State).Text + ": not everything could be decrypted: " + counted
	case s.State == Failed:
		if s.locked.faults > 0 {
			v.Notes = append(v.Notes, s.locked.sentence(s.Pieces))
		}
		v.Err = cli.Invalid("pim-ssh(1) explains each fault under pim-ssh audit play", "%s: %s in %s",
			auditlog.VerdictCell(v.State).Text, text.Count(s.Faults, "fault"), counted)
	case s.Recordings == 0 && s.options.Recording != "":
		v.Err = cli.Missing("--list instead of --recording", "no such recording: %s", s.options.Recording)
	case s.NotRecorded > 0 && s.Recordings == 0 && id != "":
		const why = "has no recordings: the policy at that time did not require any"
		v.Text = fmt.Sprintf("%s: %s %s", v.State, id, why)
		if !s.options.RequireComplete { // with --require-complete, only the verdict sets the exit code
			v.Text = fmt.Sprintf("%s: no recordings", v.State)
			v.Err = cli.Missing("pim-ssh audit show "+id, "%s %s", id, why)
		}
	case v.State == auditlog.StillOpen:
		v.Text = "verified so far, but not finished: " + counted
	case s.State == running:
		v.Text = "incomplete: not finished, and something may be missing: " + counted
	case s.State == expired:
		v.Text = "incomplete: some parts have expired; the rest is verified: " + counted
	case v.State != verdict.Verified:
		v.Text = "incomplete: sessions may be missing; what is here is verified: " + counted
	case s.Recordings == 0:
		v.Text = verifiedPrefix + " no recordings"
	default:
		v.Text = verifiedPrefix + " " + counted + ", signed by their hosts and matching the hashes in the audit log"
	}
	return v
}
