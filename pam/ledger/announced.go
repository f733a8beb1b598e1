package ledger

import (
	"errors"
	"fmt"
	"time"

	"pim-ssh/broker/atomicfile"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/spool"
)

// announced is the next policy revision, which custodians signed in place of the stewards. This host adopts it when
// brokers do, but not before the delay in the policy has passed since the host first saw it, by its own clock. So
// stewards have that long to object, even if an attacker controls brokers and holds stolen keys.
type announced struct {
	Proof statement.Proof   `json:"proof"`
	Seen  statement.Time    `json:"seen"`  // by the wall clock, which is used after a boot
	Boot  string            `json:"boot"`  // id of the boot in which Since was read
	Since statement.Seconds `json:"since"` // boottime of Seen, which setting the clock does not change

	delay   time.Duration
	inForce bool // brokers have adopted it: they sent it as a policy, and not as announced
}

// takeAnnounced notes a revision that custodians signed. It ignores other announced revisions.
func (f *Follower) takeAnnounced(p statement.Proof, inForce bool) error {
	_, err := f.Ledger.Facts().Chain.Advance(p)
	var early *policy.Announced
	if !errors.As(err, &early) {
		return nil
	}
	if f.announced == nil || f.announced.Proof.Hash() != p.Hash() {
		f.announced = f.firstSeen(p)
		f.announced.delay = early.Delay.Std()
		f.Log.Error("POLICY: custodians signed a revision in place of the stewards", "revision", early.Revision,
			"custodians", early.By, "counts from", statement.TimeOf(f.Clock.Wall().Add(f.announced.Remaining(f.Clock))),
			"hint", "if the stewards are not lost, tell them now")
	}
	f.announced.inForce = f.announced.inForce || inForce
	return f.followAnnounced()
}

// firstSeen returns since when this host knows a revision. It reads that from disk, so that a restarted agent does
// not wait from the start again.
func (f *Follower) firstSeen(p statement.Proof) *announced {
	f.Spool.Lock()
	defer f.Spool.Unlock()
	var noted announced
	data, err := f.Spool.Read(spool.AnnouncedFile)
	if err != nil || statement.DecodeStrict(data, &noted) != nil || noted.Proof.Hash() != p.Hash() {
		noted = announced{Proof: p, Seen: f.Clock.Now(), Boot: f.BootID, Since: wholeSeconds(f.Clock.Boot())}
		if err := f.Spool.PutJSON(noted, spool.AnnouncedFile); err != nil { // the next agent begins to wait anew
			f.Log.Error("since when a revision is announced was not kept on disk", "error", err)
		}
	}
	if noted.Boot != f.BootID {
		noted.Since = wholeSeconds(ContactAt(noted.Seen, f.Clock).Boot)
	}
	return &noted
}

// Remaining is how long this host still waits; ≤ 0 when the delay is over.
func (a *announced) Remaining(c clock.Clock) time.Duration {
	return a.delay - (c.Boot() - a.Since.Std())
}

func wholeSeconds(d time.Duration) statement.Seconds { return statement.Seconds(d / time.Second) }

// followAnnounced adopts the announced revision once brokers have done so and its delay is over here. Everything is
// then requested again, because this host could not check what came meanwhile under that revision.
func (f *Follower) followAnnounced() error {
	if f.announced == nil || !f.announced.inForce || f.announced.Remaining(f.Clock) > 0 {
		return nil
	}
	next, err := f.Ledger.Facts().Chain.Adopt(f.announced.Proof)
	if err != nil {
		f.announced = nil // the stewards signed another
		return nil
	}
	if err := f.followPolicy(next); err != nil {
		return err
	}
	return fmt.Errorf("policy changed: %w", ErrStartOver)
}

// removeAnnounced removes the announced revision. It is called for every policy that is adopted. The caller holds the
// spool's lock.
func (f *Follower) removeAnnounced() error {
	f.announced = nil
	return atomicfile.Remove(f.Spool.Path(spool.AnnouncedFile))
}
