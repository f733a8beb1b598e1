package hostview

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// LabelEffects describes the effects of a revision that changes host labels, as sentences for the user. It is computed
// from the two revisions and from verified enrolments and grants. Brokers can leave out a host or a grant, but cannot
// invent one.
type LabelEffects struct {
	Labels   []string `json:"labels,omitempty"`
	Access   []string `json:"access,omitempty"`   // who can request which role
	Grants   []string `json:"grants,omitempty"`   // effects on running and scheduled grants
	Accounts []string `json:"accounts,omitempty"` // accounts that start or stop requiring a grant or a listed key
	Notes    []string `json:"notes,omitempty"`
}

// Fields returns the effects as part of a card.
func (e LabelEffects) Fields() []term.Field {
	return []term.Field{{Label: "labels", Lines: e.Labels}, {Label: "access", Lines: e.Access},
		{Label: "grants", Lines: e.Grants}, {Label: "accounts", Lines: e.Accounts}, {Label: "notes", Lines: e.Notes}}
}

// relabelled holds two versions of one host: with its current labels, and with the labels that the new policy revision
// gives it.
type relabelled struct{ before, after broker.Host }

// ReadLabelEffects returns the effects of the label changes between two revisions, if there are any. A failure to read
// from the brokers becomes a note instead of an error, because stewards must be able to sign without brokers. c is nil
// if no broker can be contacted.
func ReadLabelEffects(ctx context.Context, c *cli.Connection, before, next *policy.Document) (e LabelEffects) {
	if len(before.People) == 0 || !ChangesLabels(before, next) {
		return e
	}

	const unknown = "cannot show who gains or loses access through the new labels: "
	if c == nil {
		return LabelEffects{Notes: []string{unknown + "no broker was contacted"}}
	}
	seen, err := List(ctx, c)
	if err != nil {
		return LabelEffects{Notes: []string{unknown + err.Error()}}
	}

	var hosts []relabelled
	var labels, accounts, notes hostsByLine
	absent := next.LabelsByHost()
	for _, host := range seen {
		delete(absent, host.Name)
		token := summary.Body[statement.HostToken](host.Enrolled.Enrolment.Token)
		under := func(doc *policy.Document) broker.Host {
			return broker.Host{Name: host.Name, Labels: doc.LabelsOf(host.Name, token.Pool, token.Labels), Admitted: token.AdmittedAt()}
		}
		h := relabelled{under(before), under(next)}
		if maps.Equal(h.before.Labels, h.after.Labels) {
			continue
		}

		hosts = append(hosts, h)
		labels.add(host.Name, "", ": "+describeLabelChange(h.before.Labels, h.after.Labels))
		h.addAccounts(&accounts, before, next)
		if !host.Fresh {
			notes.add(host.Name, "offline hosts keep their old labels and sessions until they reconnect: ", "")
		}
	}

	for _, name := range lists.SortedKeys(absent) {
		if old, wasListed := before.ListedLabels(name); !wasListed || !maps.Equal(old, absent[name]) {
			notes.add(name, "the effects are unknown for hosts that the brokers do not list: ", "")
		}
	}

	e = LabelEffects{Labels: labels.lines(), Accounts: accounts.lines(), Notes: notes.lines()}
	if len(hosts) > 0 {
		e.Access = accessEffects(hosts, before, next, c.Clock())
		e.Grants = grantEffects(ctx, c, hosts, next)
	}
	return e
}

// ChangesLabels reports whether the next revision changes the labels of a named host or of a pool.
func ChangesLabels(before, next *policy.Document) bool {
	for name, pool := range next.Pools {
		if old, existed := before.Pools[name]; existed && !maps.Equal(old.Labels, pool.Labels) {
			return true
		}
	}
	return !maps.EqualFunc(before.LabelsByHost(), next.LabelsByHost(), maps.Equal)
}

// describeLabelChange lists the added, changed and removed labels. It omits unchanged labels, so that hosts with the
// same change share a line.
func describeLabelChange(before, after map[string]string) string {
	var parts []string
	for _, key := range lists.SortedKeys(after) {
		if old, had := before[key]; !had {
			parts = append(parts, key+"="+after[key]+" (new)")
		} else if old != after[key] {
			parts = append(parts, key+"="+after[key]+" (was "+old+")")
		}
	}
	for _, key := range lists.SortedKeys(before) {
		if _, stays := after[key]; !stays {
			parts = append(parts, key+"="+before[key]+" (removed)")
		}
	}
	return strings.Join(parts, ", ")
}

// addAccounts adds a line for each account that starts or stops requiring a grant because of the host's new labels. It
// also notes if personal accounts start or stop accepting only the keys in the policy. These effects apply once the
// host is in enforce mode.
func (h relabelled) addAccounts(to *hostsByLine, before, next *policy.Document) {
	name := h.after.Name
	old := before.GrantOnlyAccounts(name, h.before.Labels)
	now := next.GrantOnlyAccounts(name, h.after.Labels)
	for _, account := range lists.Without(now, old...) {
		to.add(name, string(account)+" becomes grant-only on ", ": its keys and password stop working")
	}
	for _, account := range lists.Without(old, now...) {
		to.add(name, string(account)+" is no longer grant-only on ", ": any keys and password that it has work without a grant")
	}

	onlyListed := func(doc *policy.Document, host broker.Host) bool {
		return doc.ListedKeysOnly != nil && doc.ListedKeysOnly.Hosts.Selects(host.Name, host.Labels)
	}
	was := onlyListed(before, h.before)
	is := onlyListed(next, h.after)
	if is && !was {
		to.add(name, "users' own accounts accept only listed keys on ", "")
	} else if was && !is {
		to.add(name, "users' own accounts are no longer restricted to listed keys on ", "")
	}
}

