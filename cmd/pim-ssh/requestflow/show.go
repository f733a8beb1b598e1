package requestflow

import (
	"context"
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/client"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hostview"
	"pim-ssh/cmd/pim-ssh/openssh"
	"pim-ssh/cmd/pim-ssh/requestview"
	"pim-ssh/cmd/pim-ssh/requestview/earlier"
	"pim-ssh/cmd/pim-ssh/term"
)

// details is a request with what brokers and hosts report about its grant.
type details struct {
	client.Request
	reports      *reader.GrantReports
	activity     reader.Activity
	confirmation requestview.Confirmation
	whyRevoked   string
}

// readDetails fetches the activity under a request's grant, such as logins and sudo commands. If the grant ended early,
// it also checks which hosts have confirmed the end. For a grant with many hosts, it verifies those confirmations only
// if verifyHosts is set.
//
// It warns if the state that the brokers report contradicts the signed messages, or if reports from hosts are missing.
func readDetails(ctx context.Context, c *cli.Connection, r client.Request, verifyHosts bool) details {
	state := r.State(c.Clock())
	if r.AwaitsBroker {
		state = api.Approved
	}
	if r.View.State != state {
		c.Term.Warn("the broker reports %s as %s, but the signed messages show that it is %s", cli.ShortID(r.ID()),
			r.View.State, state)
	}
	if r.Grant == nil {
		return details{Request: r}
	}

	r = withEnd(ctx, c, r)
	warnOfHiddenActivity(c, r)
	d := details{Request: r, reports: reader.NewReports(c.Client).Of(r), whyRevoked: whyRevoked(ctx, c, r)}
	isLarge := d.reports.HasManyEnds()
	if isLarge {
		progress := c.Term.Progress("verifying the hosts' reports", 0)
		defer progress.Done()
		d.reports.ShowProgress(progress)
	}

	if verifyHosts {
		d.confirmation = requestview.ConfirmationOf(ctx, c, r, d.reports)
	} else {
		d.confirmation = requestview.QuickConfirmationOf(ctx, c, r, d.reports)
	}
	if isLarge && !verifyHosts {
		d.reports.SkipEnds()
	}

	d.activity = hostview.ReadActivity(ctx, c, d.reports)
	return d
}

// withRelatedEnd adds a warning to a grant that is over, if its sessions may still be running under an extension. That
// is the case if the extension was revoked or cancelled, but some host has not confirmed that. The warning belongs on
// this grant too, because sessions are listed under the grant in which they began.
func (d details) withRelatedEnd(ctx context.Context, c *cli.Connection, related Related) details {
	for _, r := range related.unexpired(c.Clock()) {
		if d.confirmation.Warning != "" || requestview.IsOpen(d.Request, c.Clock()) || r.Grant.Ended == nil || r.Hash == d.Hash {
			continue
		}
		if n := requestview.QuickConfirmationOf(ctx, c, r, reader.NewReports(c.Client).Of(r)); n.Warning != "" {
			n.Warning = CurrentID(r) + ": " + n.Warning
			d.confirmation = n
		}
	}
	return d
}

// PrintInFull prints all details of a request and its grant. With --json, it prints only one of the two: the grant if
// id starts with g-, and otherwise the request.
func PrintInFull(ctx context.Context, c *cli.Connection, r client.Request, id string, verifyHosts bool) error {
	now := c.Clock()
	d := readDetails(ctx, c, r, verifyHosts || c.JSON())
	before, unknown := earlierOf(ctx, c, r)
	related := ReadRelated(ctx, c, r.Dossier.Stem())
	d = d.withRelatedEnd(ctx, c, related)

	switch {
	case !c.JSON():
		card := d.card(ctx, c).With(earlier.Fields(before, unknown))
		continues := term.Field{Label: "note", Lines: related.Continues(c, r.Dossier.Stem()), Tone: term.Waiting}
		// The card's first field is a summary, which may say that this grant is over. If an extension continues the
		// access, say so right after that field.
		card.Fields = slices.Insert(card.Fields, 1, continues)
		c.Term.Card(card)
		return nil
	case r.Grant != nil && strings.HasPrefix(id, "g-"):
		out := newGrantJSON(d.Request, now)
		out.Continues = related.continuation(r.Dossier.Stem(), now)
		out.Activity = hostview.ListActivity(d.activity)
		out.ActivityVerdict = d.activity.Verdict
		out.EndedOn = endedOn(ctx, c, d.reports)
		out.EndNotes = d.reports.NotesOnEnd()
		out.EndedWhy = d.whyRevoked
		out.Revocation = newRevocationJSON(d.confirmation)
		return c.Term.JSON(out)
	}

	out := newRequestJSON(r, now)
	unverified := requestview.NewUnverifiedJSON(r)
	out.Activity = hostview.ListActivity(d.activity)
	out.ActivityVerdict = d.activity.Verdict
	out.Brokers = &unverified
	out.EndNotes = d.reports.NotesOnEnd()
	out.EndedWhy = d.whyRevoked
	out.Revocation = newRevocationJSON(d.confirmation)
	out.Continues = related.continuation(r.Dossier.Stem(), now)
	if unknown == nil {
		out.Earlier = &before
	}
	return c.Term.JSON(out)
}

