package client

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client/hoststore"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostaddr"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// VerifyHosts is like Hosts, for a full host list that the caller has already fetched.
func (c *Client) VerifyHosts(shown api.Hosts) (map[statement.HostName]Host, error) {
	// No deadline is needed, because fetching a provider's keys has its own timeout.
	return c.verifyHosts(context.Background(), hostAnswer{Hosts: shown, isWhole: true})
}

// hostAnswer is a full or partial list of hosts from a broker.
type hostAnswer struct {
	api.Hosts
	isWhole   bool
	searched  []string           // the host names that were searched for; any that the broker did not return is not enrolled
	mayUpdate bool               // the client may fetch the policy revisions that the answer refers to
	progress  hoststore.Progress // how up to date the store is after this answer; not saved if progress.Revision is 0
}

// hostMerge merges a broker's list of hosts into the client's host store.
type hostMerge struct {
	client *Client
	chain  policy.Chain
	store  *hoststore.Store
	state  hoststore.State
	shown  hostAnswer
	opened []*openedEnrolment // the decoded enrolments of the hosts in the broker's answer

	// The names that a search covered. If one of them is missing from the answer, that host is not enrolled.
	covered map[statement.HostName]bool
	saved   savedHosts                  // the saved hosts that the answer may change or contradict
	before  hostsByName                 // the saved hosts that still verify
	known   hostsByName                 // the saved hosts after the broker's answer has been applied
	listed  map[statement.HostName]bool // the known hosts that the answer lists

	hasNewRemoval bool
}

// verifyHosts verifies a list of hosts from a broker, merges it into the saved hosts, and returns the hosts that were
// accepted.
func (c *Client) verifyHosts(ctx context.Context, shown hostAnswer) (hostsByName, error) {
	var proofs []statement.Proof
	for _, view := range shown.Hosts.Hosts {
		proofs = append(proofs, view.Enrolment)
	}
	opened := c.enrolments.open(proofs) // slow, so it is done before the store is locked
	if shown.mayUpdate && c.needsNewerPolicy(opened, shown.Removed) {
		_ = c.Update(ctx) // if this fails, the affected hosts get a warning and are fetched again later
	}

	store := hoststore.Edit(c.config.Dir, c.unsavedHosts.Load())
	defer store.Close()
	m := &hostMerge{client: c, chain: c.chain, store: store, state: store.State(), shown: shown, opened: opened,
		covered: map[statement.HostName]bool{}, listed: map[statement.HostName]bool{}}
	verified := m.run(ctx)
	if store.Err != nil {
		return nil, store.Err
	}

	unsaved, err := store.Save()
	hasWarned := c.unsavedHosts.Swap(unsaved) != nil
	if err != nil && !hasWarned {
		c.config.Warn("cannot save the list of hosts, so ssh and break-glass may use outdated host keys: %s", err)
	}
	return verified, nil
}

func (c *Client) needsNewerPolicy(opened []*openedEnrolment, removals []statement.Proof) bool {
	for _, proof := range removals {
		if c.chain.Place(removalIn(proof).Policy) == policy.Ahead {
			return true
		}
	}
	return len(opened) > 0 && c.chain.Place(opened[len(opened)-1].policy) == policy.Ahead
}

