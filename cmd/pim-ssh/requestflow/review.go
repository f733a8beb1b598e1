package requestflow

import (
	"context"
	"errors"

	"pim-ssh/broker"
	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/client"
	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hostview"
	"pim-ssh/cmd/pim-ssh/requestview"
	"pim-ssh/cmd/pim-ssh/term"
)

// reviewedJSON is what `review -o json` prints.
type reviewedJSON struct {
	Grant broker.GrantID `json:"grant"`
	Index uint64         `json:"index"`
}

// ReviewCard returns a card with a grant and its activity. If the signed request is unavailable, it warns and includes
// what it can.
func ReviewCard(ctx context.Context, c *cli.Connection, stem broker.Stem) (term.Card, error) {
	if r, err := c.Find(ctx, string(stem.Grant())); err == nil {
		activity := hostview.ReadActivity(ctx, c, reader.NewReports(c.Client).Of(r))
		return requestview.Card(ctx, c, r).With(hostview.ActivityFields(c, activity)), nil
	} else if broker.KindOf(err) == broker.Missing {
		c.Term.Warn("the signed request for %s is now only in the audit log: pim-ssh audit show %[1]s", stem.Grant())
	} else if errors.Is(err, idtoken.ErrNoKey) && broker.KindOf(err) == broker.Denied { // The identity provider has retired the signing key that is needed to verify the request.
		c.Term.Warn("%s; see the audit log: pim-ssh audit show %s", err, stem.Grant())
		if u, found := reader.FindUnverified(ctx, c.Client, string(stem), err); found {
			card, _ := unverifiedDetails(ctx, c, u)
			return card, nil
		}
	} else {
		return term.Card{}, err
	}

	activity := hostview.ReadActivity(ctx, c, reader.NewReports(c.Client).OfID(stem.Grant()))
	return term.Card{Title: "grant " + string(stem.Grant()), Fields: hostview.ActivityFields(c, activity)}, nil
}

// SignReview signs and submits the user's review of a grant.
func SignReview(ctx context.Context, c *cli.Connection, stem broker.Stem, why string) error {
	head, err := c.Head(statement.KindReview, client.FilingLife)
	if err != nil {
		return err
	}
	answer, err := c.Submit(ctx, statement.Review{Head: head, Grant: string(stem.Grant()), Reason: why})
	if err != nil {
		return err
	}
	if c.JSON() {
		return c.Term.JSON(reviewedJSON{Grant: stem.Grant(), Index: answer.Index})
	}
	c.Term.Result("%s", stem.Grant())
	c.Term.Info("reviewed")
	return nil
}
