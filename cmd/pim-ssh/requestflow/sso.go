package requestflow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// This file makes sure, before anything is signed, that the user has the SSO session that a request or approval needs.

// SignInToBeEligible runs an SSO login if the user cannot request the role without one, and fails unless they
// are eligible then. The login also asks for everything else that the role requires, such as MFA, so that the user is not
// sent to the browser a second time.
func SignInToBeEligible(ctx context.Context, c *cli.Connection, name statement.RoleName, flags RequestFlags) error {
	_, known := c.Policy().Roles[name]
	err := c.WithSignIn(ctx, func() error {
		if !known || (!needsSignIn(c.CheckCanSign()) && !SSOMayMakeEligible(c, name)) {
			return nil
		}
		body, err := NewDraft(c, flags, name)
		if err == nil {
			_, err = c.SignInToAsk(body.Request)
		}
		return err
	})
	return cmp.Or(err, CheckEligible(c, name))
}

// SSOMayMakeEligible reports whether logging in with SSO could make the user eligible for a role. That is so if the
// role is open to SSO groups, and the user has no SSO session yet that lists their groups.
func SSOMayMakeEligible(c *cli.Connection, name statement.RoleName) bool {
	doc := c.Policy()
	groups := policy.DirectoryGroups(doc.Roles[name].AskerNames())
	if len(groups) == 0 || doc.SignInOf(c.Person()) != nil || doc.Eligible(c.Person(), name) {
		return false
	}
	_, err := c.SignInToAsk(statement.Request{Role: name})
	return needsSignIn(err)
}

func needsSignIn(err error) bool { return errors.As(err, new(*client.SignInError)) }

// SignInToRequest runs an SSO login if the request needs one. A login takes time, so afterwards it refreshes the
// draft's timestamps.
func SignInToRequest(ctx context.Context, c *cli.Connection, body *Draft) error {
	before, _ := c.LastSignIn()
	err := signInFor(ctx, c, body.Request, true, func() (*policy.SignIn, error) { return c.SignInToAsk(body.Request) })
	if after, _ := c.LastSignIn(); err != nil || after == before {
		return err
	}
	if err := body.RefreshTimestamps(c); err != nil {
		return err
	}
	return CheckEligible(c, body.Role)
}

// signInToDecide runs an SSO login if the decision needs one.
func signInToDecide(ctx context.Context, c *cli.Connection, r client.Request, decision statement.Decision, yes bool) error {
	window := r.Request
	if decision.Duration > 0 {
		window.Duration = decision.Duration
	}
	if decision.Verdict == statement.Deny {
		window.At = 0
		window.Duration = 0
	}
	return signInFor(ctx, c, window, !yes, func() (*policy.SignIn, error) { return c.SignInToDecide(r, decision.Verdict) })
}

// We suggest a new SSO login only if it would extend the user's session by at least worthSigningIn.
const worthSigningIn statement.Seconds = 5 * 60

// signInFor runs an SSO login if a request or decision needs one. A grant cannot outlast the SSO session, so if the
// session would expire first, signInFor warns and offers a new login.
//
// The restsOn callback must return the SSO session that the request or decision would use, nil if none is needed, or an
// error if the user has to log in first.
func signInFor(ctx context.Context, c *cli.Connection, r statement.Request, mayAsk bool,
	restsOn func() (*policy.SignIn, error)) error {
	var s *policy.SignIn
	check := func() (err error) { s, err = restsOn(); return err }
	if err := c.WithSignIn(ctx, check); err != nil || s == nil {
		return err
	}

	now := c.Clock()
	from := max(now, r.At)
	if from.Add(r.Duration) <= s.Until {
		return nil
	}

	c.Term.Warn("the grant will be shortened: the SSO session of %s expires at %s, so it can last at most %s instead of %s", s.Person,
		c.Instant(s.Until), cli.RoughDuration(s.Until.Sub(from)), r.Duration.Text())
	if s.Machine || now.Sub(s.At) < worthSigningIn {
		return nil
	}

	need := client.SignInNeed{Issuer: s.Issuer, Fresh: true, SecondFactor: s.SecondFactor, Left: from.Sub(now) + r.Duration}
	if !mayAsk || !c.MaySignIn() {
		c.Term.Warn("for a longer grant, first run: %s", c.LoginCommand(need))
		return nil
	}

	answer, err := c.Term.Ask(ctx, "log in with SSO again to get a longer grant? [y/N]")
	if err != nil || !slices.Contains([]string{"y", "yes"}, strings.ToLower(answer)) {
		return context.Cause(ctx)
	}
	if err := c.Env.SignIn(ctx, c, need); err != nil {
		return err
	}
	return signInFor(ctx, c, r, false, restsOn)
}

// groupsHint adds a suggestion to log in again to the hint, if any of the names is an SSO group. That helps a user who
// has just been added to the group, because their SSO token still lists the groups that they had when they logged in.
func groupsHint(c *cli.Connection, hint string, names []policy.Name) string {
	groups := policy.DirectoryGroups(names)
	if s := c.SignedIn(); len(groups) == 0 || (s != nil && s.Machine) {
		return hint
	}
	issuer, _ := groups[0].Issuer()
	again := client.SignInNeed{Issuer: issuer, Fresh: c.Policy().SignInOf(c.Person()) != nil}
	which := text.Join(groups, " or ")
	if len(groups) > 3 {
		which = "one of the groups"
	}
	return fmt.Sprintf("%s; if you are now a member of %s, run: %s", hint, which, c.LoginCommand(again))
}

// checkInboxSession returns an error if requests may be missing from the inbox because the user's SSO session has
// expired. This affects a user who has a key in the policy and is an approver through an SSO group. Their key still
// lets them read the inbox, but without a session they do not see that group's requests.
func checkInboxSession(c *cli.Connection) error {
	s := c.SignedIn()
	if s == nil || c.Clock() < s.Until || !c.SignsByListedKey() {
		return nil
	}
	if groups := s.Among(allApprovers(c.Policy())).Groups; len(groups) > 0 {
		return fmt.Errorf("your SSO session expired at %s, so requests waiting for %s are not listed; run: %s", c.Instant(s.Until), cli.List(groups),
			c.LoginCommand(client.SignInNeed{Issuer: s.Issuer}))
	}
	return nil
}

func allApprovers(doc *policy.Document) []policy.Name {
	var names []policy.Name
	for _, role := range doc.Roles {
		names = append(names, role.ApproverNames()...)
	}
	return names
}
