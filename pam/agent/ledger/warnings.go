package ledger

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/storage"
)

// This file turns the ledger's problems into findings, which operators see in the host's status. Nothing in it affects
// access.

// Warnings returns the ledger's current findings, at most one for each id.
func (l *Ledger) Warnings() []finding.Finding {
	l.mu.RLock()
	found := slices.Collect(maps.Values(l.warnings))
	l.mu.RUnlock()
	found = append(found, l.blocks.Findings()...)
	slices.SortFunc(found, func(a, b finding.Finding) int { return cmp.Compare(a.ID, b.ID) })
	return slices.Concat(found, l.crowdedEnds(), l.diskFindings())
}

// DoubtsAuditLog reports whether this host currently rejects a broker's audit log, for example because the log lacks
// events that the host has seen before.
func (l *Ledger) DoubtsAuditLog() bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	_, doubts := l.warnings[finding.AuditLogNotBelieved]
	return doubts
}

func (l *Ledger) setWarning(f finding.Finding) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.warnings[f.ID] = f
}

func (l *Ledger) clearWarning(id finding.ID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.warnings, id)
}

func (l *Ledger) warnOfSkipped(why error) {
	l.setWarning(finding.New(finding.FrameSkipped, "agent",
		"this host may be missing a grant, because it could not process an update from a broker: "+why.Error(),
		"systemctl restart pim-hostd; if it happens again, upgrade the package pim-ssh-host"))
}

// warnOfPolicy records a finding that this host has refused a policy revision. The brokers use that revision for all
// new requests, so no new grant will work on this host.
func (l *Ledger) warnOfPolicy(payload []byte, why error) {
	f := finding.New(finding.PolicyRefused, "policy", "this host refused the policy revision that the brokers use: "+why.Error(),
		"systemctl restart pim-hostd; if it happens again, tell the stewards")
	if version := policy.VersionOf(payload); version > policy.Version {
		f.What = fmt.Sprintf("the brokers use policy format version %d, but this pim-hostd supports only up to version %d", version, policy.Version)
		f.Next = "upgrade the package pim-ssh-host"
	}
	f.Fails = finding.EveryPart
	l.setWarning(f)
}

// warnOfDelay sets or clears the PolicyDelayed finding. That finding means that the brokers already use a new policy
// revision, while this host is still waiting for the revision's delay to pass.
func (r *Receiver) warnOfDelay() {
	l := r.ledger
	if r.announced == nil || !r.announced.inForce {
		l.clearWarning(finding.PolicyDelayed)
		return
	}
	which := "that custodians signed"
	next := "wait"
	if r.announced.byStewards {
		which = "before its delay has ended"
		next = "unless this machine was paused, tell the stewards: a broker may be compromised, or its clock may be wrong"
	}
	f := finding.New(finding.PolicyDelayed, "policy",
		fmt.Sprintf("the brokers use a policy revision %s; it takes effect on this host in %s", which,
			r.announced.remaining(l.clock).Round(time.Minute)), next)
	f.Fails = finding.EveryPart
	l.setWarning(f)
}

// lagPatience keeps a broker whose audit log lags only briefly from causing a finding. The lag is reported only once
// this host has accepted no heartbeat for this long.
const lagPatience = 12 * time.Second

// warnOfAuditLog records a finding that says why this host refused a broker's audit log. An honest broker may briefly
// lag behind or send no checkpoint. So it reports those cases only if the last accepted heartbeat is at least
// lagPatience old.
func (l *Ledger) warnOfAuditLog(why error, s Snapshot) {
	next := "pim-ssh audit verify; pim-ssh cluster status; " + logtree.HintSnapshot
	switch {
	case !isContradiction(why) && l.clock.Boot()-s.Contact.Boot < lagPatience:
		return
	case !s.Epoch.IsZero() && !s.Epoch.MayLackEvents():
		next = "pim-ssh audit verify; if the last restore was from an older backup, restore again with pim-ssh 0.3.0 or later"
	case !s.Epoch.IsZero() && !s.Epoch.MustBeShown(s.Chain):
		next = "pim-ssh audit verify; if that succeeds, this host missed a restore that a former operator signed; on " +
			"this host: rm " +
			l.agentDir.Path(storage.CheckpointFile) + "; systemctl restart pim-hostd"
	}

	l.setWarning(finding.New(finding.AuditLogNotBelieved, "record",
		"this host cannot verify a broker's audit log, so it treats that broker as unreachable: "+why.Error(), next))
}

