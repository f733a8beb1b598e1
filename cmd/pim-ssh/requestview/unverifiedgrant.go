package requestview

import (
	"context"
	"fmt"

	"pim-ssh/broker"
	"pim-ssh/broker/auditor/reader"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// SummariseUnverified is Summarise for a grant that cannot be verified.
func SummariseUnverified(u reader.UnverifiedGrant) Summary {
	r := u.Claimed
	return Summary{ID: string(u.Stem.Grant()), Role: r.Role, Hosts: r.Hosts, Labels: r.Labels,
		Reason: r.Reason, Created: r.Created, Status: Unverified,
		Sentence: Sentence{Who: r.Person, Verb: "was reportedly granted", What: "the role " + string(r.Role), Where: whereText(r.Hosts, r.Labels)},
		Unusual:  []string{"its window ends at " + u.View.Until.String() + cli.Unverified}}
}

// UnverifiedCard shows what the brokers report of a grant that cannot be verified.
func UnverifiedCard(c *cli.Connection, u reader.UnverifiedGrant) term.Card {
	r := u.Claimed
	return term.Card{Title: "grant " + string(u.Stem.Grant()), Fields: []term.Field{
		{Label: stateLabel, Lines: []string{fmt.Sprintf("unverified; the brokers report it as %.10s", u.View.Phase)}, Tone: term.Waiting},
		term.NewField("cause", u.Cause.Error(), "Hosts that have accepted the grant honour it until it ends."),
		{Label: "brokers", Unverified: true, Lines: []string{"report the following (unverified):",
			"user: " + string(r.Person), "role: " + string(r.Role), "requested hosts: " + cli.Scope(r.Hosts, r.Labels),
			"window: " + c.Instant(u.View.From) + " to " + c.Instant(u.View.Until), "reason:"}},
		{Lines: []string{r.Reason}, Quoted: true, Unverified: true},
	}}
}

// ConfirmationOfUnverified checks whether hosts have confirmed the end of a grant that cannot be verified. It returns
// the zero value if the grant is still open.
func ConfirmationOfUnverified(ctx context.Context, c *cli.Connection, u reader.UnverifiedGrant, reports *reader.GrantReports) Confirmation {
	if u.IsOpen() {
		return Confirmation{}
	}
	return readConfirmation(ctx, c, reports, u.View.Dossier.Ended, broker.SpanOf(u.Claimed).Until)
}