// accessEffects describes who gains or loses the right to request each role on the hosts.
func accessEffects(hosts []relabelled, before, next *policy.Document, now statement.Time) []string {
	roles := map[statement.RoleName]policy.Role{}
	maps.Copy(roles, before.Roles)
	maps.Copy(roles, next.Roles)

	var gains, losses hostsByLine
	for _, role := range lists.SortedKeys(roles) {
		// Expanding groups into users is slow. Most hosts have the same eligible users and groups as the previous host
		// in the loop, so reuse that host's result when possible.
		var last [2][]policy.Name
		var gained, lost string
		for i, h := range hosts {
			names := [2][]policy.Name{eligibleOn(before.Roles[role], h.before, now), eligibleOn(next.Roles[role], h.after, now)}
			if i == 0 || !reflect.DeepEqual(names, last) {
				old := usersOf(before, names[0])
				new := usersOf(next, names[1])
				last = names
				gained = strings.Join(lists.Without(new, old...), ", ")
				lost = strings.Join(lists.Without(old, new...), ", ")
			}
			if gained != "" {
				gains.add(h.after.Name, gained+" can request "+string(role)+withoutApproval(next.Roles[role])+" on ", "")
			}
			if lost != "" {
				losses.add(h.after.Name, lost+" can no longer request "+string(role)+" on ", "")
			}
		}
	}

	if lines := append(gains.lines(), losses.lines()...); len(lines) > 0 {
		return lines
	}
	return []string{"nobody gains or loses a role"}
}

func withoutApproval(role policy.Role) string {
	if role.NeedsNoApproval() {
		return " (no approval needed)"
	}
	return ""
}

// eligibleOn returns the users and groups that can request a role on a host, now or later.
func eligibleOn(role policy.Role, host broker.Host, now statement.Time) []policy.Name {
	if !role.Hosts.Selects(host.Name, host.Labels) {
		return nil
	}
	names := slices.Clone(role.Eligible)
	for _, e := range slices.Concat(role.Dated, role.Active) {
		if e.Covers(host.Name, host.Labels, max(now, e.From)) {
			names = append(names, e.Who)
		}
	}
	return names
}

// usersOf replaces the policy's groups with their members. Workload identities and SSO groups keep their names.
func usersOf(doc *policy.Document, names []policy.Name) (users []string) {
	for _, name := range names {
		if members, isGroup := doc.Groups[policy.GroupName(name)]; isGroup {
			users = append(users, text.Strings(members)...)
		} else {
			users = append(users, string(name))
		}
	}
	return lists.SortedSet(users)
}

// grantEffects describes how the new labels affect active and scheduled grants. A grant may stop applying to a
// relabelled host, or start applying to it.
func grantEffects(ctx context.Context, c *cli.Connection, hosts []relabelled, next *policy.Document) (lines []string) {
	const unknown = "cannot show which grants end: "
	if !c.Oversees() {
		return []string{unknown + "only operators, auditors and stewards can list all grants"}
	}
	views, err := c.UnverifiedGrants(ctx)
	if err != nil {
		return []string{unknown + err.Error()}
	}

	var changed hostsByLine
	now := c.Clock()
	for _, view := range views {
		if view.Phase != broker.PhaseActive && view.Phase != broker.PhaseWaiting {
			continue
		}
		r, err := c.VerifyGrantView(ctx, view)
		if err != nil || r.Grant == nil {
			lines = append(lines, fmt.Sprintf("cannot verify %s, so it may end too", cli.ShortID(view.ID)))
			continue
		}

		grant := *r.Grant
		later := *r.Grant
		later.Reach = next.Roles[grant.Role].Hosts
		whose := fmt.Sprintf("%s (%s, %s) ", cli.ShortID(grant.ID), grant.Person, grant.Role)
		for _, h := range hosts {
			old := untilOn(grant, h.before)
			new := untilOn(later, h.after)
			switch {
			case old == new || max(old, new) <= now:
			case new <= now:
				changed.add(h.after.Name, whose+"ends on ", ", with its sessions; unless it is revoked, it works there again if the labels change back")
			case old <= now:
				changed.add(h.after.Name, whose+"starts to cover ", "")
			default:
				changed.add(h.after.Name, whose+"lasts until "+c.Time(new)+" instead of "+c.Time(old)+" on ", "")
			}
		}
	}

	lines = append(changed.lines(), lines...)
	if len(lines) > 0 {
		return lines
	}
	return []string{"no running grant is affected by the labels"}
}

// untilOn returns when a grant ends on a host, computed as the host does. It returns zero if the grant does not cover
// the host.
func untilOn(g broker.Grant, host broker.Host) statement.Time {
	if hostverify.CheckHost(g, host) != nil {
		return 0
	}
	return g.On(host).Until
}

// hostsByLine groups hosts by the sentence that applies to them. Sentences keep the order in which they were first
// added.
type hostsByLine struct {
	order []sentence
	hosts map[sentence][]statement.HostName
}

// sentence is a message with a gap for a list of host names, between start and end.
type sentence struct{ start, end string }

func (l *hostsByLine) add(host statement.HostName, start, end string) {
	s := sentence{start, end}
	if l.hosts == nil {
		l.hosts = map[sentence][]statement.HostName{}
	}
	if l.hosts[s] == nil {
		l.order = append(l.order, s)
	}
	l.hosts[s] = append(l.hosts[s], host)
}

func (l *hostsByLine) lines() (lines []string) {
	for _, s := range l.order {
		lines = append(lines, s.start+summary.Some(l.hosts[s], ", ")+s.end)
	}
	return lines
}
