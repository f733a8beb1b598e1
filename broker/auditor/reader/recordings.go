package reader

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/auditor/accesscheck"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// Recordings finds and verifies the recordings of a selection.
type Recordings struct {
	*gatherer
	brokers []*brokerStore
}

// Recordings gives access to the session recordings of the selected grants and break-glass sessions. It needs a
// connection to the brokers, and does not work on a local copy of the log.
func (s *Selection) Recordings(ctx context.Context) (*Recordings, error) {
	x, err := s.newGatherer(ctx)
	if err == nil && accesscheck.NeedsAdoptions(x.shared.Chain) {
		err = x.learnAdoptions()
	}
	all := &Recordings{gatherer: x}
	for _, r := range s.logs.All {
		all.brokers = append(all.brokers, &brokerStore{name: statement.BrokerName(r.Name), client: r.api})
	}
	return all, err
}

// learnAdoptions reads when each policy revision was adopted. That shows which retention period applied at what time,
// and so whether brokers were allowed to delete a missing chunk.
func (x *gatherer) learnAdoptions() error {
	err := x.members.readAll()
	if err == nil {
		x.shared.Adopted = x.members.all.Adopted
	}
	if errors.Is(err, ErrNeedsArchive) {
		x.auditLog.logs.incomplete(EventsNotChecked, "", "cannot tell since when the shorter retention of recordings applies: %v", err)
		return nil
	}
	return err
}

// input collects the data that is needed to verify a grant or break-glass session. It also locates that access's
// recordings on the brokers, so that the Stores method can read them until input is called again.
func (s *Recordings) input(ctx context.Context, a *summary.Access) (*gathering, accesscheck.Input, error) {
	alone := []*summary.Access{a}
	g, err := s.begin(alone, alone, a.From)
	if err != nil {
		return nil, accesscheck.Input{}, err
	}
	listed := s.list(ctx, g.subjects[0])
	for _, l := range listed {
		g.subjects[0].addHost(l.Host)
	}
	in, err := g.finish()
	in.ID = a.ID
	in.Listed = listed
	return g, in, cmp.Or(err, ctx.Err())
}

// Each verifies the given grants and sessions, and passes each one to the take function, which can call s.Stores to
// read its recordings. It then does the same for any other grant of which a broker lists recordings.
//
// A grant or session is skipped if the policy and the hosts' reports show that it cannot have recordings. Each returns
// how many were skipped, and a verdict that covers the log, the period's hosts, and everything that was skipped.
func (s *Recordings) Each(ctx context.Context, accesses []*summary.Access, take func(*accesscheck.Access) error) (int, verdict.Verdict, error) {
	gaps, err := s.gaps()
	if err != nil {
		return 0, verdict.Verdict{}, err
	}
	listed := s.listedGrants(ctx)
	skipped, unlogged, err := s.each(ctx, accesses, listed, gaps, take)
	if err != nil {
		return 0, verdict.Verdict{}, err
	}

	verdicts, err := s.verifyAccesses(skipped)
	if err != nil {
		return 0, verdict.Verdict{}, err
	}
	var reasons []verdict.Reason
	for _, a := range skipped {
		reasons = append(reasons, verdicts[a].Reasons...)
	}

	// Handle recordings whose grant is not in the audit log. If the log may have lost that grant, the verdict is
	// incomplete. Otherwise the recording is a forgery.
	for _, id := range unlogged {
		isLost, err := s.auditLog.mayHaveLost(listed[id])
		if err != nil {
			return 0, verdict.Verdict{}, err
		}
		if isLost || slices.ContainsFunc(gaps.Reasons, func(gap verdict.Reason) bool { return string(gap.Grant) == id }) {
			reasons = append(reasons, verdict.Reason{State: verdict.Incomplete, Code: GrantMissing,
				Text: "a broker lists recordings of " + id + ", which cannot be read because the audit log has no such grant"})
		} else if err := take(accesscheck.Open(accesscheck.Input{ID: id, Chain: s.shared.Chain})); err != nil {
			return 0, verdict.Verdict{}, err
		}
	}

	period, err := s.periodVerdict(gaps)
	return len(skipped), Join(period, verdict.Of(reasons...)), err
}

