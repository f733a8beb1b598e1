package cluster

import (
	"cmp"
	"context"
	"slices"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/lib/backoff"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/protocol/invite"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/policyedit"
	"pim-ssh/cmd/pim-ssh/term"
)

// The timeout and polling interval with which `pim-ssh cluster add` waits for new brokers to copy the audit log.
const (
	catchUpTimeout = 2 * time.Minute
	catchUpEvery   = 500 * time.Millisecond
)

// addedJSON is what cluster add CODE prints with --json.
type addedJSON struct {
	Brokers []statement.BrokerName `json:"brokers"`
	State   string                 `json:"state"` // "added", or the pending revision's state: "waiting" or "announced"
}

// addByJoinCodes implements cluster add with join codes. It adds each new broker to the policy, sends it that policy, and
// makes it a cluster member. Each step checks whether it has already been done, so the command can be rerun without
// saving its progress.
func addByJoinCodes(ctx context.Context, env *cli.Env, flags changeFlags, args []string) error {
	if flags.disk != "" {
		return cli.Usage("leave out --disk", "--disk cannot be used with a join code")
	}
	lines, err := cli.ReadJoinCodes(args, invite.Broker)
	if err != nil {
		return err
	}

	c, err := env.Connect(ctx)
	if err != nil {
		return err
	}
	added, err := meetAll(ctx, c, lines)
	if err != nil {
		return err
	}

	result := addedJSON{State: "added"}
	for _, b := range added {
		result.Brokers = append(result.Brokers, b.Name)
	}
	if pending, err := listInPolicy(ctx, c, flags.edit, added); err != nil {
		return err
	} else if pending != "" {
		result.State = pending
		c.Term.Warn("not added yet: run this command again once the revision is in effect")
		warnOfExpiringJoinCodes(c, lines)
		return printAdded(c, result)
	}

	if err := c.CheckAdmin(statement.Operator); err != nil {
		c.Term.Warn("the policy lists %s; to finish, an operator must run this command with the same join codes", cli.List(result.Brokers))
		return err
	}
	for _, b := range added {
		if err := admit(ctx, c, flags, b); err != nil {
			return err
		}
	}

	if err := awaitMembers(ctx, c, flags.membership(), result.Brokers); err != nil {
		return err
	}
	return printAdded(c, result)
}

// warnOfExpiringJoinCodes warns if a join code will expire before the policy revision that adds its broker can take effect
// (see stewards.delay). The user has to repeat `cluster add` at that point, and would then need new join codes.
func warnOfExpiringJoinCodes(c *cli.Connection, lines []invite.Line) {
	from := c.Clock().Add(c.Policy().Stewards.Delay)
	if waiting := c.WaitingRevision(); waiting != nil {
		from = waiting.From
	}
	if slices.ContainsFunc(lines, func(line invite.Line) bool { return line.Expires <= from }) {
		c.Term.Warn("the join codes expire before the revision can take effect; when it has, repeat pim-brokerd setup on the new " +
			"brokers, which keep their keys, and use the new join codes")
	}
}

// meetAll contacts and verifies the broker of every join code first, so that nothing is signed if one of them is
// unusable.
func meetAll(ctx context.Context, c *cli.Connection, lines []invite.Line) ([]*api.InvitedBroker, error) {
	views, err := brokerViews(ctx, c)
	if err != nil {
		return nil, err
	}

	var all []*api.InvitedBroker
	taken := map[statement.BrokerName]policy.Broker{}
	for _, line := range lines {
		b, err := api.MeetBroker(ctx, line)
		if err != nil {
			return nil, cmp.Or(line.Check(invite.Broker, c.Clock()), err)
		}
		if !b.BelongsTo(c.Chain().Deployment()) {
			if err := b.CheckJoinCode(c.Clock()); err != nil {
				return nil, err
			}
		}

		other, isTwice := taken[b.Name]
		// A broker name counts as taken only while that broker is a cluster member.
		if view := views[b.Name]; view.IsMember() && view.Membership != api.MembershipLeaving {
			other = cmp.Or(other, c.Policy().Brokers[b.Name])
		}
		if cmp.Or(other, b.Entry()) != b.Entry() {
			return nil, broker.Refusef(broker.Conflict, "pim-ssh cluster remove "+string(b.Name)+", if the new broker replaces it; "+
				"otherwise choose another name on the new broker: pim-brokerd setup --address "+line.Address+" --name NAME",
				"there is already a broker %s, at %s, with other keys or another address", b.Name, other.Address)
		}
		if !isTwice {
			taken[b.Name] = b.Entry()
			all = append(all, b)
		}
	}
	return all, nil
}

