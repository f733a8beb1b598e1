package hostview

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// Card returns a card with all details of the session.
func (e BreakglassSession) Card(env *cli.Env) term.Card {
	if e.drill != nil {
		return e.drillCard(env)
	}
	over := []string{"the host has not reported a logout yet"}
	switch {
	case e.left.At != 0:
		over = []string{env.Time(e.left.At)}
	case e.view.LeftArchived:
		over = []string{"yes" + cli.Unverified, "the details are only in the archive: pim-ssh audit show " + e.ID()}
	case summary.BreakglassKind(e.entered) == summary.ByGap:
		over = nil
	}

	signed := []string{"the host " + string(e.entered.Host)}
	if e.unverified != nil {
		signed = []string{"a machine that is not currently enrolled as " + string(e.entered.Host) + cli.Unverified}
	}

	fields := []term.Field{
		term.NewField("host", string(e.entered.Host)),
		term.NewField("how", summary.BreakglassKind(e.entered)),
		{Label: "who", Lines: e.credentials()},
		term.NewField("started", env.Time(e.view.At)),
		{Label: "ended", Lines: over},
		{Label: "activity", Lines: e.left.Items},
		{Label: "replay", Lines: e.replays()},
		{Label: "signed by", Lines: signed},
	}
	if e.view.More > 0 {
		fields = append(fields, term.NewField("later",
			fmt.Sprintf("%d more sessions, listed only in the audit log: pim-ssh audit list", e.view.More)))
	}
	return term.Card{Title: "session " + e.ID(), Fields: fields}
}

// plainPath matches paths that need no quoting in a shell. The host chooses the path and a user will paste it into a
// root shell, so no other path is safe to suggest.
var plainPath = regexp.MustCompile(`^/[A-Za-z0-9_./-]+$`)

// replays returns the commands that show the recordings.
func (e BreakglassSession) replays() []string {
	var lines []string
	for _, item := range e.left.Items {
		recording, is := strings.CutPrefix(item, statement.ItemRecording)
		if path, _, _ := strings.Cut(recording, ": "); is && plainPath.MatchString(path) {
			lines = append(lines, fmt.Sprintf("as root on %s: sudoreplay %s", e.entered.Host, path))
		}
	}
	return lines
}

// findBreakglass finds a drill (d-N) or a session (e-N@HOST) by its ID. @HOST may be left out if that is unambiguous.
// If a host name was reused and two sessions have the same ID, the older session is returned.
func findBreakglass(ctx context.Context, c *cli.Connection, id string) (BreakglassSession, error) {
	if err := c.RequireOversight(cli.Missing("pim-ssh inbox", "cannot show %s: only operators, auditors and stewards can "+
		"see break-glass and console sessions", id)); err != nil {
		return BreakglassSession{}, err
	}

	all, _, err := singleSessions(ctx, c)
	if err != nil {
		return BreakglassSession{}, err
	}
	if strings.HasPrefix(id, "d-") {
		all = foldDrills(all, c.Clock())
	}

	var found []BreakglassSession
	for _, e := range all {
		if e.ID() == id || e.entered.Session == id {
			found = append(found, e)
		}
	}

	switch {
	case len(found) == 0:
		return BreakglassSession{}, cli.Missing("pim-ssh inbox", "no break-glass or console session %s is waiting for review", id)
	case found[0].ID() != found[len(found)-1].ID():
		return BreakglassSession{}, broker.Refusef(broker.Conflict, "pim-ssh inbox", "%s could be %s or %s", id, found[0].ID(),
			found[len(found)-1].ID())
	}
	return found[0], nil
}

// ShowBreakglass prints the details of a break-glass or console session.
func ShowBreakglass(ctx context.Context, c *cli.Connection, id string) error {
	e, err := findBreakglass(ctx, c, id)
	if err != nil {
		return err
	}
	if c.JSON() {
		return c.Term.JSON(e.JSON())
	}
	c.Term.Card(e.Card(c.Env))
	return nil
}

// breakglassReviewedJSON is what `review -o json` prints for a break-glass or console session.
type breakglassReviewedJSON struct {
	Entry string `json:"entry"`
	Index uint64 `json:"index"`
}

// ReviewBreakglass shows a break-glass or console session, and signs the user's review of it. The review identifies the
// session by the hash of the host's report.
func ReviewBreakglass(ctx context.Context, c *cli.Connection, id, reason string) error {
	e, err := findBreakglass(ctx, c, id)
	if err != nil {
		return err
	}
	c.Term.StderrCard(e.Card(c.Env))
	if reason, err = c.AskWhy(ctx, reason, "pim-ssh access review "+id); err != nil {
		return err
	}
	return e.Review(ctx, c, reason)
}

// Review signs and submits the review of a session that has already been shown to the user.
func (e BreakglassSession) Review(ctx context.Context, c *cli.Connection, reason string) (err error) {
	var answer api.Answer
	for _, review := range e.reviews() {
		if review.Head, err = c.Head(statement.KindReview, client.FilingLife); err != nil {
			return err
		}
		review.Reason = reason
		if answer, err = c.Submit(ctx, review); err != nil {
			return err
		}
	}

	if c.JSON() {
		return c.Term.JSON(breakglassReviewedJSON{Entry: e.ID(), Index: answer.Index})
	}
	c.Term.Result("%s", e.ID())
	c.Term.Info("reviewed")
	return nil
}