// warnOfOldEpoch sets a finding that this host disconnected from a broker, because the two disagree about the latest
// restore from backup.
func (l *Ledger) warnOfOldEpoch(why error) {
	epoch := l.Snapshot().Epoch.Epoch
	l.setWarning(finding.New(finding.AuditLogNotBelieved, "record",
		fmt.Sprintf("this host is in epoch %d, and disconnected from a broker: %v", epoch, why),
		fmt.Sprintf("restore that broker from the same file as the others; if all brokers went back to an older "+
			"backup or snapshot, restore again, from a backup or from pim-brokerd export: "+
			"pim-ssh cluster restore BACKUP --epoch %d", epoch+1)))
}

// recentEnds counts the ledger's records of ended requests (tombstones), in total and by user.
//
// It counts only recent requests, because only their tombstones are harmful to delete. After a deletion, this host
// refuses that user's earlier requests too, and if the deleted request was recent, some of those may still be pending.
func (l *Ledger) recentEnds() (all int, byPerson map[statement.Person]int) {
	now := l.clock.Now()
	l.mu.RLock()
	defer l.mu.RUnlock()
	byPerson = map[statement.Person]int{}
	for _, t := range l.tombstones {
		if t.Span.Until > now && now.Sub(t.Span.Asked) < policy.MaxWindow {
			all++
			byPerson[t.Span.Person]++
		}
	}
	return all, byPerson
}

// EndsUsed returns how full the table of ended requests is: the number of recent tombstones, divided by
// Limits.Tombstones.
func (l *Ledger) EndsUsed() float64 {
	recent, _ := l.recentEnds()
	return float64(recent) / float64(l.config.Limits.Tombstones)
}

// crowdedEnds warns that the ledger is running out of space to remember ended requests. It returns a finding if recent
// requests alone fill more than half of Limits.Tombstones.
func (l *Ledger) crowdedEnds() []finding.Finding {
	limit := l.config.Limits.Tombstones
	recent, byPerson := l.recentEnds()
	if recent <= limit/2 {
		return nil
	}

	most := slices.MaxFunc(lists.SortedKeys(byPerson), func(a, b statement.Person) int { return byPerson[a] - byPerson[b] })
	f := finding.New(finding.EndsCrowded, "tombstones",
		fmt.Sprintf("requests that ended early use over half of the %d slots that this host has for them; most are from %s", limit, most),
		"pim-ssh audit list --user "+string(most))
	if most == "" {
		f.What = fmt.Sprintf("requests that ended early use over half of the %d slots that this host has for them; "+
			"the brokers do not report whose they are", limit)
		f.Next = "upgrade the brokers; pim-ssh audit list shows who withdraws requests"
	}
	return []finding.Finding{f}
}

// diskFindings says what is wrong with the disk.
func (l *Ledger) diskFindings() []finding.Finding {
	const effect = "; grants and revocations still work, but a reboot loses what is not saved"
	dir := l.agentDir.Path()
	var f finding.Finding
	switch err := l.agentDir.Failure(); {
	case err == nil:
		return nil
	case storage.IsFull(err):
		f = finding.New(finding.DiskFull, dir, "the disk of its state directory is full or out of inodes"+effect,
			"free some space: df -h "+dir+"; df -i "+dir)
	case errors.Is(err, storage.ErrHung):
		f = finding.New(finding.DiskHung, dir, "the disk of its state directory is not responding"+effect,
			"check the disk or its server, and do not restart pim-hostd until it responds: journalctl -k")
	case errors.Is(err, storage.ErrNewEnrolment):
		f = finding.New(finding.DiskUnwritable, dir, err.Error(), "systemctl restart pim-hostd")
	default:
		for errors.Unwrap(err) != nil { // unwrap the error to drop the temporary file's name, which changes with every attempt
			err = errors.Unwrap(err)
		}
		f = finding.New(finding.DiskUnwritable, dir, "cannot write to its state directory ("+err.Error()+")"+effect,
			"repair the disk (journalctl -k), or mount it read-write; then: systemctl restart pim-hostd")
	}
	return []finding.Finding{f}
}
