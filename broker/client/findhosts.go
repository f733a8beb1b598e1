package client

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"pim-ssh/broker/api"
	"pim-ssh/broker/client/hoststore"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/statement"
)

// Hosts fetches and verifies all enrolled hosts, and saves them for KnownHosts. Hosts that fail verification are left
// out. In a large fleet, use FindHosts.
//
// Once the client has seen a host, the name stays bound to that machine and to its newest SSH host keys. Only an
// operator can change the machine, by signing a removal or a newer enrolment token for the name. A broker therefore
// cannot redirect ssh to another machine by showing an old token or by hiding something. See formeroperators.go for
// hosts whose operator has left.
func (c *Client) Hosts(ctx context.Context) (map[statement.HostName]Host, error) {
	found, err := c.FindHosts(ctx, api.HostFilter{})
	return found.Hosts, err
}

// FoundHosts is the result of FindHosts.
type FoundHosts struct {
	Hosts map[statement.HostName]Host // the verified hosts whose signed names and labels match the filter

	// The remaining fields are unverified.
	Shown    api.Hosts // what the broker sent, which may include other hosts
	Omitted  int       // how many more hosts match, past the filter's limit
	Enrolled int       // how many hosts there are in all
}

// FindHosts is like Hosts, but returns only the hosts that match a filter. Its cost does not grow with the size of the
// fleet. As with Hosts, a broker can hide a host, but cannot invent or change one.
//
// As a side effect, it updates the saved hosts (see KnownHosts) with removals and new SSH host keys. If this client has
// ever fetched the full host list, it also saves newly enrolled hosts. If a host refers to a newer policy revision, it
// calls Update.
func (c *Client) FindHosts(ctx context.Context, filter api.HostFilter) (FoundHosts, error) {
	brokers, err := c.API(ctx)
	if err != nil {
		return FoundHosts{}, err
	}

	store := c.openHosts()
	saved := store.State()
	store.Close()
	search := api.HostSearch{Filter: filter, Since: saved.Progress.Position.Index, Added: saved.Listed > 0}
	needsAll := filter.SelectsAll() || (saved.KnewFleet && saved.Listed == 0) || c.hasNewUnpinnedKey(saved)
	if needsAll {
		// Search for no hosts at all, just to learn the current position in the audit log. The full host list is
		// fetched separately below.
		search = api.HostSearch{Filter: api.HostsNamed()}
	}

	answer, err := brokers.SearchHosts(ctx, search)
	progress := hoststore.Progress{Revision: c.chain.Ref().Revision, Position: answer.Position, Version: answer.Version,
		IsLarge: answer.Enrolled > api.SmallFleet}
	if !answer.Version.IsZero() {
		// answer.Version is a hash of the host list, so it is enough to detect changes. Do not save the audit log index
		// as well: it grows with every event, and would cause a write even if no host changed.
		progress.Position.Index = 0
	}

	missedChanges := c.mayHaveMissedChanges(saved.Progress, answer)
	needsAll = needsAll || answer.Enrolled == 0 || answer.Version != saved.Progress.Version || (search.Added && missedChanges)
	if err == nil && !needsAll {
		err = c.refreshHosts(ctx, brokers, c.staleHosts(filter, answer, missedChanges))
	}

	shown := partOfList(filter, answer)
	if answer.Enrolled > 0 { // zero means that the filter is too long, or that the broker hides the hosts from this user
		shown.progress = progress
	}
	if errors.Is(err, api.ErrCannotSearch) || (err == nil && needsAll) {
		shown.isWhole = true
		shown.Hosts, err = brokers.Hosts(ctx)
		answer = api.HostMatches{Enrolled: len(shown.Hosts.Hosts)}
		if !progress.Version.IsZero() {
			// Save the hash of the list that actually arrived, not the hash that the broker claimed. A false hash from
			// one broker would otherwise keep misleading the client in later searches.
			shown.progress.Version = shown.Version()
		}
	}
	if err != nil {
		return FoundHosts{}, err
	}

	verified, err := c.verifyHosts(ctx, shown)
	return FoundHosts{matching(filter, verified), shown.Hosts, answer.Omitted, answer.Enrolled}, err
}

