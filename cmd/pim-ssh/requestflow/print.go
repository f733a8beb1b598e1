package requestflow

import (
	"context"
	"fmt"
	"time"

	"pim-ssh/broker/client"
	"pim-ssh/broker/client/rolehint"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/keys"
	"pim-ssh/cmd/pim-ssh/openssh"
	"pim-ssh/cmd/pim-ssh/requestview"
	"pim-ssh/cmd/pim-ssh/term"
)

// This file prints what happens to a request, from its submission to its grant.

// printRequest prints the id first, then who may approve.
func printRequest(c *cli.Connection, r client.Request) error {
	if c.JSON() {
		if err := c.Term.JSON(newRequestJSON(r, c.Clock())); err != nil {
			return err
		}
	} else if !c.Term.Short() || !c.Term.ShortResults() || c.Quiet {
		c.Term.Result("%s", r.ID())
	}

	needsApproval := len(r.Needs) > 0
	if c.Term.Short() {
		line := fmt.Sprintf("%s: requested %s for %s", cli.ShortID(r.ID()), shortSubject(r.Request), r.Duration.Text())
		if needsApproval {
			line += "; waiting for " + requestview.NeedsText(r.Needs)
		}
		c.Term.Info("%s", line)
	}
	c.Term.Detail("%s on %s for %s", r.Role, cli.Scope(r.Hosts, r.Labels), r.Duration.Text())

	if recorded := policyfile.Recorded(r.Under.Roles[r.Role].Record); recorded != "" {
		c.Term.Info("%s", recorded)
	}
	if r.At > c.Clock() {
		c.Term.Info("starts at %s, if it is still allowed then", c.Time(r.At))
		if needsApproval && r.Expires < r.At {
			c.Term.Info("it expires unless it is approved by %s", c.Time(r.Expires))
		}
	}

	// "match" is the command that ssh itself runs. Someone who only uses plain ssh may not know any pim-ssh command, so
	// always tell them what their approver must run.
	isPlainSSH := c.Command == "match"
	if needsApproval && (isPlainSSH || !c.Term.Short()) {
		c.Term.Info("to approve it, an approver runs:\n  pim-ssh approve %s", cli.ShortID(r.ID()))
	}
	if needsApproval && !c.Term.Short() {
		PrintMissingApprovals(c, r)
	}
	return nil
}

// warnOfBlockedApprovers warns if so many approvers are blocked that the request cannot be approved. That takes an extra
// query to the brokers, so it is done only for a user at a terminal, and not for scripts.
func warnOfBlockedApprovers(ctx context.Context, c *cli.Connection, r client.Request) {
	if len(r.Needs) == 0 || !term.IsTerminal(c.Stderr) {
		return
	}
	if shown, err := c.Find(ctx, string(r.ID())); err == nil && shown.View.ApproversBlocked {
		c.Term.Warn("warning: too many approvers are blocked to approve this%s; ask a steward (%s)", cli.Unverified,
			cli.List(c.Policy().Stewards.People))
	}
}

func warnStillOpen(c *cli.Connection, r client.Request) {
	c.Term.Warn("%s is still open; see pim-ssh status, or run: pim-ssh cancel %[1]s", cli.ShortID(r.ID()))
}

// AwaitDecision waits until a request is granted, and prints approvals as they arrive.
func AwaitDecision(ctx context.Context, c *cli.Connection, r client.Request, timeout time.Duration) (client.Request, error) {
	printed := 0
	return wait(ctx, c, r, timeout, func(r client.Request) {
		for _, d := range r.Decisions[min(printed, len(r.Decisions)):] {
			if d.Unverified != nil {
				c.Term.Warn("a decision in the name of %s cannot be verified: %s", d.Person, d.Unverified)
			} else if len(r.Needs) > 0 || !c.Term.Short() {
				c.Term.Info("%s approved", d.Person)
				PrintMissingApprovals(c, r)
			}
		}
		printed = len(r.Decisions)
	})
}

// PrintMissingApprovals prints which approvals the request still needs. It also lists the fallback approvers, who may approve
// once the request has waited for some time.
func PrintMissingApprovals(c *cli.Connection, r client.Request) {
	if len(r.Needs) > 0 {
		c.Term.Info("waiting for %s …", requestview.NeedsText(r.Needs))
	}
	for _, more := range requestview.FallbackText(c, r) {
		c.Term.Info("  from %s", more)
	}
}