// each verifies the grants and sessions that may have recordings, and passes them to the take function. It returns
// those that it skipped, and the IDs of the grants that have recordings but are not in the audit log.
func (s *Recordings) each(ctx context.Context, accesses []*summary.Access, listed map[string][]statement.Time, gaps Gaps,
	take func(*accesscheck.Access) error) (skipped []*summary.Access, unlogged []string, err error) {
	isAsked := map[string]bool{}
	for _, a := range accesses {
		isAsked[a.ID] = true
	}

	open := func(a *summary.Access) error {
		_, in, err := s.input(ctx, a)
		if err != nil {
			return err
		}
		opened := openAccess(accesscheck.NewLog(in), a, in.Listed)
		opened.Recordings = slices.DeleteFunc(opened.Recordings, func(rec *accesscheck.Recording) bool {
			// Leave out a session that another of the given grants allowed. Its recording is shown with that grant.
			return rec.AllowedBy != a.ID && isAsked[rec.AllowedBy]
		})
		return take(opened)
	}

	for _, a := range accesses {
		_, isListed := listed[a.ID]
		delete(listed, a.ID)
		if s.auditLog.ID == "" && !isListed && !mayBeRecorded(s.shared.Chain, a) {
			skipped = append(skipped, a)
		} else if err := open(a); err != nil {
			return nil, nil, err
		}
	}

	for _, id := range lists.SortedKeys(listed) {
		isFiltered := s.auditLog.Person != "" || s.auditLog.Role != ""
		// The grant is in the log, but the filter on user or role excluded it.
		if isFiltered && gaps.logged[broker.GrantID(id).Stem()] {
			continue
		}
		found, err := s.auditLog.withQuery(summary.Question{ID: id, Host: s.auditLog.Host}).Grants()
		if err == nil && !isFiltered {
			err = open(found[0])
		} else if broker.KindOf(err) == broker.Missing {
			unlogged = append(unlogged, id)
			continue
		}
		if err != nil {
			return nil, nil, err
		}
	}
	return skipped, unlogged, nil
}

// Accesses returns the selected grants and sessions. If a grant is an extension, the earlier grants that it extends are
// inserted before it, because sessions that began under those grants continued under the extension.
func (s *Recordings) Accesses() ([]*summary.Access, error) {
	all, err := s.auditLog.Grants()
	for i := 0; err == nil && i < len(all); {
		extends := string(all[i].Extends)
		if extends == "" || slices.ContainsFunc(all, func(a *summary.Access) bool { return a.ID == extends }) {
			i++
			continue
		}
		var before []*summary.Access
		if before, err = s.auditLog.withQuery(summary.Question{ID: extends, Host: s.auditLog.Host}).Grants(); broker.KindOf(err) == broker.Missing {
			// Skip the earlier grant, because the query is for one host and that grant does not cover it.
			i++
			err = nil
		}
		all = slices.Insert(all, i, before...)
	}
	return all, err
}

// mayBeRecorded reports whether a grant or session could have session recordings, under any policy revision. A grant
// that was used for sudo could have them even if its own role is never recorded, because another grant of the same user
// can require those sudo runs to be recorded.
func mayBeRecorded(chain policy.Chain, a *summary.Access) bool {
	for doc := range chain.Versions(1, policy.TopicRole(a.Role), policy.TopicRecordings) {
		if doc.Roles[a.Role].Record != policy.RecordNone ||
			(doc.Recordings != nil && (a.Kind == summary.ByBreakglass || (a.Kind == summary.ByGrant && a.SudoRuns+a.Outside+a.Recordings > 0))) {
			return true
		}
	}
	return false
}
