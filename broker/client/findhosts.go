package client

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"pim-ssh/broker/api"
	"pim-ssh/broker/client/hoststore"
	"pim-ssh/broker/statement"
)

// Hosts returns the enrolled hosts that verify, by name, and remembers them for KnownHosts. In a large fleet, use
// FindHosts.
//
// A host that was seen before keeps its identity, with the newest keys that it reported, until an operator signs its
// removal or a newer token for its name. So an old token, or a broker that hides what it showed before, cannot redirect
// ssh to another machine. formeroperators.go has the rules for a former operator's hosts.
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

// FindHosts is Hosts for the hosts that match a filter, and costs the same in a fleet of any size. As with Hosts, a
// broker can hide a host, but cannot invent or change one.
//
// It also keeps KnownHosts up to date: it fetches the known hosts that were removed or have new keys, and new hosts if
// the whole list was ever fetched. If a host refers to a newer policy revision, it calls Update.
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
		search = api.HostSearch{Filter: api.HostsNamed()} // this search only fetches the log position
	}

	answer, err := brokers.SearchHosts(ctx, search)
	progress := hoststore.Progress{Revision: c.chain.Ref().Revision, Position: answer.Position, Version: answer.Version,
		IsLarge: answer.Enrolled > api.SmallFleet}
	if !answer.Version.IsZero() {
		// The list's version already reveals every host change, so drop the index to avoid a save after each unrelated
		// event.
		progress.Position.Index = 0
	}

	missedChanges := c.mayHaveMissedChanges(saved.Progress, answer)
	needsAll = needsAll || answer.Enrolled == 0 || answer.Version != saved.Progress.Version || (search.Added && missedChanges)
	if err == nil && !needsAll {
		err = c.refreshHosts(ctx, brokers, c.staleHosts(filter, answer, missedChanges))
	}

	shown := partOfList(filter, answer)
	if answer.Enrolled > 0 { // zero means that the broker could not search, or hides the hosts from this user
		shown.progress = progress
	}
	if errors.Is(err, api.ErrCannotSearch) || (err == nil && needsAll) {
		shown.isWhole = true
		shown.Hosts, err = brokers.Hosts(ctx)
		answer = api.HostMatches{Enrolled: len(shown.Hosts.Hosts)}
		if !progress.Version.IsZero() {
			// Compute the version locally. A false version from one broker would otherwise still mislead the client
			// later.
			shown.progress.Version = shown.Version()
		}
	}
	if err != nil {
		return FoundHosts{}, err
	}

	verified, err := c.verifyHosts(ctx, shown)
	return FoundHosts{matching(filter, verified), shown.Hosts, answer.Omitted, answer.Enrolled}, err
}

// mayHaveMissedChanges reports whether the saved position is unreliable: there is none, the brokers were restored, or a
// broker's key has left the policy. That broker may have been compromised, and have left changes out.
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
		clear(stale) // there are too many rejected hosts to fetch them again in every command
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

	// If a search by label omits a known pool host, the host has probably left. But the broker may be on another policy
	// revision, so look the host up by name before forgetting it.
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
	return slices.Sorted(maps.Keys(stale))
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
		shown.asked = slices.Clone(filter.AnswersTo)
		for _, name := range filter.Names {
			shown.asked = append(shown.asked, string(name))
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
