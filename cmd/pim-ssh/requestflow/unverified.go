package requestflow

import (
	"cmp"
	"context"
	"fmt"

	"pim-ssh/broker"
	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hostview"
	"pim-ssh/cmd/pim-ssh/requestview"
	"pim-ssh/cmd/pim-ssh/term"
)

// unverifiedJSON is what pim-ssh show prints for a grant that cannot be verified. It lacks the usual top-level id and
// phase fields, so that a script cannot mistake it for a valid grant.
type unverifiedJSON struct {
	Grant      broker.GrantID   `json:"unverified_grant"`
	State      string           `json:"state"`
	Cause      string           `json:"cause"`
	Claimed    claimedGrantJSON `json:"brokers_say"`
	Revocation *revocationJSON  `json:"revocation,omitzero"`
}

type claimedGrantJSON struct {
	Person statement.Person     `json:"person"`
	Role   statement.RoleName   `json:"role"`
	Scope  []statement.HostName `json:"scope"`
	Labels map[string]string    `json:"labels,omitempty"`
	Reason string               `json:"reason"`
	Until  statement.Time       `json:"until"`
	Phase  broker.Phase         `json:"phase"`
}

// ShowIfUnverified shows a grant that failed verification because the identity provider's signing key is unavailable.
// The brokers could have forged such a grant, so it returns an error even after showing the grant, to stop scripts from
// relying on it.
func ShowIfUnverified(ctx context.Context, c *cli.Connection, id string, refusal error) error {
	u, found := reader.FindUnverified(ctx, c.Client, id, refusal)
	if !found {
		return refusal
	}

	short := cli.ShortID(u.Stem.Grant())
	refusal = broker.Refusef(broker.KindOf(refusal), "if you do not recognise it: pim-ssh revoke "+short, "%s is unverified", short)
	if !c.JSON() {
		card, _ := unverifiedDetails(ctx, c, u)
		c.Term.Card(card)
		return refusal
	}

	out := newUnverifiedJSON(u)
	out.Revocation = newRevocationJSON(requestview.ConfirmationOfUnverified(ctx, c, u, reader.NewReports(c.Client).OfUnverified(u)))
	return cmp.Or(c.Term.JSON(out), refusal)
}

func newUnverifiedJSON(u reader.UnverifiedGrant) unverifiedJSON {
	r := u.Claimed
	return unverifiedJSON{Grant: u.Stem.Grant(), State: "unverified", Cause: u.Cause.Error(),
		Claimed: claimedGrantJSON{r.Person, r.Role, r.Hosts, r.Labels, r.Reason, u.View.Until, u.View.Phase}}
}

// UnverifiedPage returns the web page for a grant that cannot be verified.
func UnverifiedPage(ctx context.Context, c *cli.Connection, u reader.UnverifiedGrant) requestview.Page {
	card, confirmation := unverifiedDetails(ctx, c, u)
	return requestview.NewPage(requestview.SummariseUnverified(u), card, confirmation)
}

func unverifiedDetails(ctx context.Context, c *cli.Connection, u reader.UnverifiedGrant) (term.Card, requestview.Confirmation) {
	reports := reader.NewReports(c.Client).OfUnverified(u)
	confirmation := requestview.ConfirmationOfUnverified(ctx, c, u, reports)
	card := confirmation.AddTo(requestview.UnverifiedCard(c, u))
	return card.With(hostview.ActivityFields(c, hostview.ReadActivity(ctx, c, reports))), confirmation
}

// HowToEndUnverified returns how the user can end a grant that cannot be verified, or "" if they cannot end it.
func HowToEndUnverified(c *cli.Connection, u reader.UnverifiedGrant) statement.How {
	switch {
	case !u.IsOpen():
	case u.Claimed.Person == c.Person():
		return statement.Return
	case broker.MayRevoke(c.Policy(), c.Person(), u.Claimed.Role):
		return statement.Revoke
	}
	return ""
}

// EndUnverified asks for the user's consent, and then ends a grant that cannot be verified.
func EndUnverified(ctx context.Context, c *cli.Connection, u reader.UnverifiedGrant, how statement.How, reason string,
	consent cli.Consent) error {
	id := u.Stem.Grant()
	if how == "" || how != HowToEndUnverified(c, u) {
		return broker.Refusef(broker.Conflict, "pim-ssh show "+cli.ShortID(id), "%s has ended, or you may not end it", id)
	}
	if err := consent(ctx, requestview.UnverifiedCard(c, u), fmt.Sprintf("%s %s?", how, id)); err != nil {
		return err
	}
	return EndByID(ctx, c, how, string(id), EndFlags{reason: reason})
}
