package requestflow

import (
	"cmp"
	"context"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/grants"
	"pim-ssh/cmd/pim-ssh/requestview"
)

// DraftExtension builds an unsigned request that starts when a grant ends. If only is not empty, it limits the
// extension to those of the grant's hosts. The caller must check the draft, with CheckLimits or FinishDraft.
func DraftExtension(ctx context.Context, c *cli.Connection, id string, only []string,
	flags RequestFlags) (body Draft, _ error) {
	if err := c.WithSignIn(ctx, c.CheckCanSign); err != nil {
		return body, err
	}
	r, related, err := findLastGrant(ctx, c, id, only)
	if err != nil {
		return body, err
	}
	if r.IsCommand() {
		return body, broker.Refuse(broker.Invalid, "command-not-extended", r.GrantID())
	}
	if err := grants.CheckUsable(c, r); err != nil {
		return body, err
	}

	names := r.Grant.Hosts
	if len(only) > 0 {
		if names, err = narrowHosts(ctx, c, r, names, only); err != nil {
			return body, err
		}
	}
	hosts, err := c.HostsNamed(ctx, names...)
	if err != nil {
		return body, err
	}

	if err := SignInToBeEligible(ctx, c, r.Role, flags); err != nil {
		return body, err
	}

	body, err = NewDraft(c, flags, r.Role, names...)
	if err != nil {
		return body, err
	}
	body.Enrolled.Hosts = hosts
	if len(names) == 0 {
		body.Labels = r.Labels
	}
	body.Extends = string(r.GrantID())
	body.At = r.Grant.Until
	body.Expires = min(body.Expires, r.Grant.Until)
	body.Ticket = cmp.Or(body.Ticket, r.Ticket)

	for _, other := range related.Open(c.Clock()) {
		if other.Grant == nil && mayShareHost(other.Hosts, names) && !body.IsSame(other) {
			return body, broker.Refusef(broker.Conflict, "wait for its approval, or withdraw it: pim-ssh cancel "+CurrentID(other),
				"the extension %s is still pending, and a second one would cover the same time", CurrentID(other))
		}
	}
	return body, nil
}

// findLastGrant returns the grant that a new extension should follow. It looks at the grant with the given ID and its
// existing extensions, preferring those that cover the hosts in "only". It picks the one that expires last, because
// extending an earlier one would request time that is already granted.
func findLastGrant(ctx context.Context, c *cli.Connection, id string, only []string) (client.Request, Related, error) {
	var related Related
	typed, err := c.Find(ctx, id)
	if err == nil {
		related = ReadRelated(ctx, c, typed.Dossier.Stem())
	}
	if len(only) == 0 && typed.Grant != nil {
		only = text.Strings(typed.Grant.Hosts)
	}

	covering := related.openGrants(c.Clock()).where(func(r client.Request) bool {
		isMissing := func(host string) bool { return !slices.Contains(r.Grant.Hosts, statement.HostName(host)) }
		return len(r.Grant.Hosts) == 0 || (len(only) > 0 && !slices.ContainsFunc(only, isMissing))
	})
	if last := cmp.Or(covering.last(c.Clock()), related.last(c.Clock())); last != nil {
		id = string(last.GrantID())
	}
	r, err := grants.Find(ctx, c, id)
	return r, related, err
}

// warnOfRunningGrant warns a user who requests a role that they already have. Their open sessions will end with the old
// grant despite the new one, so it suggests pim-ssh extend instead.
func (s *submission) warnOfRunningGrant(ctx context.Context, c *cli.Connection) {
	if s.isResumed || s.Extends != "" || s.Admin != "" {
		return
	}
	// The grants come newest first. Ignore the error, because they are needed only for a warning.
	own, _ := c.Read(ctx, (*api.Client).OwnGrants)
	for _, g := range own {
		body := summary.Body[statement.Request](g.Dossier.Request)
		isRunning := (g.Phase == broker.PhaseActive && !body.IsCommand()) || body.Extends != ""
		isSameAccess := g.Person == s.Person && g.Role == s.Role && mayShareHost(g.Hosts, s.Hosts)
		if g.ID != s.GrantID() && isRunning && isSameAccess && s.At <= g.Until {
			c.Term.Warn("you already have %s until %s, and its sessions end then, even with a new grant; to keep them open: "+
				"pim-ssh extend %s --for %s --why …", g.Role, c.Instant(g.Until), cli.ShortID(g.ID), s.Duration.Text())
			return
		}
	}
}

// pim-ssh status suggests extending a grant that expires within extendNotice.
const extendNotice statement.Seconds = 30 * 60

// printStartsAndEnds prints the start time of each scheduled request or grant. It also points out active grants that
// expire soon, with the command to extend them.
func printStartsAndEnds(c *cli.Connection, open Related) {
	now := c.Clock()
	for _, r := range open {
		if r.Grant == nil {
			if r.At > now {
				c.Term.Info("%s starts at %s, if it is approved", CurrentID(r), c.Time(r.At))
			}
			continue
		}
		left := r.Grant.Until.Sub(now)
		if r.Grant.Phase(now) == broker.PhaseWaiting {
			c.Term.Info("%s starts at %s, if it is still allowed then", CurrentID(r), c.Time(r.Grant.From))
		} else if left <= extendNotice && !r.IsCommand() && !open.hasExtensionOf(r) {
			c.Term.Info("%s expires in %s; to extend it: %s", CurrentID(r), cli.RoughDuration(left), requestview.ExtendCommandLine(r))
		}
	}
}
