package reader

import (
	"context"
	"errors"
	"maps"
	"slices"

	"pim-ssh/broker/api"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// This file fetches the enrolments of just those hosts that are needed to verify one grant's reports. A broker gains
// nothing by withholding a host. That host's reports then stay unverified, and do not count as confirming the grant's
// end.

// fetchHosts fetches and verifies the hosts that match a filter.
func (x *Reports) fetchHosts(ctx context.Context, filter api.HostFilter) error {
	if filter.Names != nil {
		filter.Names = lists.Drop(filter.Names, x.hasHost)
		if len(filter.Names) == 0 {
			return nil
		}
	} else if ctx.Value(hostListKey{}) != nil {
		// A search by label may match the whole fleet. So reuse the host list that the web server has already verified;
		// see WithHostList.
		list, err := ReadHostList(ctx, x.client)
		if err == nil {
			maps.Copy(x.hosts, list.listed())
		}
		return err
	}

	found, err := x.findHosts(ctx, filter)
	if err != nil {
		return err
	}
	maps.Copy(x.hosts, listedIn(found.Shown, found.Hosts))
	return nil
}

func (x *Reports) hasHost(name statement.HostName) bool {
	_, has := x.hosts[name]
	return has
}

// fetchScope fetches the hosts that the grant covers, unless it has already done so. If the grant could not be verified
// and its hosts are unknown, it fetches every host.
func (g *GrantReports) fetchScope(ctx context.Context) error {
	if g.hasScope {
		return nil
	}
	var filter api.HostFilter
	if !g.grant.HasOpenHosts() {
		filter = api.HostsNamed(g.grant.Hosts...)
	} else if len(g.grant.Labels) > 0 {
		filter = filter.Under(g.grant)
	}
	err := g.fetchHosts(ctx, filter)
	g.hasScope = err == nil
	return err
}

// fetchReporters fetches the enrolments of the hosts that are named as the senders of reports. Fetching only the
// grant's hosts (fetchScope) is not enough, because a sender may since have lost the grant's labels, or rejoined its
// pool.
func (g *GrantReports) fetchReporters(ctx context.Context, names []statement.HostName) error {
	names = slices.DeleteFunc(names, func(name statement.HostName) bool {
		_, invalid := statement.ParseHostName(string(name))
		return invalid != nil || g.unverified[name] || g.hasHost(name)
	})
	// With many hosts, fetch all of the grant's hosts in one search.
	if len(names) > 0 && len(g.hosts)+len(names) > ManyHosts {
		if err := g.fetchScope(ctx); err != nil {
			return err
		}
	}
	return g.fetchHosts(ctx, api.HostsNamed(names...))
}

// host returns the machine that is currently enrolled under a name.
func (x *Reports) host(trust hostverify.Trust, name statement.HostName) (hostverify.Host, error) {
	listed, isListed := x.hosts[name]
	if !isListed {
		return hostverify.Host{}, errors.New("that host is not enrolled now, or its enrolment is unverified")
	}
	claim, err := hostverify.OpenEnrolment(listed.view.Enrolment)
	if err != nil {
		return hostverify.Host{}, err
	}
	return claim.Verify(trust, true) // fetchHosts has verified this machine
}

// formerlySelected returns the known hosts that matched a grant's labels at the time of the request, but that the
// policy's host_labels has since relabelled. A search would miss those hosts, because it uses only current labels.
func (g *GrantReports) formerlySelected() (names []statement.HostName) {
	then, isKnown := g.client.Chain().At(g.request.Policy.Revision)
	if !isKnown || !g.grant.HasOpenHosts() {
		return nil
	}

	now := g.client.Policy()
	for _, entry := range slices.Concat(then.HostLabels, now.HostLabels) {
		for _, name := range entry.Hosts {
			before, wasListed := then.ListedLabels(name)
			after, isListed := now.ListedLabels(name)
			if wasListed && isListed && maps.Equal(before, after) {
				continue
			}
			known, _ := g.client.KnownHosts(string(name)) // if the file cannot be read, the host is treated as unknown
			host, isHost := known[name]
			token := summary.Body[statement.HostToken](host.Enrolment.Token)
			if isHost && g.grant.Selects(name, then.LabelsOf(name, token.Pool, token.Labels)) {
				names = append(names, name)
			}
		}
	}
	return names
}
