package requestflow

import (
	"context"
	"fmt"
	"strings"

	"pim-ssh/broker/client"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/grants"
	"pim-ssh/cmd/pim-ssh/requestview"
)

// RequestForm is the user's input for a request: ROLE[@SCOPE] or the ID of a grant to extend, plus the options of pim-ssh
// request.
type RequestForm struct {
	Subject, Extends string
	RequestFlags
}

func (w RequestForm) draft(ctx context.Context, c *cli.Connection) (Draft, error) {
	if w.Extends != "" {
		return DraftExtension(ctx, c, w.Extends, nil, w.RequestFlags)
	}
	role, where, err := ParseScope(w.Subject)
	if err != nil {
		return Draft{}, err
	}
	return DraftRequest(ctx, c, role, where, w.RequestFlags)
}

// SubmitForm gets the user's consent and submits a request or extension, without waiting for a decision. CollectIfReady
// fetches the certificate later.
func SubmitForm(ctx context.Context, c *cli.Connection, wish RequestForm, consent cli.Consent) (none client.Request, _ error) {
	if strings.TrimSpace(wish.Reason) == "" {
		return none, cli.Usage("", "a reason is required; approvers read it before they decide")
	}
	body, err := wish.draft(ctx, c)
	if err != nil {
		return none, err
	}
	if err := CheckLimits(c, body); err != nil {
		return none, err
	}

	question := fmt.Sprintf("request %s on %s for %s?", body.Role, cli.ShortScope(body.Hosts, body.Labels),
		body.Duration.Text())
	if err := consent(ctx, requestview.DraftCard(ctx, c, body.Request), question); err != nil {
		return none, err
	}
	if err := body.RefreshTimestamps(c); err != nil {
		return none, err
	}

	s := submission{draft: body}
	pending, _ := grants.FindPending(ctx, c, body.IsSame) // the brokers refuse a duplicate anyway
	if err := s.begin(ctx, c, pending, Submit); err != nil {
		return none, err
	}
	s.warnOfRunningGrant(ctx, c)
	return s.Request, s.saveKey(c)
}