func (m *hostMerge) run(ctx context.Context) hostsByName {
	m.saved = m.readAffected()
	m.before = m.client.loadHosts(m.saved)
	m.known = maps.Clone(m.before)

	for name := range hoststore.Rejected.All(m.store) {
		if m.covers(name) {
			hoststore.Rejected.Delete(m.store, name)
		}
	}
	for name, host := range m.before {
		// Releases up to 0.3.0 stored a removal only in the host's own entry. Copy it to the table of removals.
		if host.removal != nil && m.saved[name].IsImported {
			m.applyRemoval(host.removal)
		}
	}

	m.addHosts(ctx)
	for _, proof := range m.shown.Removed {
		m.addRemoval(proof)
	}
	for name := range m.listed {
		if m.known[name].removal != nil {
			m.reject(ignoredHost, name, wasRemoved)
		}
	}
	m.forgetDropped()
	m.ignoreCopiedKeys()

	verified := hostsByName{}
	for name, host := range m.known {
		if m.listed[name] && host.removal == nil {
			verified[name] = host
		}
	}

	if m.shown.isWhole || m.hasNewRemoval {
		m.pruneRemovals()
	}
	if m.shown.isWhole {
		m.state.Listed = max(m.state.Listed, m.chain.Ref().Revision)
		m.notePoolsListed(verified)
	}
	m.putChanges()
	return verified
}

// readAffected loads the saved hosts that the broker's answer may update or conflict with. It looks them up by the
// names and SSH keys inside the signed messages. The broker also sends those values unsigned, but could have falsified
// them there.
func (m *hostMerge) readAffected() savedHosts {
	if m.shown.isWhole {
		m.store.Preload()
		return hoststore.Hosts.All(m.store)
	}

	names := m.shown.searched
	var keys []statement.Key
	for _, opened := range m.opened {
		enrolment, token := opened.claim.Unverified()
		names = append(names, string(token.Name))
		if token.Pool == "" {
			continue
		}
		keys = append(keys, enrolment.HostKeys...)
		if report := m.shown.Hosts.Hosts[opened.index].Rekeyed; report != nil {
			keys = append(keys, summary.Body[statement.Report](*report).HostKeys...)
		}
	}

	for _, name := range names {
		_, bare := hostaddr.Spellings(name)
		m.covered[statement.HostName(bare)] = true
	}
	// Also load each host for which the answer contains a removal. The removal may be for an earlier machine with the
	// same name, so the saved host may still be enrolled. That is why these names are not added to m.covered, where
	// absence from the answer would count as proof that the host is gone.
	for _, proof := range m.shown.Removed {
		names = append(names, string(removalIn(proof).Name))
	}
	return m.store.Find(append(names, movedHosts(m.state, m.chain.Current())...), keys...)
}

// movedHosts returns the hosts whose addresses the policy has changed since the store was saved.
func movedHosts(saved hoststore.State, doc *policy.Document) (names []string) {
	for _, listed := range []map[statement.HostName][]string{saved.Addresses, doc.HostAddresses} {
		for name := range listed {
			if !slices.Equal(saved.Addresses[name], doc.HostAddresses[name]) {
				names = append(names, string(name))
			}
		}
	}
	return names
}

// covers reports whether a host's absence from the broker's answer means that the host is not enrolled. That holds for
// the names that were searched for, and for every name if the answer is the full list. An empty full list proves
// nothing, because brokers show no hosts to a user who has temporarily lost their rights.
func (m *hostMerge) covers(name statement.HostName) bool {
	return m.covered[name] || (m.shown.isWhole && len(m.opened) > 0)
}

// isSavedAhead reports whether a saved host's token refers to a newer policy revision than the client has. That can
// happen if the saved policy was lost. Such a host cannot be used for now, but an older enrolment must not replace it.
func (m *hostMerge) isSavedAhead(name statement.HostName) bool {
	if _, isLoaded := m.before[name]; isLoaded || m.saved[name] == nil {
		return false
	}
	_, token := openEnrolment(m.saved[name].Enrolment).claim.Unverified()
	return token.Deployment == m.chain.Deployment() && m.chain.Place(token.Policy) == policy.Ahead
}

