package alert

import (
	"cmp"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// observeDeployment applies the rules about policies, brokers, keys and reviews. The argument next is the result
// of revisionIn.
func (d *Detector) observeDeployment(ev event.Event, row summary.Event, next *policy.Document) {
	by := func(command string) Alert {
		return Alert{Person: row.Person, Actors: []statement.Person{statement.Person(row.Actor)}, Next: command}
	}
	clusterChanged := func() *Alert {
		return d.occurred(policy.ClusterChange, by("pim-ssh cluster status"), "%s", row.Sentence())
	}

	d.observeCredentials(ev, row)

	switch e := ev.(type) {
	case *event.EpochBegun:
		d.Rules = e.Rules
		d.observeRestore(e.At)
	case *event.RulesRaised:
		d.Rules = e.Rules
	case *event.PolicyAdopted:
		d.Rules = max(d.Rules, e.Rules) // e.Rules is set only for the first revision
	}

	switch e := ev.(type) {
	case *event.PolicyAdopted:
		d.adoptPolicy(e, next)
	case *event.PolicyAnnounced:
		d.announcePolicy(e, next)
	case *event.PolicyForked:
		d.Contested = true
		d.occurred(policy.PolicyContested, Alert{Next: "pim-ssh doctor"},
			"stewards signed two different policies as revision %d: brokers grant nothing until the next revision, and "+
				"hosts that saw both refuse grants until root resolves the fork", e.Revision)
	case *event.BrokerAdded:
		d.foldRepeat(clusterChanged(), "added", e.Broker)
		delete(d.Subjects, subjectOf(policy.ClusterChange, "removed", e.Broker))
	case *event.BrokerRemoved:
		d.foldRepeat(clusterChanged(), "removed", e.Broker)
		delete(d.Subjects, subjectOf(policy.ClusterChange, "added", e.Broker))
	case *event.RulesRaised, *event.EpochBegun, *event.RecordArchived:
		clusterChanged()
	case *event.DiskFilling:
		raised := d.raise(policy.DiskFilling, Alert{Next: "enlarge the disk, or free space with: pim-ssh audit archive --drop"}, "%s", row.What)
		d.replaceReminder(raised, e.Broker)
	case *event.FactorEnrolled:
		d.occurred(policy.FactorChange, Alert{Person: e.Person, Next: "if the user did not do this: pim-ssh account totp reset " +
			string(e.Person)}, "a TOTP secret was enrolled with a key of %s", e.Person)
	case *event.FactorReset:
		d.occurred(policy.FactorChange, by("pim-ssh account totp enrol"), "%s", row.Sentence())
	case *event.KeysBlocked, *event.SubjectBlocked:
		raised := d.occurred(policy.KeyBlock, by("pim-ssh block --list"), "%s", d.missedBlock(ev)+row.Sentence())
		d.foldRepeat(raised, d.targetOfBlock(ev, row))
	case *event.KeysUnblocked, *event.SubjectUnblocked:
		delete(d.Subjects, subjectOf(policy.KeyBlock, d.targetOfBlock(ev, row)))
		d.occurred(policy.KeyBlock, by("pim-ssh block --list"), "%s", row.Sentence())
	case *event.StatementRefused:
		d.observeBlockerRefusal(e)
		if e.ForSubjectBlock() {
			raised := d.occurred(policy.KeyBlock, Alert{Person: e.Person, Next: "pim-ssh block --list"},
				"a blocked SSO identity was used: %s", e.Why)
			d.foldRepeat(raised, e.Person, e.Why.Args)
		}
		if e.Why.Code == "key-blocked" {
			raised := d.occurred(policy.KeyBlock, Alert{Person: e.Person, Next: "pim-ssh block --list"},
				"a blocked key was used: %s", e.Why)
			d.foldRepeat(raised, e.Person, e.Why.Args)
		}
	case *event.BudgetSpent:
		about := Alert{Person: e.Person, Host: e.Host,
			Next: "stop the script that is repeating the request; if the key may be stolen: pim-ssh block USER --why \"…\""}
		switch {
		case e.Ceiling:
			about.Next = "on the host: journalctl -u pim-hostd; if it may be compromised: pim-ssh host remove " + string(e.Host)
		case e.IsEnrolments():
			about.Next = "to see why they were refused: pim-ssh audit list"
		case e.Host != "":
			about.Next = "to see every sudo run, on the host: journalctl -u pim-hostd"
		}
		if e.Host == "" {
			d.occurred(policy.DailyBudgetSpent, about, "%s", row.Sentence())
		} else {
			d.occurredOnHost(policy.DailyBudgetSpent, coinciding(e.Ceiling, e.IsEnrolments()), about, "%s", row.Sentence())
		}
	case *event.HostEnrolled:
		how := summary.EnrolmentOf(e)
		if h, token := d.Hosts[e.Host], summary.TokenIn(e.Proof); h != nil && token.Replaces != "" {
			h.Rekeyed, h.Labels = e.Index, how.Labels // it is the same machine, so keep what its reports are compared with
		} else {
			d.Hosts[e.Host] = &host{Enrolled: e.Index, Labels: how.Labels, Pool: how.Pool, Reported: e.At, Restored: d.mayBeForgotten(token)}
		}
		d.observeHostKeys(e.Host, summary.Body[statement.Enrolment](e.Proof).HostKeys)
	case *event.HostRenewed:
		if h := lists.GetOrAdd(d.Hosts, e.Host); e.Returned {
			h.Dropped = 0
			h.Reported = e.At
			h.Pool = summary.TokenIn(e.Proof).Pool
		}
		d.observeHostKeys(e.Host, summary.Body[statement.Enrolment](e.Proof).HostKeys)
	case *event.HostDropped:
		lists.GetOrAdd(d.Hosts, e.Host).Dropped = e.At
	case *event.HostRemoved:
		d.observeRemoval(e)
	case *event.GrantReviewed:
		d.observeGrantReview(e)
	case *event.EntryReviewed:
		d.observeSessionReview(e)
	case *event.DrillAnnounced:
		d.expectDrill(e)
	case *event.AlertsAcknowledged:
		d.acknowledge(summary.Body[statement.Acknowledgement](e.Proof))
	case *event.EligibilityReviewed:
		d.addAnswers(e)
	}
}

// announcePolicy raises the alert for a signed revision that will take effect after a delay.
func (d *Detector) announcePolicy(e *event.PolicyAnnounced, next *policy.Document) {
	if len(e.Stewards) == 0 {
		d.Contested = true
		command := "pim-ssh policy sign policy.yaml"
		if d.doc.Stewards.Delay != 0 {
			command = "pim-ssh policy renew" // a renewal takes effect at once, whereas most other revisions would be delayed
		}
		d.occurred(policy.PolicyContested,
			Alert{Next: "if the stewards still have their keys, they must sign another revision before then: " + command},
			"custodians signed a policy revision instead of the stewards: revision %d takes effect at %s", e.Revision, e.From)
		return
	}

	if next == nil {
		return
	}

	// Raise this alert whatever the rule's threshold, and at least as a warning, because stewards have only a limited
	// time to stop the revision.
	about := Alert{Actors: e.Stewards, Next: "to review it: pim-ssh policy log; any steward can stop it: pim-ssh policy stop"}
	if d.Rules >= feature.AnnouncementWarnings && d.doc.Alert(policy.PolicyChange).Severity != policy.Critical {
		about.Severity = policy.Warning
	}
	changes := d.describeRevision(next)
	raised := d.raise(policy.PolicyChange, about,
		"policy revision %d is waiting, and takes effect at %s: %s", e.Revision, e.From, summary.Some(changes, "; "))

	if d.Rules >= feature.LessAlertNoise {
		d.Waiting = e.Proof.Hash()
		d.track(raised, subjectOf(policy.PolicyChange, d.Waiting))
		d.trackBrokers(raised, next)
	}
}

// adoptPolicy switches to a new revision. It raises the alerts about the revision under the previous settings, so that
// a revision cannot turn off the alert about itself.
func (d *Detector) adoptPolicy(e *event.PolicyAdopted, next *policy.Document) {
	if next == nil {
		return
	}

	about := Alert{Next: "pim-ssh policy show"}
	if d.Rules >= feature.LessAlertNoise {
		about.Next = "pim-ssh policy log" // this command also shows the changes that do not fit into the alert
	}
	if e.Index > 0 {
		changes := d.describeRevision(next)
		signers, _ := statement.OpenPayload(statement.KindPolicy, e.Proof)
		for _, signer := range signers {
			if steward, is := d.doc.KeyOwner(signer.Key); is {
				about.Actors = append(about.Actors, steward)
			}
		}
		if e.StoppedBy != "" {
			changes = []string{string(e.StoppedBy) + " stopped the waiting revision; the policy is unchanged"}
		} else if e.Overtakes {
			changes = append([]string{"the waiting revision is discarded, and must be proposed again"}, changes...)
		}

		if e.StoppedBy != "" || e.Overtakes || !d.isQuiet() || !d.onlyRenews(*next) {
			raised := d.occurred(policy.PolicyChange, about, "policy revision %d: %s", e.Revision,
				cmp.Or(summary.Some(changes, "; "), "no changes")+d.unblockedLeavers(next))
			d.trackBrokers(raised, next)
		}
	}

	d.observeKeepRecordings(next, about.Actors)
	d.observeCustodians(next)

	before := d.doc
	for name, h := range d.Hosts {
		h.Former = h.enrolment().FormerAfter(name, before, next, e.Index)
	}
	if next.Expires != before.Expires {
		d.Term = term{Began: d.Now}
	}

	d.doc = next
	d.Policy = e.Proof.Payload
	d.Contested = false
	d.updateEligibility()
	d.announceRounds()
	// Check the retention last. Alerts are numbered in order, and those above must get the same IDs as on brokers that
	// run 0.3.0.
	if e.Index > 0 {
		d.observeRetention(before, about.Actors)
		d.delayOwnAlerts(before)
	}
}

// targetOfBlock identifies whom a block or unblock affects. For an SSO identity it ignores the user name in the
// message, which is only a label that the signer chose.
func (d *Detector) targetOfBlock(ev event.Event, row summary.Event) string {
	proof, _ := event.ProofOf(ev)
	block := summary.Body[statement.SubjectBlock](proof)
	if block.Subject == "" {
		return string(row.Person)
	}
	owner, _ := d.doc.SubjectOwner(block.Issuer, block.Subject)
	return cmp.Or(string(owner), string(block.Issuer)+" "+block.Subject)
}
