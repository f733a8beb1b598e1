package ledger

import (
	"context"
	"errors"
	"fmt"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/atomicfile"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/link"
	"pim-ssh/pam/spool"
)

// After a restore the brokers may have keys that this host does not know, or may not know this host. Dialling again
// cures neither.

const (
	hostUnknown = "host_unknown"
	// enrolAgainPause is the time between two enrolments that brokers refuse, because they record each.
	enrolAgainPause = 5 * time.Minute
)

// regainContact does what it can about the error that ended a connection.
func (f *Follower) regainContact(ctx context.Context, why error) {
	if errors.Is(why, ErrOldEpoch) {
		f.warnOfOldEpoch(why)
	}
	if isRefusedEnrolment(why) {
		f.noteRefusedEnrolment()
	}
	if !link.IsWrongBroker(why) && !link.IsUnknownHost(why) {
		return
	}
	client, err := f.Uplink.Open(ctx, link.Route{Brokers: f.Ledger.Facts().Chain.Current().Brokers, Address: f.Broker},
		f.Identity)
	if err != nil {
		return // followOnce has the same error
	}
	defer client.Close()
	if link.IsUnknownHost(why) {
		f.enrolAgain(ctx, client)
		return
	}
	client.UnverifiedPolicies(ctx, f.Ledger.Facts().Chain.Ref().Revision, f.followSignedByStewards)
}

// followSignedByStewards follows revisions from an unknown source. What custodians signed in place of the stewards
// counts only from brokers, who announce it to everybody.
func (f *Follower) followSignedByStewards(shown []statement.Proof) {
	for _, proof := range shown {
		next, err := f.Ledger.Facts().Chain.Advance(proof)
		if err != nil || f.followPolicy(next) != nil {
			return
		}
	}
}

// enrolAgain enrols a host that the brokers have forgotten, with the token and the identity that it has. If they
// refuse that, root may enrol it with a new token.
func (f *Follower) enrolAgain(ctx context.Context, client *link.Client) {
	f.EndUnlisted(nil) // it would not hear of their revocation
	now := f.Clock.Boot()
	if now < f.enrolAgainAt {
		return
	}
	err := f.handInPolicies(ctx, client)
	if err == nil {
		err = f.fileEnrolment(ctx, f.newSubmitter(client).submit)
	}
	if err == nil {
		f.Log.Warn("the brokers had forgotten this host: enrolled again", "host", f.Host().Name)
		return
	}
	name := f.Host().Name
	next := fmt.Sprintf("an operator: pim-ssh host token %s, after pim-ssh host remove %s if that name is listed; here: pim-hostd enrol %s.token; systemctl restart pim-hostd", name, name, name)
	what := "the brokers do not know this host, as after a restore from an older backup: " + err.Error()
	f.Warnings.Set(finding.Finding{ID: hostUnknown, Where: "agent", What: what, Next: next, Kind: finding.Connection})
	if broker.KindOf(err) == broker.Unavailable {
		return
	}
	f.enrolAgainAt = now + enrolAgainPause
	f.Spool.Lock()
	defer f.Spool.Unlock()
	f.Log.Error("THE BROKERS DO NOT KNOW THIS HOST", "hint", next, "error",
		errors.Join(err, f.Spool.PutTime(spool.UnknownHostFile, f.Clock.Now())))
}

// noteRefusedEnrolment lets root enrol this host with a new token.
func (f *Follower) noteRefusedEnrolment() {
	f.Spool.Lock()
	defer f.Spool.Unlock()
	if f.Spool.Has(spool.UnknownHostFile) {
		return
	}
	if err := f.Spool.PutTime(spool.UnknownHostFile, f.Clock.Now()); err != nil {
		f.Log.Error("the note that brokers refuse this host's enrolment was not written", "error", err)
	}
}

// noteKnownHost takes back what enrolAgain or noteRefusedEnrolment noted: a broker serves this host.
func (f *Follower) noteKnownHost() {
	f.enrolAgainAt = 0
	f.Warnings.Clear(hostUnknown)
	if !f.Spool.Has(spool.UnknownHostFile) {
		return
	}
	if err := atomicfile.Remove(f.Spool.Path(spool.UnknownHostFile)); err != nil {
		f.Log.Error("the note that brokers do not know this host was not removed", "error", err)
	}
}