// listInPolicy proposes a policy revision that adds the new brokers. It returns "" if they are now in the current
// policy. Otherwise it returns the pending revision's state: "waiting" or "announced".
func listInPolicy(ctx context.Context, c *cli.Connection, flags cli.EditFlags, added []*api.InvitedBroker) (pending string, err error) {
	change := func(e *policyfile.Editor, doc *policy.Document) error {
		for _, b := range added {
			if doc.Brokers[b.Name] != b.Entry() {
				e.AddBroker(b.Name, b.Entry())
			}
		}
		return nil
	}

	// If the signed policy already lists the new brokers, the edit below only updates the local policy.yaml. That
	// update is optional, so skip it if the operator has no usable copy of the file.
	isListed := !slices.ContainsFunc(added, func(b *api.InvitedBroker) bool { return c.Policy().Brokers[b.Name] != b.Entry() })
	if isListed && policyedit.CheckEditable(ctx, c, flags, change) != nil {
		return "", nil
	}

	outcome, err := policyedit.Edit(ctx, c, flags, change)
	if err != nil || outcome.InForce() {
		return "", err
	}
	return outcome.State, nil
}

// admit makes a new broker a cluster member, once the policy lists it. It first sends the broker the policy. The broker
// then creates its storage and returns that storage's disk ID, which is needed to add it to the cluster.
func admit(ctx context.Context, c *cli.Connection, flags changeFlags, b *api.InvitedBroker) error {
	if b.IsWaiting() {
		if err := b.HandOver(ctx, api.Handover{Policies: c.Chain().Export(), Join: true}); err != nil {
			return err
		}
	}

	views, err := brokerViews(ctx, c)
	if err != nil {
		return err
	}
	// There is nothing to do if the broker is already a member with this disk ID.
	//
	// For a broker that founded the cluster, the comparison proves nothing. view.Disk is then just the ID that the
	// broker reports now, which may not be the disk with which it became a member. So always submit the change for such
	// a broker, and let the cluster decide.
	if view := views[b.Name]; view.Disk == b.Disk && !view.Founding &&
		(view.Membership == flags.membership() || (view.Membership == api.MembershipCatchingUp && !flags.watching)) {
		return nil
	}
	_, err = submitChange(ctx, c, statement.Cluster{Action: statement.AddBroker, Broker: b.Name, Disk: b.Disk,
		Watching: flags.watching, Reason: flags.why})
	return err
}

// membership returns the membership that a broker will have once it is added.
func (flags changeFlags) membership() api.Membership {
	if flags.watching {
		return api.MembershipWatching
	}
	return api.MembershipVoter
}

func brokerViews(ctx context.Context, c *cli.Connection) (map[statement.BrokerName]api.BrokerView, error) {
	shown, err := c.Read(ctx, (*api.Client).Cluster)
	views := map[statement.BrokerName]api.BrokerView{}
	for _, view := range shown.Brokers {
		views[view.Name] = view
	}
	return views, err
}

// awaitMembers waits until all the named brokers are reachable and have the wanted membership.
func awaitMembers(ctx context.Context, c *cli.Connection, wanted api.Membership, names []statement.BrokerName) error {
	c.Term.Info("waiting for %s to copy the audit log", cli.List(names))
	for end := time.Now().Add(catchUpTimeout); ; {
		views, err := brokerViews(ctx, c)
		late := slices.IndexFunc(names, func(name statement.BrokerName) bool {
			return views[name].Membership != wanted || !views[name].Reachable
		})
		switch {
		case err == nil && late < 0:
			warnAfterAdding(ctx, c)
			return nil
		case err != nil && broker.KindOf(err) != broker.Unavailable:
			return err
		case time.Now().Before(end) && backoff.Sleep(ctx, catchUpEvery):
		case err != nil:
			return err
		default:
			return cli.Invalid("check that the brokers can reach each other, with pim-ssh cluster status; to keep waiting, run "+
				"this command again", "%s was added, but is not ready yet: %s", names[late],
				cmp.Or(views[names[late]].Why, "it is still copying the audit log"))
		}
	}
}

// warnAfterAdding warns about weaknesses that would matter if the leader failed: too few voters, brokers that cannot
// reach each other, and brokers with different notification destinations.
func warnAfterAdding(ctx context.Context, c *cli.Connection) {
	brokers, err := c.API(ctx)
	if err != nil {
		return
	}
	shown, _ := brokers.ClusterWithLinks(ctx) // Ignore errors: the broker has been added, so the command must not fail now.

	for i, b := range shown.Brokers {
		if b.Membership == api.MembershipCatchingUp { // Count a broker that is catching up as a voter, because it will soon be one.
			shown.Brokers[i].Membership = api.MembershipVoter
			shown.Brokers[i].RefusedBy = nil // ignore connections that were refused before the broker was added
		}
	}

	if len(shown.Voters()) == 2 {
		c.Term.Warn("warning: with two voting brokers, nobody can get new access if either of them fails; add a third")
	}
	warnOfBrokenLinks(c.Env, shown)
	if err := brokers.CheckDestinations(ctx); broker.KindOf(err) == broker.Invalid {
		c.Term.Warn("warning: %v; give every broker the same destinations and credentials, then run: pim-ssh alerts notify test", err)
	}
}

func printAdded(c *cli.Connection, result addedJSON) error {
	if c.JSON() {
		return c.Term.JSON(result)
	}
	if result.State != "added" {
		return nil
	}
	for _, name := range result.Brokers {
		c.Term.Result("%s", name)
	}
	c.Term.Info("added %s; check with: pim-ssh cluster status",
		term.Strong(cli.List(result.Brokers)))
	return nil
}
