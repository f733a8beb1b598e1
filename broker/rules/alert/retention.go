package alert

import (
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/statement"
)

// Despite its name, the rule recordings_shortened also covers the retention of the audit log. The name is kept for
// backward compatibility.

// observeKeepRecordings raises an alert if a revision shortens recordings.keep, compared with the last revision that
// set it.
func (d *Detector) observeKeepRecordings(next *policy.Document, stewards []statement.Person) {
	if next.Recordings == nil {
		return
	}
	if keep := next.Recordings.Keep; keep < d.Keep {
		about := Alert{Actors: stewards, Next: "to keep them, stewards must raise recordings.keep again before then: " +
			"pim-ssh policy propose"}
		d.occurred(policy.RecordingsShortened, about,
			"policy revision %d keeps recordings for %s instead of %s: brokers will delete older recordings from %s",
			next.Revision, keep.TextInOneUnit(), d.Keep.TextInOneUnit(),
			d.Now.Add(policy.ShorterKeepDelay))
	}
	d.Keep = next.Recordings.Keep
}

// observeRetention raises an alert if the revision just adopted shortens the retention of the audit log. It also raises
// the alert if the revision weakens this alert rule, because a later revision could then shorten the retention
// unnoticed.
//
// It uses the previous revision's alert settings, so that a revision cannot turn off the alert about itself.
func (d *Detector) observeRetention(before *policy.Document, stewards []statement.Person) {
	next := d.doc
	d.doc = before
	defer func() { d.doc = next }()

	if keep := next.KeepEvents(); keep < before.KeepEvents() {
		was := "forever"
		from := "immediately"
		if before.Archive != nil {
			was = before.Archive.Keep.TextInOneUnit()
		}
		if d.Rules >= feature.RetentionDelay {
			from = "from " + d.Now.Add(policy.ShorterKeepDelay).String()
		}
		about := Alert{Actors: stewards, Next: "to keep them, stewards must raise archive.keep again or remove archive: " +
			"pim-ssh policy propose"}
		d.occurred(policy.RecordingsShortened, about,
			"policy revision %d keeps the audit log for %s instead of %s: an operator can make brokers drop older events %s",
			next.Revision, keep.TextInOneUnit(), was, from)
	}

	was := before.Alert(policy.RecordingsShortened)
	is := next.Alert(policy.RecordingsShortened)
	if !is.Severity.AtLeast(was.Severity) || is.Threshold > was.Threshold {
		d.occurred(policy.RecordingsShortened, Alert{Actors: stewards, Next: "pim-ssh policy show"},
			"policy revision %d weakens the alert %s: a later revision could shorten retention unnoticed",
			next.Revision, policy.RecordingsShortened)
	}
}

// withoutShorterRetention returns a copy of the next revision with any cuts to the retention periods undone. Such cuts
// raise their own alert, recordings_shortened, so they are ignored when deciding whether the policy_change alert needs
// an acknowledgement.
func (d *Detector) withoutShorterRetention(next policy.Document) *policy.Document {
	if _, isConfigured := d.doc.Alerts[policy.RecordingsShortened]; isConfigured {
		return &next // Undo nothing, because the policy's own settings for recordings_shortened may suppress that alert.
	}
	if next.Recordings != nil {
		next.Recordings = new(*next.Recordings)
		next.Recordings.Keep = max(next.Recordings.Keep, d.Keep)
	}
	if next.Archive != nil {
		next.Archive = new(*next.Archive)
		next.Archive.Keep = max(next.Archive.Keep, d.doc.KeepEvents())
	}
	return &next
}