// mayHaveMissedChanges reports whether the saved hosts may be outdated even after the client has fetched all changes
// since its last search. There are three such cases. The client may have no record of an earlier search. The brokers
// may have been restored from a backup. Or a broker's key may have left the policy, so that broker may have been
// compromised and have hidden changes.
func (c *Client) mayHaveMissedChanges(saved hoststore.Progress, answer api.HostMatches) bool {
	then, isKnown := c.chain.At(saved.Revision)
	if !isKnown || saved.Position.Epoch != answer.Position.Epoch {
		return true
	}
	for name, b := range then.Brokers {
		if c.chain.Current().Brokers[name].Identity != b.Identity {
			return true
		}
	}
	return false
}

// staleHosts returns the hosts whose saved data may be outdated, and that the answer does not include.
func (c *Client) staleHosts(filter api.HostFilter, answer api.HostMatches, missedChanges bool) []statement.HostName {
	store := c.openHosts()
	defer store.Close()
	saved := store.State()
	doc := c.chain.Current()

	stale := hoststore.Rejected.All(store)
	if len(stale) > api.SmallFleet && saved.Progress.Revision == doc.Revision {
		// Do not retry the hosts that failed verification earlier. There are too many of them to fetch again in every
		// command.
		clear(stale)
	}
	for _, name := range answer.Changed {
		if saved.Listed > 0 || hasSeen(store, string(name)) {
			stale[name] = true
		}
	}
	if missedChanges {
		for _, host := range store.Summaries("") {
			stale[host.Name()] = true
		}
	}

	// Mark the saved pool hosts that match the labels as stale, so that any that the broker did not return are looked
	// up by name. Such hosts have probably left their pool. The lookup is needed to be sure, because the broker may
	// have matched the labels under a different policy revision.
	if len(filter.Labels) > 0 && filter.Limit == 0 && filter.Names == nil {
		matches := filter.Matcher()
		for _, pool := range doc.Pools {
			prefix, _, _ := strings.Cut(string(pool.Names), "*")
			for _, host := range store.Summaries(prefix) {
				if matches(host.Name(), nil, host.LabelsUnder(doc)) {
					stale[host.Name()] = true
				}
			}
		}
	}

	for _, view := range answer.Hosts {
		delete(stale, view.Name)
	}
	return lists.SortedKeys(stale)
}

func (c *Client) refreshHosts(ctx context.Context, brokers *api.Client, names []statement.HostName) error {
	if len(names) == 0 {
		return nil
	}
	filter := api.HostsNamed(names...)
	answer, err := brokers.SearchHosts(ctx, api.HostSearch{Filter: filter})
	if err == nil {
		_, err = c.verifyHosts(ctx, partOfList(filter, answer))
	}
	return err
}

func partOfList(filter api.HostFilter, answer api.HostMatches) hostAnswer {
	shown := hostAnswer{Hosts: api.Hosts{Hosts: slices.Concat(answer.Hosts, answer.Rivals), Removed: answer.Removed}, mayUpdate: true}
	if len(filter.Patterns)+len(filter.Labels)+answer.Omitted == 0 && answer.Enrolled > 0 &&
		(filter.Names == nil || len(filter.AnswersTo) == 0) {
		shown.searched = slices.Clone(filter.AnswersTo)
		for _, name := range filter.Names {
			shown.searched = append(shown.searched, string(name))
		}
	}
	return shown
}

// matching removes the hosts that a filter does not select.
func matching(filter api.HostFilter, hosts map[statement.HostName]Host) map[statement.HostName]Host {
	matches := filter.Matcher()
	maps.DeleteFunc(hosts, func(name statement.HostName, h Host) bool { return !matches(name, h.Names()[1:], h.Token.Labels) })
	return hosts
}
