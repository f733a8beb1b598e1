package ledger

import (
	"errors"
	"fmt"
	"time"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/watch"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/link"
	"pim-ssh/pam/spool"
)

// A frame that this host cannot take does not end the stream, because a revocation may come next. The host skips it,
// says so in its state, and asks for the brokers' whole list again.
//
// What was skipped may have been an end. So no beat counts as contact until a whole list has come: that ends every
// grant which it does not show as live, whatever else in it cannot be read.

// Pauses before the whole list is requested again.
const (
	relistSoon  = 10 * time.Second // since the last such request, when an end may be missing
	relistLater = time.Hour        // since something else was skipped: the same is likely to happen again
)

// The ids of the warnings about frames.
const (
	idSkipped       = "frame_skipped"
	idPolicyRefused = "policy_refused"
	idPolicyDelayed = "policy_delayed"
)

// skipped is what this host has not taken of the frames since its last whole list.
type skipped struct {
	at         time.Duration // boottime of the first one; 0: none was skipped
	mayLackEnd bool
	relistedAt time.Duration // boottime at which the list was last requested because of them; 0: never
}

// handleNext handles the next frame of a stream, and returns an error only if the stream has to end.
func (f *Follower) handleNext(stream *link.Stream, l *Listing) (watch.Frame, error) {
	frame, err := stream.Next()
	var bad *watch.BadFrame
	switch {
	case errors.As(err, &bad):
		f.skip(bad, !bad.InList || l.Done || !l.Whole, l)
		return frame, nil
	case err != nil:
		return frame, err
	case frame.Beat != 0 && (l.Done || !l.Whole) && f.mustRelist():
		return frame, ErrStartOver
	}
	return frame, f.HandleFrame(frame, l)
}

// skipError skips a frame that was not taken, unless the error asks for a new stream.
func (f *Follower) skipError(err error, mayBeEnd bool, l *Listing) error {
	switch {
	case err == nil, errors.Is(err, ErrStartOver):
		return err
	case spool.IsDiskError(err):
		l.skippedAny = true
		f.warnOfSkipped(err)
		return f.skipDiskError(err)
	}
	f.skip(err, mayBeEnd, l)
	return nil
}

func (f *Follower) skip(why error, mayBeEnd bool, l *Listing) {
	f.noteSkipped(l)
	f.skipped.mayLackEnd = f.skipped.mayLackEnd || mayBeEnd
	l.lacksEnd = l.lacksEnd || mayBeEnd
	f.warnOfSkipped(why)
	if !f.Throttle.Recently("skipped", clock.LogPause) {
		f.Log.Error("a frame of the broker is skipped; what comes after it is heard all the same", "error", why)
	}
}

func (f *Follower) noteSkipped(l *Listing) {
	l.skippedAny = true
	if f.skipped.at == 0 {
		f.skipped.at = f.Clock.Boot()
	}
}

func (f *Follower) warnOfSkipped(why error) {
	f.Warnings.Set(finding.Finding{ID: idSkipped, Where: "agent", Kind: finding.Unfit,
		What: "a grant may be unknown here, because this host could not take what a broker sent: " + why.Error(),
		Next: "systemctl restart pim-hostd; if it comes again, upgrade the package pim-ssh-host"})
}

// warnOfPolicy says that this host has refused a revision. New requests name it, so their grants open nothing here.
func (f *Follower) warnOfPolicy(payload []byte, why error) {
	found := finding.Finding{ID: idPolicyRefused, Where: "policy", Kind: finding.Unfit, Fails: finding.EveryPart,
		What: "this host refused a policy revision that brokers follow: " + why.Error(),
		Next: "systemctl restart pim-hostd; if it comes again, tell the stewards"}
	if version := policy.VersionOf(payload); version > policy.Version {
		found.What = fmt.Sprintf("brokers follow a policy of version %d, and this pim-hostd reads up to version %d",
			version, policy.Version)
		found.Next = "upgrade the package pim-ssh-host"
	}
	f.Warnings.Set(found)
	f.policyRefusedAt = f.Clock.Boot()
}

// warnOfDelay says whether this host still waits before it follows a revision that brokers have adopted.
func (f *Follower) warnOfDelay() {
	if f.announced == nil || !f.announced.inForce {
		f.Warnings.Clear(idPolicyDelayed)
		return
	}
	f.Warnings.Set(finding.Finding{ID: idPolicyDelayed, Where: "policy", Kind: finding.Connection,
		Fails: finding.EveryPart, Next: "wait",
		What: fmt.Sprintf("brokers follow a revision that custodians signed; this host follows it in %s",
			f.announced.Remaining(f.Clock).Round(time.Minute))})
}

// mustRelist reports whether it is time to ask for the whole list again.
func (f *Follower) mustRelist() bool {
	now, s := f.Clock.Boot(), &f.skipped
	overdue := func(since time.Duration) bool { return since != 0 && now-max(since, s.relistedAt) > relistLater }
	soon := s.mayLackEnd && (s.relistedAt == 0 || now-s.relistedAt > relistSoon)
	if !soon && !overdue(s.at) && !overdue(f.policyRefusedAt) {
		return false
	}
	s.relistedAt = now
	return true
}

// listTaken forgets what was skipped before a whole list that has just been taken.
func (f *Follower) listTaken(l *Listing) {
	f.skipped.mayLackEnd = l.lacksEnd
	if !l.skippedAny {
		f.skipped.at = 0
		f.Warnings.Clear(idSkipped)
	}
	if f.policyRefusedAt < l.beganAt {
		f.forgetRefusedPolicy()
	}
}

func (f *Follower) forgetRefusedPolicy() {
	f.policyRefusedAt = 0
	f.Warnings.Clear(idPolicyRefused)
}