// Page is what pim-ssh show prints, arranged for a browser.
func Page(ctx context.Context, c *cli.Connection, r client.Request, related Related) requestview.Page {
	d := readDetails(ctx, c, r, true).withRelatedEnd(ctx, c, related)
	p := requestview.NewPage(requestview.Summarise(c, d.Request), d.card(ctx, c), d.confirmation)
	p.Earlier = earlier.NewHistory(earlierOf(ctx, c, r))
	p.Unusual = append(p.Unusual, related.Continues(c, r.Dossier.Stem())...)
	return p
}

func (d details) card(ctx context.Context, c *cli.Connection) term.Card {
	card := requestview.CardWithReason(ctx, c, d.Request, d.whyRevoked)
	if d.whyRevoked != "" && c.Owns(d.Request) {
		card = card.With([]term.Field{term.NewField("next", RequestCommandLine(d.Request))})
	}
	card = d.confirmation.AddTo(card)
	card = card.With([]term.Field{{Label: "at end", Lines: d.reports.NotesOnEnd().Lines, Tone: term.Waiting}})
	return card.With(hostview.ActivityFields(c, d.activity))
}

// endedOn returns the hosts that have signed a report that a grant is over there.
func endedOn(ctx context.Context, c *cli.Connection, reports *reader.GrantReports) []broker.EndedOn {
	ends, err := reports.ReadEndedOn(ctx)
	if err != nil {
		c.Term.Warn("ended_on may lack some hosts: %s", cli.Cause(err))
	}
	return ends
}

// whyRevoked returns the unverified reason for a revocation. It returns "" if the grant was not revoked, or the brokers
// no longer hold it.
func whyRevoked(ctx context.Context, c *cli.Connection, r client.Request) string {
	if r.Grant == nil || r.Grant.Phase(c.Clock()) != broker.PhaseRevoked {
		return ""
	}
	var revocation api.Revocation
	brokers, err := c.API(ctx)
	if err == nil {
		revocation, err = brokers.Revocation(ctx, r.GrantID())
	}
	if err != nil && broker.KindOf(err) != broker.Missing {
		c.Term.Warn("cannot fetch the reason for the revocation (%s); auditors can see it with: pim-ssh audit show %s", err, cli.ShortID(r.ID()))
	}
	return revocation.Why
}

// withEnd asks the brokers who ended a grant, and stores the answer in r.GrantView. The answer is unverified, because
// it comes without that user's signature. If the grant is still open or no broker answers, nothing is added.
func withEnd(ctx context.Context, c *cli.Connection, r client.Request) client.Request {
	if r.Grant.Ended == nil && r.Grant.Phase(c.Clock()) != broker.PhaseLapsed {
		return r
	}
	if brokers, err := c.API(ctx); err == nil {
		r.GrantView, _ = brokers.Grant(ctx, string(r.GrantID()))
	}
	return r
}

// LoginCommands returns the ssh commands with which the user can use a grant. It returns nil unless the grant is active or
// scheduled, and this machine has its certificate.
func LoginCommands(ctx context.Context, c *cli.Connection, r client.Request) []string {
	if r.Grant == nil || !requestview.IsOpen(r, c.Clock()) {
		return nil
	}
	if certificate, _ := c.Grants.Certificate(*r.Grant); certificate == nil {
		return nil
	}
	hosts, _ := c.HostsUnder(ctx, *r.Grant, api.HostFilter{})
	return openssh.LoginCommands(c.Env, *r.Grant, hosts)
}

// earlierOf returns the requester's earlier grants of the same role, to help an approver decide.
//
// There is nothing to decide if the request is the user's own or is no longer pending. The brokers would then answer
// with a broker.Missing error, so earlierOf returns that error without contacting them.
func earlierOf(ctx context.Context, c *cli.Connection, r client.Request) (reader.Earlier, error) {
	if c.Owns(r) || r.State(c.Clock()) != api.Pending {
		return reader.Earlier{}, broker.Refusef(broker.Missing, "", "you cannot approve or deny %s", r.ID())
	}
	return reader.NewReports(c.Client).ReadEarlier(ctx, r)
}