func (m *hostMerge) putChanges() {
	var pools []policy.NamePattern
	for _, pool := range m.chain.Current().Pools {
		pools = append(pools, pool.Names)
	}
	slices.Sort(pools)
	isChanged := !slices.Equal(pools, m.state.Pools)
	m.state.Pools = pools
	m.state.Addresses = m.chain.Current().HostAddresses

	for name := range m.saved {
		if _, isKnown := m.known[name]; !isKnown && !m.isSavedAhead(name) {
			m.store.ReplaceHost(name, nil)
			isChanged = true
		}
	}

	for name, h := range m.known {
		old := m.saved[name]
		if old != nil && !old.IsImported && old.Report == h.report && old.Removal == h.removal &&
			bytes.Equal(old.Enrolment.Payload, h.proof.Payload) && slices.Equal(old.Names, h.Names()) {
			continue
		}
		m.store.ReplaceHost(name, &hoststore.Host{Keys: h.Keys, Enrolment: h.proof, Report: h.report, Removal: h.removal,
			Names: h.Names(), Pool: h.Token.Pool, Labels: h.tokenLabels, Removed: h.removal != nil})
		isChanged = true
	}

	if isChanged {
		m.state.ChangedAt = time.Now() // the real clock, because callers compare this with file times
	}
	if m.shown.progress.Revision != 0 {
		m.state.Progress = m.shown.progress
	}
	m.store.SetState(m.state)
}

// reject warns the user that a broker's data about a host was not accepted, and marks the host to be fetched again. The
// warning is formatted as by fmt.Sprintf(format, name, args...).
func (m *hostMerge) reject(format string, name statement.HostName, args ...any) {
	m.client.config.Warn(format, append([]any{name}, args...)...)
	m.fetchAgain(name)
}

func (m *hostMerge) fetchAgain(name statement.HostName) {
	if _, err := statement.ParseHostName(string(name)); err == nil { // the name comes from a broker and may be invalid
		hoststore.Rejected.Put(m.store, name, true)
	}
}

const (
	ignoredHost = "ignoring host %s, listed by a broker: %s"
	wasRemoved  = "an operator removed it; if a restore has undone that, an operator must remove it again"
)

// shownHost is a verified host from a broker's answer. If the broker also sent a report of the host's new SSH keys,
// that report is included but not yet verified.
type shownHost struct {
	Host
	rekeyed *statement.Proof
}

// addHosts merges the hosts in the broker's answer into the known hosts. The less trusted hosts are added last, so that
// they cannot take a name or address from the others. These are pool hosts, and hosts whose token was signed by a
// former operator.
func (m *hostMerge) addHosts(ctx context.Context) {
	var unpinned, pooled []shownHost
	chain, unfetched := m.chainForNewHosts(ctx)
	for _, opened := range m.opened {
		view := m.shown.Hosts.Hosts[opened.index]
		enrolment, _ := opened.claim.Unverified()
		name := cmp.Or(enrolment.Host, view.Name)
		older, seen := m.before[name]
		isSameIdentity := older.Enrolment.Identity == enrolment.Identity
		host := shownHost{older, view.Rekeyed}
		var err error
		if !seen || older.proof.Hash() != view.Enrolment.Hash() {
			host.Host, err = opened.verify(hostverify.Trust{Chain: chain}, older.hasPoolToken(enrolment.Token))
		}

		switch {
		case err != nil:
			m.reject(ignoredHost, name, explainRefusedHost(err, unfetched))
			if seen && (errors.Is(err, hostverify.ErrNotPinned) || (older.Token.Pool != "" && isSameIdentity)) {
				m.listed[name] = true // ignore the new enrolment, but keep using the saved host
			}
		case hoststore.Removals.Get(m.store, enrolment.Identity) != nil:
			m.reject(ignoredHost, name, wasRemoved)
		case m.isSavedAhead(name):
			m.reject(ignoredHost, name, "you know a machine of that name from a newer policy revision than the broker has")
		case !isSameIdentity && m.mayHaveRemovedToken(host.verified):
			m.reject(ignoredHost, name, "its token is no newer than those of removed machines, so it may have been removed"+renewHint)
		case host.Token.Pool != "":
			pooled = append(pooled, host)
		case host.signed().backing(m.chain) == policy.Backed:
			m.addOperatorsHost(host, unpinnedLimits{})
		default:
			unpinned = append(unpinned, host)
		}
	}

	if len(unpinned) > 0 {
		// These hosts were enrolled by a former operator, and must be in a DNS domain that the client already knows.
		// Apply that rule only if the client has fetched a full host list before, because search results show only some
		// of the fleet's domains.
		knewFleet := len(m.before) > 0 && (m.state.Listed > 0 || m.state.KnewFleet)
		limits := limitsBy(m.known, knewFleet)
		for _, host := range unpinned {
			m.addOperatorsHost(host, limits)
		}
	}
	m.addPoolHosts(pooled)
}

