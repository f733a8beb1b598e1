package requestview

import (
	"context"
	"fmt"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// Card shows a request in full: what was verified, and then, marked as such, what only the brokers report.
func Card(ctx context.Context, c *cli.Connection, r client.Request) term.Card {
	return CardWithReason(ctx, c, r, "")
}

// CardWithReason is Card with the reason for which the grant was revoked.
func CardWithReason(ctx context.Context, c *cli.Connection, r client.Request, whyRevoked string) term.Card {
	summary := Summarise(c, r)
	r, _ = asDescribed(c, r)
	fields := slices.Concat(summary.fields(StateText(c, r)), []term.Field{
		{Label: "who", Weight: term.Background, Minor: r.SignedIn == nil, Lines: []string{whoText(r)}},
	}, requesterFields(c, r), accessFields(ctx, c, r, term.Background), []term.Field{
		{Label: "requested", Weight: term.Background, InSummary: true, Lines: []string{c.Time(r.Created)}},
		{Label: "expires", Weight: term.Background, Minor: true, Lines: expiresText(c, r)},
		{Label: "signed by", Weight: term.Detail, Minor: true, Tone: term.Faint,
			Lines: append([]string{r.Signer.Key.Label()}, touchText(r.Signer)...)},
		{Label: "for key", Weight: term.Detail, Minor: true, Tone: term.Faint, Lines: cli.Fingerprints(r.Keys)},
	})

	for _, d := range r.Decisions {
		fields = append(fields, decisionFields(c, d, r.State(c.Clock()) == api.Pending)...)
	}
	for _, need := range r.Needs {
		fields = append(fields, term.NewField("needs", need.String()))
	}
	for _, more := range FallbackText(c, r) {
		fields = append(fields, term.Field{Weight: term.Background, Lines: []string{"from " + more}})
	}

	fields = append(fields, outcomeFields(c, r, whyRevoked)...)
	if lines := NewUnverifiedJSON(r).lines(r, c.Policy().Roles[r.Role]); len(lines) > 0 {
		fields = append(fields, term.Field{Label: "brokers", Weight: term.Background, Minor: true, Unverified: true,
			Lines: append([]string{"report the following (unverified):"}, lines...)})
	}
	return term.Card{Title: "request " + string(r.ID()), Fields: fields}
}

// DraftCard shows a request that the user is about to sign.
func DraftCard(ctx context.Context, c *cli.Connection, body statement.Request) term.Card {
	r := client.Request{Request: body, Under: c.Policy()}
	summary := Summary{Sentence: NewSentence(r, c.Clock()), CommandText: r.Command.Text, Reason: r.Reason, Ticket: r.Ticket, Risk: riskOf(r)}
	fields := slices.Concat(summary.fields(""), accessFields(ctx, c, r, 0), []term.Field{
		term.NewField("approvals", ShortApprovals(r.Under, r.Role, r.Person)),
	})
	return term.Card{Title: "new request by " + string(r.Person), Fields: fields}
}

// accessFields returns the card fields that say what access a request gives, where and when. The recorded argument sets
// how prominently to show that sessions are recorded. Callers choose that, because it matters more to a requester than
// to an approver.
func accessFields(ctx context.Context, c *cli.Connection, r client.Request, recorded term.Weight) []term.Field {
	role := RoleOf(r)
	return []term.Field{
		{Label: "role", InSummary: true, Lines: []string{string(r.Role)}, Tone: RoleTone(role)},
		{Label: "purpose", Weight: term.Background, Quoted: true, Lines: cli.NonEmpty(role.Description)},
		hostsField(ctx, c, r),
		{Label: "gives", Verbatim: true, Lines: policyfile.Gives(role), Tone: RoleTone(role)},
		{Label: "recorded", Weight: recorded, Lines: cli.NonEmpty(policyfile.Recorded(role.Record))},
		{Label: "for", Weight: term.Background, Minor: r.Duration <= role.Longest, Lines: []string{durationText(r, role)}},
		{Label: "from", Lines: startText(c, r, role)},
		{Label: "extends", Lines: extendsText(r)},
	}
}

// StateText returns the state of a request, such as "pending". If the request has a grant that is not active, it says
// that too, as in "approved, now revoked".
func StateText(c *cli.Connection, r client.Request) string {
	now := c.Clock()
	switch state := string(r.State(now)); {
	case r.Grant == nil || r.Grant.Phase(now) == broker.PhaseActive:
		return state
	case r.Grant.Phase(now) == broker.PhaseWaiting:
		return state + ", not started yet"
	default:
		return state + ", now " + PhaseText(c, *r.Grant)
	}
}

// expiresText says when the request expires if nobody answers it. It returns nil once there is a grant, because readers
// would mistake the time for the end of the grant.
func expiresText(c *cli.Connection, r client.Request) []string {
	if r.Grant != nil {
		return nil
	}
	return []string{c.Time(r.Expires)}
}

func durationText(r client.Request, role policy.Role) string {
	if role.Longest > 0 && r.Duration > role.Longest {
		return fmt.Sprintf("%s (the role's maximum; %s was requested)", role.Longest.Text(),
			r.Duration.Text())
	}
	return r.Duration.Text()
}

// startText says when a scheduled request would start and end. It returns nil for a request that starts at once.
func startText(c *cli.Connection, r client.Request, role policy.Role) []string {
	if r.At == 0 {
		return nil
	}

	now := c.Clock()
	requested := c.Instant(r.At)
	end := "if granted now, it ends by " + c.Instant(max(r.At, now).Add(min(r.Duration, role.Longest)))
	switch isPending := r.State(now) == api.Pending; {
	// Omit the end time for an extension: the output is already long, and the summary shows the duration.
	case isPending && r.At >= now && r.Extends != "":
		return []string{requested + ", if still allowed then"}
	case isPending && r.At >= now:
		return []string{requested + ", if still allowed then", end}
	case isPending:
		return []string{"when granted, not " + requested + " as requested", end}
	}
	return []string{requested + " was requested"}
}

// extendsText names the grant that this request extends, if any.
func extendsText(r client.Request) []string {
	if r.Extends == "" {
		return nil
	}
	return []string{r.Extends + ", whose sessions stay open"}
}

// touchText describes a signature that was made with a security key or passkey, as in "touched, with user
// verification". It returns nil for an ordinary key.
func touchText(s statement.Signer) []string {
	switch {
	case s.Synced:
		return []string{"with a synced passkey, on " + s.Origin}
	case s.ByPasskey():
		return []string{"with a passkey, on " + s.Origin}
	case !s.Key.SecurityKey():
		return nil
	case s.Verified:
		return []string{"touched, with user verification"}
	}
	return []string{"touched"}
}

// VerdictText is "approved" or "denied".
func VerdictText(v statement.Verdict) string {
	return map[statement.Verdict]string{statement.Approve: "approved", statement.Deny: "denied"}[v]
}

func decisionFields(c *cli.Connection, d client.Decision, pending bool) []term.Field {
	if d.Unverified != nil {
		return []term.Field{term.NewField("unverified",
			fmt.Sprintf("a decision in the name of %s could not be verified and is ignored:", d.Person), d.Unverified.Error())}
	}

	lines := append([]string{fmt.Sprintf("%s, %s", d.Person, c.Time(d.Created))}, touchText(d.Signer)...)
	lines = append(lines, cli.NonEmpty(ProviderOnlyText(d.SignedIn))...)
	if d.Duration > 0 {
		lines = append(lines, "for at most "+d.Duration.Text())
	}
	if d.Hosts != nil {
		lines = append(lines, "only on "+cli.List(d.Hosts))
	}

	if !d.Counts && d.SignedIn != nil {
		lines = append(lines, "ignored: the current policy does not make this SSO user an approver")
	} else if !d.Counts && d.Signer.ByPasskey() {
		lines = append(lines, "ignored: the current policy does not accept this passkey for this role")
	} else if !d.Counts {
		lines = append(lines, "ignored: this user is no longer an approver of this role")
	} else if waits := d.NotAfter.Sub(d.Created); pending && d.Verdict == statement.Approve &&
		waits > client.FilingLife {
		lines = append(lines, "this approval is valid until "+c.Instant(d.NotAfter))
	}

	return []term.Field{
		{Label: VerdictText(d.Verdict), Join: "; ", Lines: lines},
		{Lines: cli.NonEmpty(d.Reason), Quoted: true},
	}
}

// outcomeFields returns the card fields for the result of a request: the grant with its start and end times, or the
// reason why the request cannot be granted.
func outcomeFields(c *cli.Connection, r client.Request, whyRevoked string) []term.Field {
	switch now := c.Clock(); {
	case r.Grant != nil:
		ended := EndedText(c, r)
		for i := range ended {
			ended[i] += cli.Unverified
		}
		return []term.Field{
			{Label: "grant", Minor: true, Lines: []string{fmt.Sprintf("%s, %s", r.Grant.ID, PhaseText(c, *r.Grant))}},
			{Label: "window", Lines: append([]string{windowText(c, *r.Grant)}, cutShortText(c, r)...)},
			{Label: "ended", Lines: ended},
			{Lines: cli.NonEmpty(whyRevoked), Quoted: true},
			{Label: "alert", Lines: alarmText(r), Tone: term.Waiting},
			{Label: "to extend", Weight: term.Background, Minor: true, Lines: extendText(c, r)},
		}
	case r.Invalid != nil:
		return []term.Field{{Label: "no grant", Minor: r.State(now) == api.Denied, Lines: []string{r.Invalid.Error()}}}
	}
	return []term.Field{{Label: "window", Lines: cutShortText(c, r)}}
}

// windowText formats a grant's start and end times. For a scheduled grant it adds how long it is until the start, and
// for an active grant how much time is left.
func windowText(c *cli.Connection, g broker.Grant) string {
	switch {
	case g.Ended != nil:
		return fmt.Sprintf("%s to %s", c.Instant(g.From), c.Instant(g.Until))
	case g.From > c.Clock():
		return fmt.Sprintf("%s to %s", c.Time(g.From), c.Instant(g.Until))
	}
	return fmt.Sprintf("%s to %s", c.Instant(g.From), c.Until(g.Until))
}

// alarmText returns a notice for a grant that was issued without approval and so raised an alert. It returns nil for
// other grants.
func alarmText(r client.Request) []string {
	if !r.Grant.RaisesAlarm(r.Under) {
		return nil
	}
	text := []string{"granted without approval; this raised an alert"}
	if r.Under.Roles[r.Role].Emergency {
		text = append(text, "emergency access: another user must review it after it ends")
	}
	return text
}

// extendText returns the command that extends the grant. It returns nil unless the grant is active, belongs to this
// user and can be extended.
func extendText(c *cli.Connection, r client.Request) []string {
	if !c.Owns(r) || r.IsCommand() || r.Grant.Phase(c.Clock()) != broker.PhaseActive {
		return nil
	}
	return []string{ExtendCommandLine(r)}
}

// EndedText says who ended a grant early, and how. The name comes from the brokers and is unverified.
func EndedText(c *cli.Connection, r client.Request) []string {
	e := r.Grant.Ended
	if e == nil {
		return nil
	}
	how := map[broker.EndedHow]string{broker.EndedByReturn: c.StateOf("returned", r.Command.Text), broker.EndedByRevoke: "revoked"}[e.How]
	switch {
	case how == "":
		return []string{fmt.Sprintf("by %s at %s", e.How, c.Instant(e.At))}
	case r.GrantView.EndedBy == "":
		return []string{fmt.Sprintf("%s at %s", how, c.Instant(e.At))}
	}
	return []string{fmt.Sprintf("%s by %s at %s", how, r.GrantView.EndedBy, c.Instant(e.At))}
}

// IsOpen reports whether a request is pending and can still be granted, or already has a grant that is scheduled or
// active.
func IsOpen(r client.Request, now statement.Time) bool {
	switch r.State(now) {
	case api.Pending:
		return r.Invalid == nil
	case api.Approved:
		phase := r.Grant.Phase(now)
		return phase == broker.PhaseWaiting || phase == broker.PhaseActive
	}
	return false
}

// ExtendCommandLine is the command that asks for more time.
func ExtendCommandLine(r client.Request) string {
	return fmt.Sprintf("pim-ssh extend %s --for %s --why …", cli.ShortID(r.GrantID()), r.Duration.Text())
}
