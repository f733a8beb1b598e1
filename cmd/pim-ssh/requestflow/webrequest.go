package requestflow

import (
	"context"
	"fmt"
	"strings"

	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/requestview"
)

// RequestForm is the user's input for a request: ROLE[@SCOPE] or the ID of a grant to extend, plus the options of pim-ssh
// request.
type RequestForm struct{ Subject, Extends, Duration, Reason, Ticket, At, Code string }

func (w RequestForm) draft(ctx context.Context, c *cli.Connection, flags RequestFlags) (statement.Request, error) {
	if w.Extends != "" {
		return DraftExtension(ctx, c, w.Extends, nil, flags)
	}
	role, where, err := ParseScope(w.Subject)
	if err != nil {
		return statement.Request{}, err
	}
	return DraftRequest(ctx, c, role, where, flags)
}

// SubmitForm gets the user's consent and submits a request or extension, without waiting for a decision. CollectIfReady
// fetches the certificate later.
func SubmitForm(ctx context.Context, c *cli.Connection, wish RequestForm, consent cli.Consent) (filed client.Request, err error) {
	if strings.TrimSpace(wish.Reason) == "" {
		return filed, cli.Usage("", "a reason is required; approvers read it before they decide")
	}

	flags := RequestFlags{Duration: wish.Duration, Reason: wish.Reason, Ticket: wish.Ticket, At: wish.At, code: wish.Code,
		filed: func(r client.Request) { filed = r }}
	body, err := wish.draft(ctx, c, flags)
	if err != nil {
		return filed, err
	}

	question := fmt.Sprintf("request %s on %s for %s?", body.Role, cli.ShortScope(body.Hosts, body.Labels),
		body.Duration.Text())
	if err := consent(ctx, requestview.DraftCard(ctx, c, body), question); err != nil {
		return filed, err
	}

	if body, err = RefreshTimestamps(c, body); err == nil {
		err = SubmitOrResume(ctx, c, body, flags)
	}
	return filed, err
}
