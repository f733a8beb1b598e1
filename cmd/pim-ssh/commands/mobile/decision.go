package mobile

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/requestflow"
	"pim-ssh/cmd/pim-ssh/totpcode"
)

// answerTicket returns the AEAD associated data for encrypting a draft decision. It contains the request ID from the
// URL, so that a draft for one request cannot be submitted for another.
func answerTicket(r *http.Request) purpose[ticket] {
	return purpose[ticket]("answer " + r.PathValue("id"))
}

// draftAnswer verifies the request again, and drafts the approval, denial or revocation that the user chose.
func (s *server) draftAnswer(_ http.ResponseWriter, r *http.Request) (reply, error) {
	c, release, err := s.signedIn(r)
	if err != nil {
		return reply{}, err
	}
	defer release()

	var stem broker.Stem
	var grant broker.GrantID // the grant that "revoke" would end
	var offer offer
	request, err := c.Find(r.Context(), r.PathValue("id"))
	if err == nil {
		stem = request.Dossier.Stem()
		current := requestflow.ReadRelated(r.Context(), c, stem).Current(request, c.Clock())
		grant = current.GrantID()
		offer = offerFor(c, current)
	} else if u, found := reader.FindUnverified(r.Context(), c.Client, r.PathValue("id"), err); found {
		stem = u.Stem
		offer = offerForUnverified(c, u)
		grant = stem.Grant()
	} else {
		return reply{}, err
	}
	// Require the full ID. With only a prefix, a dishonest broker could return a different request from the one that
	// the user saw.
	if r.PathValue("id") != string(stem.Request()) {
		return reply{}, broker.Refusef(broker.Invalid, "", "the full request ID is required")
	}

	action := r.PostFormValue("action")
	reason := strings.Join(strings.Fields(r.PostFormValue("reason")), " ")
	var d client.Draft
	switch {
	case action == "approve" && offer.Approve:
		d, err = draftApproval(c, request, reason, r.PostFormValue("code"))
	case action == "deny" && offer.Deny:
		d, err = c.DraftDecision(request, statement.Decision{Verdict: statement.Deny, Reason: reason})
	case action == "revoke" && offer.Revoke:
		d, err = c.DraftEnd(statement.End{How: statement.Revoke, Grant: string(grant), Reason: reason})
	default:
		return late(r), nil
	}
	if err != nil {
		return reply{}, err
	}
	return s.ask(answerTicket(r), c.Person(), d)
}

func draftApproval(c *cli.Connection, r client.Request, reason, code string) (client.Draft, error) {
	role := c.Policy().Roles[r.Role]
	approval := statement.Decision{Verdict: statement.Approve, Reason: reason}
	if role.ApproverReason && reason == "" {
		return client.Draft{}, broker.Refusef(broker.Invalid, "", "%s requires approvers to give a reason", r.Role)
	}
	if role.Factors.Approve == policy.TOTP {
		approval.Code = totpcode.Normalise(code)
		// Require a TOTP code, unless the role lets a recently entered code count (Factors.Fresh). The brokers then
		// check whether the user's last code is recent enough.
		if approval.Code == "" && role.Factors.Fresh == 0 {
			return client.Draft{}, broker.Refusef(broker.Invalid, "", "%s requires a TOTP code from your authenticator app", r.Role)
		}
	}
	return c.DraftDecision(r, approval)
}

// fileAnswer submits the message that the passkey signed. It redirects to the request's page, which shows the verified
// result.
func (s *server) fileAnswer(_ http.ResponseWriter, r *http.Request) (reply, error) {
	c, release, err := s.signedIn(r)
	if err != nil {
		return reply{}, err
	}
	defer release()

	t, tap, err := s.tapped(answerTicket(r), r)
	if err != nil {
		return reply{}, err
	}
	_, err = c.File(r.Context(), t.Draft, tap)
	s.log.Info("answered", "person", c.Person(), "request", r.PathValue("id"), "kind", t.Draft.Kind, "from", r.RemoteAddr,
		"error", err)

	switch {
	case err == nil:
		return reply{Location: linkOf(r)}, nil
	case broker.KindOf(err) == broker.Conflict:
		return late(r), nil
	case broker.KindOf(err) == broker.Unavailable || errors.Is(err, context.DeadlineExceeded):
		return reply{}, broker.Refusef(broker.Unavailable, "", "reload the page to check whether your decision was "+
			"received: %w", err)
	}
	return reply{}, err
}

func linkOf(r *http.Request) string { return "/r/" + r.PathValue("id") }

// late redirects a user whose decision came too late to the request's page, which shows who acted first.
func late(r *http.Request) reply { return reply{Location: linkOf(r) + "?late"} }