// explainRefusedHost adds advice for the user to an error from verifying a host. The argument "unfetched" is the error
// from fetching identity providers' keys, which may explain why verification failed.
func explainRefusedHost(err, unfetched error) error {
	switch {
	case errors.Is(err, hostverify.ErrNotPinned):
		return errNotPinned
	case errors.Is(err, idtoken.ErrNoKey) && broker.KindOf(unfetched) == broker.Unavailable:
		return fmt.Errorf("%w: %w", err, unfetched)
	case errors.Is(err, idtoken.ErrNoKey):
		return fmt.Errorf("it is unverified until it renews its token (on the host: pim-hostd enrol --pool --renew): %w", err)
	}
	return err
}

func (m *hostMerge) addOperatorsHost(host shownHost, limits unpinnedLimits) {
	name := host.Token.Name
	older, seen := m.known[name]
	if older.proof.Hash() != host.proof.Hash() {
		if err := m.checkNewHost(host.Host, limits); err != nil {
			m.reject(ignoredHost, name, err)
			m.listed[name] = seen
			return
		}
	}
	m.keepNewer(host)
}

// isNewerThan reports whether h has a newer enrolment token than the other host. It compares the tokens' policy
// revisions first, and their times only on a tie. A former operator can put any time in a token, but can only name a
// revision in which they were still an operator.
func (h Host) isNewerThan(other Host) bool {
	return cmp.Or(cmp.Compare(h.Token.Policy.Revision, other.Token.Policy.Revision),
		cmp.Compare(h.Token.Created, other.Token.Created)) > 0
}

// isSameMachine reports whether two enrolments come from the same machine. A machine can enrol twice, for example if
// the brokers forgot it in a restore from a backup.
//
// The identity keys must be equal. So must the tokens, except for pool hosts, which renew their tokens.
func (h Host) isSameMachine(other Host) bool {
	return h.Enrolment.Identity == other.Enrolment.Identity &&
		(h.Enrolment.Token.Hash() == other.Enrolment.Token.Hash() || (h.Token.Pool != "" && other.Token.Pool != ""))
}

// withEnrolmentOf returns h updated with a later enrolment of the same machine. Its key report and removal are kept.
func (h Host) withEnrolmentOf(again Host) Host {
	if again.Enrolment.Created > h.Enrolment.Created {
		h.Token = again.Token
		h.Enrolment = again.Enrolment
		h.verified = again.verified
		h.proof = again.proof
		if h.report == nil {
			h.Keys = again.Keys
		}
	}
	return h
}

// keepNewer adds a host from the broker's answer to the known hosts, and applies any report of new SSH host keys. If a
// different machine is already known under that name, the machine with the newer enrolment token is kept.
func (m *hostMerge) keepNewer(shown shownHost) {
	host := shown.Host
	name := host.Token.Name
	m.listed[name] = true
	switch older, seen := m.known[name]; {
	case seen && host.isSameMachine(older):
		host = older.withEnrolmentOf(host)
	case seen && !host.isNewerThan(older):
		m.reject("ignoring a different machine that the broker lists as %s without a newer token; tell an operator", name)
		return
	}

	host, err := host.withKeys(shown.rekeyed)
	if err != nil {
		m.reject("ignoring new ssh host keys of %s: %s", name, err)
	}
	m.known[name] = host
}
