package web

import (
	"context"
	"errors"
	"slices"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// standingConsentNote warns the user that confirming one denial or cancellation also lets the browser make later ones
// without a prompt.
var standingConsentNote = term.Field{Label: "note", Tone: term.Waiting, Lines: []string{"After a yes, the browser can deny requests " +
	"and cancel your own access without asking here again, until you stop pim-ssh web."}}

// consentFor returns a function that asks the user to confirm an action, in the terminal or with a security key. The
// "asking" callback runs just before the prompt. The caller must hold the s.keyboard lock.
func (s *server) consentFor(id int, c *cli.Connection, onlyGivesUp bool, asking func()) cli.Consent {
	return func(ctx context.Context, card term.Card, question string) error {
		touch := onlySecurityKeys(c)
		// onlyGivesUp means that the action denies a request or cancels the user's own access. Once the user has
		// confirmed one such action, later ones need no prompt. Turn that shortcut off if they use a security key,
		// which needs a touch for every signature anyway.
		onlyGivesUp := onlyGivesUp && !touch
		isAllowed := onlyGivesUp && s.keyboard.hasStandingConsent
		if onlyGivesUp && !isAllowed {
			card = card.With([]term.Field{standingConsentNote})
		}

		s.actions.change(id, func(a *action) {
			a.Card = card
			a.Question = question
			a.Touch = touch
			a.Agreed = isAllowed
		})

		if isAllowed {
			s.env.Term.StderrCard(card)
			s.env.Term.Warn("%s Yes, as you allowed earlier.", question)
			return nil
		}

		asking()
		if err := s.confirm(ctx, card, question, touch); err != nil {
			return err
		}

		if onlyGivesUp {
			s.keyboard.hasStandingConsent = true
		}
		s.actions.change(id, func(a *action) { a.Agreed = true })
		return nil
	}
}

// answerWithin is how long the user has to confirm a prompt.
const answerWithin = 10 * time.Minute

// confirm shows the card in the terminal, where no web page can change it, and waits for a yes. If touch is set it
// returns at once, because touching the security key is the confirmation.
func (s *server) confirm(ctx context.Context, card term.Card, question string, touch bool) error {
	if touch {
		s.env.Term.StderrCard(card)
		s.env.Term.Warn("%s If so, touch your security key.", question)
		return nil
	}

	asked := s.env.Clock()
	term.DropTypeahead()
	agreed, err := s.env.Term.Confirm(ctx, card, question)
	switch {
	case errors.Is(err, term.ErrNoInput):
		return cli.Denied("run pim-ssh web in a terminal, without --no-input", "nothing was signed: %v", err)
	case err != nil:
		return err
	case !agreed:
		return cli.Denied("", "nothing was signed: you answered no in the terminal")
	case s.env.Clock().Sub(asked).Std() > answerWithin:
		return broker.Refusef(broker.Expired, "", "nothing was signed: the prompt expired because it was not "+
			"answered within %s",
			statement.Seconds(answerWithin.Seconds()).Text())
	}
	return nil
}

// withReason wraps consent so that each confirmation prompt also shows the reason that the user will sign.
func withReason(consent cli.Consent, reason string) cli.Consent {
	return func(ctx context.Context, card term.Card, question string) error {
		return consent(ctx, card.With([]term.Field{{Label: "your reason", Lines: cli.NonEmpty(reason), Quoted: true}}), question)
	}
}

// onlySecurityKeys reports whether every key that could sign for the user here needs a touch.
func onlySecurityKeys(c *cli.Connection) bool {
	if s := c.SignedIn(); s != nil && !(s.Listed && s.Key.SecurityKey()) {
		return false
	}
	listed := c.Policy().People[c.Person()].Keys
	chosen := lists.Keep(listed, func(k statement.Key) bool { return k.Fingerprint() == c.Settings.Key })
	if len(chosen) == 0 { // The user's settings do not select a key by fingerprint, so check all of their keys in the policy.
		chosen = listed
	}
	return len(chosen) > 0 && !slices.ContainsFunc(chosen, func(k statement.Key) bool { return !k.SecurityKey() })
}