// printGrant tells the user when their new grant ends, and prints the ssh commands that it allows.
func printGrant(c *cli.Connection, r client.Request, where string) error {
	if c.Term.Short() {
		// Use the grant's hosts, because approvers may have allowed fewer than were requested.
		scope := summary.Some(summary.Where(r.Grant.Hosts, r.Grant.Labels), ",")
		c.Term.Info("granted %s on %s until %s", cli.ShortID(r.Grant.ID), scope, grantEnd(c, r))
	}
	c.Term.Detail("granted %s until %s; certificate in: %s", r.Grant.ID, grantEnd(c, r), where)
	printGrantTerms(c, r)
	granted := c.Grants.HostsOf(*r.Grant) // Read the grant's hosts from disk. They were saved when the certificate was fetched.
	if len(r.Grant.Hosts) == 0 {
		c.Term.Info("the grant covers %s with %s now, and any that enrol later", text.Count(len(granted), "host"),
			cli.Scope(nil, r.Labels))
	}

	if c.JSON() {
		return c.Term.JSON(newGrantJSON(r, c.Clock()))
	}

	logins := openssh.LoginCommands(c.Env, *r.Grant, granted)
	if c.Term.ShortResults() {
		logins = logins[:min(len(logins), 1)]
	}
	for _, line := range logins {
		// Write raw bytes, because Term.Result would double the backslash in an account such as CORP\alice.
		c.Term.Bytes([]byte(line + "\n"))
	}

	switch {
	case openssh.IsSetUp(c.Env):
	case where == keys.InAgent:
		c.Term.Info("if ssh cannot find the host or the certificate, run once: pim-ssh login --setup")
	default:
		c.Term.Warn("no ssh-agent has the key; so that ssh finds it, run once: pim-ssh login --setup")
	}
	c.Term.Detail("for more time: %s", requestview.ExtendCommandLine(r))
	return nil
}

// grantEnd formats a grant's end time. It includes the time left only if the grant has started.
func grantEnd(c *cli.Connection, r client.Request) string {
	if r.Grant.From > c.Clock() {
		return c.Instant(r.Grant.Until)
	}
	return c.Until(r.Grant.Until)
}

// printGrantTerms says what is unusual about a new grant.
func printGrantTerms(c *cli.Connection, r client.Request) {
	if s := r.CutShortBy(); s != nil {
		c.Term.Warn("the grant was shortened to %s, because the SSO session of %s expires then", cli.RoughDuration(r.Grant.Until.Sub(r.Grant.From)),
			s.Person)
	}
	if r.Grant.From > c.Clock() {
		c.Term.Detail("it starts at %s, if it is still allowed then", c.Time(r.Grant.From))
	}
	if r.Grant.RaisesAlarm(r.Under) {
		c.Term.Warn("granted without approval; this raises an alert")
	}
	if r.Under.Roles[r.Role].Emergency {
		c.Term.Detail("another user must review it afterwards with: pim-ssh access review %s --why …", cli.ShortID(r.GrantID()))
	}
}

// RequestCommandLine returns the command that requests the same access again.
func RequestCommandLine(r client.Request) string {
	if r.IsCommand() {
		return rolehint.Run(r.Command.Account, r.Hosts[0], r.Role)
	}
	return fmt.Sprintf("pim-ssh request %s --for %s --why …", cli.RoleAndScope(r.Role, r.Hosts, r.Labels), r.Duration.Text())
}

func printAdminGrant(c *cli.Connection, r client.Request) error {
	c.Term.Info("granted %s, which makes you an %s until %s", cli.ShortID(r.Grant.ID), r.Admin, grantEnd(c, r))
	printGrantTerms(c, r)
	if c.JSON() {
		return c.Term.JSON(newGrantJSON(r, c.Clock()))
	}
	c.Term.Detail("for more time: %s", requestview.ExtendCommandLine(r))
	c.Term.Info("when you are done: pim-ssh cancel %s", cli.ShortID(r.GrantID()))
	return nil
}

// warnOfUnmatchedLabels warns if no host has the requested labels. That is not an error, because such hosts may be
// about to enrol.
func warnOfUnmatchedLabels(c *cli.Connection, r Draft) {
	if len(r.Labels) > 0 && len(r.Enrolled.Hosts)+r.Enrolled.Omitted == 0 {
		c.Term.Warn("no host of role %s currently has %s; unless you expect one to enrol, check the spelling with: "+
			"pim-ssh host list", r.Role,
			cli.Scope(nil, r.Labels))
	}
}

// printOwnAccountNotes tells the user about two surprises with their personal Unix account. If the role adds them to a
// Unix group, sessions that they start with that group end with the grant. If the role gives no login, they must
// already have an account on the host.
func printOwnAccountNotes(c *cli.Connection, r client.Request) {
	role := r.Under.Roles[r.Role]
	if r.Extends != "" || r.Admin != "" {
		return
	}
	if len(role.Groups) > 0 {
		c.Term.Info("logins to your own account and sudo commands that you start while you have the group %s end with "+
			"this grant, even if another one allows them; so does any other process that gets the group, such as "+
			"the monitor of a rootless container", text.Join(role.Groups, ", "))
	}
	if len(role.Accounts) == 0 && role.OwnAccount == policy.OwnAccountNone {
		c.Term.Info("this role gives no login; if you have no account on the host, it needs own_account: create or sudo_from")
	}
}
