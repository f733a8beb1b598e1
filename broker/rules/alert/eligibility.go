package alert

import (
	"cmp"
	"maps"
	"slices"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// Eligibility describes one user's eligibility for a role, how they have used it, and the state of its review.
type Eligibility struct {
	Role        statement.RoleName `json:"role"`
	Person      statement.Person   `json:"person"`
	Since       statement.Time     `json:"since,omitzero"`
	Grants      int                `json:"grants"`
	LastUsed    statement.Time     `json:"last_used,omitzero"`
	LastBackup  statement.Time     `json:"last_backup,omitzero"` // only for the backup job
	Recommended Outcome            `json:"recommended,omitzero"`
	Due         statement.Time     `json:"due,omitzero"`     // the deadline of the current review round, if the user is in it
	Outcome     Outcome            `json:"outcome,omitzero"` // empty if the user is not in a review round
	By          statement.Person   `json:"by,omitzero"`      // the reviewer; empty if nobody answered
	Answer      uint64             `json:"answer,omitzero"`  // the audit log index of the reviewer's answer

	SSOGroups []policy.Name `json:"sso_groups,omitzero"` // only in the result of SSOUsers
}

// Outcome is the result of an eligibility review for one user.
type Outcome string

// The possible outcomes of an eligibility review.
const (
	Open   Outcome = "open"
	Keep   Outcome = "keep"
	Remove Outcome = "remove"
)

// answer is a reviewer's latest decision on one user's eligibility.
type answer struct {
	Index uint64
	At    statement.Time
	By    statement.Person
	Keep  bool
}

func (d *Detector) addAnswers(e *event.EligibilityReviewed) {
	body := summary.Body[statement.Attestation](e.Proof)
	for _, person := range body.People {
		lists.GetOrAdd(d.role(body.Role).People, person).Answer = &answer{e.Index, e.At, e.Person, body.Keep}
	}
	d.closeFinishedRound(body.Role)
}

// closeFinishedRound closes the alert that a role's eligibility review is due, once no user is left to review or
// remove. The alert stays open if it also names SSO groups or workload identities, because brokers cannot see whether
// those were reviewed.
func (d *Detector) closeFinishedRound(name statement.RoleName) {
	if d.openAlert(subjectOf(policy.EligibilityDue, name)) == nil || d.notReviewed(name) != "" {
		return
	}
	isPending := func(e Eligibility) bool { return e.Outcome == Open || e.Outcome == Remove }
	if !slices.ContainsFunc(d.Eligibilities(name, d.Now), isPending) {
		d.resolve(policy.EligibilityDue, name)
	}
}

// updateEligibility notes who became eligible, who no longer is, and which roles have a review.
func (d *Detector) updateEligibility() {
	maps.DeleteFunc(d.Roles, func(name statement.RoleName, _ *roleUse) bool {
		role, exists := d.doc.Roles[name]
		if role.Review == nil {
			d.resolve(policy.EligibilityDue, name)
		}
		return !exists
	})

	for name, written := range d.doc.Roles {
		role := d.role(name)
		eligible := d.doc.EligiblePeople(name, d.Now)
		role.FirstRound = cmp.Or(role.FirstRound, d.Now)
		if written.Review == nil {
			role.FirstRound = 0
		}

		for person, use := range role.People {
			_, is := slices.BinarySearch(eligible, person)
			if d.Rules >= feature.BindingReviews && (written.Review == nil || (is && use.Eligible == 0)) {
				use.Answer = nil // the state machine has dropped the removal too
			}
			if !is {
				// Keep the answer about a user who may still get the role through an SSO group.
				if d.Rules < feature.SSOReviews || (use.Eligible != 0 && len(summary.EligibleGroups(d.doc, name, person, d.Now)) == 0) {
					use.Answer = nil
				}
				use.Eligible = 0
				use.Unused = false
			}
		}
		for _, person := range eligible {
			use := lists.GetOrAdd(role.People, person)
			use.Eligible = cmp.Or(use.Eligible, d.Now)
		}
	}
}

// roundStart returns when the current round of a role's eligibility review began. A new round begins at a fixed
// interval.
func (d *Detector) roundStart(name statement.RoleName, now statement.Time) statement.Time {
	every := d.doc.Roles[name].Review.Every
	first := d.Roles[name].FirstRound
	return first.Add(now.Sub(first) / every * every)
}

// Eligibilities returns who is eligible for a role, sorted by person.
func (d *Detector) Eligibilities(name statement.RoleName, now statement.Time) []Eligibility {
	var all []Eligibility
	role := d.doc.Roles[name]
	for _, person := range d.doc.EligiblePeople(name, max(now, d.Now)) {
		use := cmp.Or(d.Roles[name].People[person], &use{})
		e := Eligibility{Role: name, Person: person, Since: use.Eligible, Grants: use.Grants, LastUsed: use.Last,
			LastBackup: use.LastBackup, Recommended: d.recommend(role, use, now)}
		if role.Review != nil {
			e.addOutcome(role.Review, d.Roles[name].FirstRound, d.roundStart(name, now), use.Answer, now)
		}
		all = append(all, e)
	}
	return all
}

// recommend returns Remove for a user who has not used a role for a whole round.
func (d *Detector) recommend(role policy.Role, use *use, now statement.Time) Outcome {
	period := d.duration(policy.UnusedRole)
	if role.Review != nil {
		period = role.Review.Every
	}
	if now.Sub(max(use.Eligible, use.Last)) >= period && !role.Emergency {
		return Remove
	}
	return Keep
}

// SSOUsers returns the users who have used a role as members of an SSO group, or whom a reviewer has removed and who
// may be in such a group, sorted by name. It leaves the Recommended and Outcome fields empty unless reviewers can answer
// for these users.
func (d *Detector) SSOUsers(name statement.RoleName, now statement.Time) (all []Eligibility) {
	users := cmp.Or(d.Roles[name], &roleUse{}).People
	for _, user := range lists.SortedKeys(users) {
		use := users[user]
		byGroup := use.ByGroup || user.FromDirectory() // older releases did not save ByGroup
		isRemoved := use.Answer != nil && !use.Answer.Keep
		if use.Eligible != 0 || (!isRemoved && (!byGroup || use.Grants == 0)) {
			continue
		}
		groups := summary.EligibleGroups(d.doc, name, user, now)
		if len(groups) == 0 {
			continue
		}
		e := Eligibility{Role: name, Person: user, Grants: use.Grants, LastUsed: use.Last, SSOGroups: groups}
		if d.Rules >= feature.SSOReviews && d.doc.Roles[name].Review != nil {
			d.addSSOOutcome(&e, use, now)
		}
		all = append(all, e)
	}
	return all
}

// addSSOOutcome adds the state of the review for a member of an SSO group. Only a reviewer's answer decides about such
// a user. The role's default answer does not apply, because no policy revision could carry it out.
func (d *Detector) addSSOOutcome(e *Eligibility, use *use, now statement.Time) {
	role := d.doc.Roles[e.Role]
	e.Recommended = d.recommend(role, use, now)
	e.addOutcome(role.Review, d.Roles[e.Role].FirstRound, d.roundStart(e.Role, now), use.Answer, now)
	if !d.isUnderReview(e.Role, use) {
		e.Due = 0
	}
	switch {
	case e.By != "":
	case now < e.Due:
		e.Outcome = Open
	default:
		e.Outcome = ""
	}
}

// isUnderReview reports whether an SSO user has used a role recently enough to appear in its eligibility review. Their
// last grant must be from the current review round or the previous one.
func (d *Detector) isUnderReview(name statement.RoleName, use *use) bool {
	review := d.doc.Roles[name].Review
	return d.Rules >= feature.ReviewAwareAlerts && review != nil && use.Last >= d.roundStart(name, d.Now).Add(-review.Every)
}

// addOutcome sets e.Outcome for the round of the eligibility review that began at the given start time. If a reviewer
// decided to remove the user, that decision also applies to later rounds, until a reviewer makes a new one.
func (e *Eligibility) addOutcome(review *policy.EligibilityReview, first, start statement.Time, last *answer,
	now statement.Time) {
	if e.Since <= start {
		e.Due = start.Add(review.Within)
	}

	switch previous := start.Add(-review.Every); {
	case last != nil && !last.Keep:
		e.Outcome = Remove
		e.By = last.By
		e.Answer = last.Index
	case last != nil && last.At >= start:
		e.Outcome = Keep
		e.By = last.By
		e.Answer = last.Index
	case e.Due == 0:
	case review.SilenceRemoves && max(first, e.Since) <= previous && (last == nil || last.At < previous):
		e.Outcome = Remove
	case now < e.Due:
		e.Outcome = Open
	default:
		e.Outcome = Outcome(review.Silence())
	}
}

// announceRounds raises an alert when a role's periodic eligibility review begins or reaches its deadline. The alert is
// repeated for as long as there are users left to review or remove.
func (d *Detector) announceRounds() {
	for _, name := range lists.SortedKeys(d.Roles) {
		role := d.Roles[name]
		review := d.doc.Roles[name].Review
		if review == nil {
			continue
		}

		d.closeFinishedRound(name)
		start := d.roundStart(name, d.Now)
		due := start.Add(review.Within)
		changed := role.Reminded < start || (role.Reminded < due && d.Now >= due)
		if !changed && d.Now.Sub(role.Reminded) < d.duration(policy.EligibilityDue) {
			continue
		}

		opens := role.Reminded < start
		rest := d.notReviewed(name)
		role.Reminded = d.Now
		counts := map[Outcome]int{}
		for _, e := range d.Eligibilities(name, d.Now) {
			counts[e.Outcome]++
		}
		for _, e := range d.SSOUsers(name, d.Now) {
			if e.Outcome == Open {
				counts[Open]++
			}
		}

		var raised *Alert
		if counts[Open] > 0 {
			raised = d.raise(policy.EligibilityDue, Alert{Role: name, Next: "pim-ssh access eligibility list " + string(name)},
				"the eligibility review of %s is open until %s; users not yet reviewed: %d; the default answer is %s%s", name, due,
				counts[Open], review.Silence(), rest)
		} else if counts[Remove] > 0 {
			raised = d.raise(policy.EligibilityDue, Alert{Role: name, Next: "ask a steward: pim-ssh policy prune"},
				"the eligibility review of %s is complete; users to remove: %d%s", name, counts[Remove], rest)
		} else if opens && rest != "" {
			raised = d.raise(policy.EligibilityDue, Alert{Role: name, Next: "pim-ssh access eligibility list " + string(name)},
				"the eligibility review of %s is due by %s%s", name, due, rest)
		}
		d.replaceReminder(raised, name)
	}
}

// notReviewed returns a suffix for an alert's text that names the role's directory groups and workload identities,
// which reviews do not cover. It returns "" if there are none.
func (d *Detector) notReviewed(name statement.RoleName) string {
	if rest := summary.NotReviewed(d.doc, name, d.Now); rest != "" {
		return "; " + rest
	}
	return ""
}
