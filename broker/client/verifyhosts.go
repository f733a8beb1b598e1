package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client/hostaddr"
	"pim-ssh/broker/hostverify"
	"pim-ssh/broker/idtoken"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// VerifyHosts is Hosts for an answer that the caller has already.
func (c *Client) VerifyHosts(shown api.Hosts) (map[statement.HostName]Host, error) {
	// fetching a provider's keys has a timeout of its own
	return c.verifyHosts(context.Background(), hostAnswer{Hosts: shown, isWhole: true})
}

// hostAnswer is what a broker shows: the whole list of hosts, or a part.
type hostAnswer struct {
	api.Hosts
	isWhole bool
	asked   []string // in a part: if a host with one of these names is missing, it is not enrolled
}

// coveredNames returns the names about which a part of the list is complete: those that were asked for, and the signed
// names of the hosts in it. A removal covers no name, because it may be that of an earlier machine.
func (a hostAnswer) coveredNames(opened []openedEnrolment) []string {
	names := slices.Clone(a.asked)
	for _, o := range opened {
		_, token := o.claim.Unverified()
		names = append(names, string(token.Name))
	}
	return names
}

// covers returns a test of whether the answer would list the host of a pool with that name, if it were enrolled.
func (a hostAnswer) covers(opened []openedEnrolment) func(statement.HostName) bool {
	if a.isWhole {
		return func(statement.HostName) bool { return true }
	}
	isCovered := map[statement.HostName]bool{}
	for _, name := range a.coveredNames(opened) {
		_, bare := hostaddr.Spellings(name)
		isCovered[statement.HostName(bare)] = true
	}
	return func(name statement.HostName) bool { return isCovered[name] }
}

// verifyHosts compares the shown hosts with the saved ones, saves the result, and returns those that verify.
func (c *Client) verifyHosts(ctx context.Context, shown hostAnswer) (map[statement.HostName]Host, error) {
	views := shown.Hosts.Hosts
	proofs := make([]statement.Proof, len(views))
	for i, view := range views {
		proofs[i] = view.Enrolment
	}
	opened := c.enrolments.open(proofs) // the costly part, so other commands do not wait for it
	unlock, err := c.lock()
	if err != nil {
		return nil, err
	}
	defer unlock()
	store, err := c.openHostsToWrite()
	if err != nil {
		return nil, err
	}
	defer store.Close()
	saved, err := proofsToCompare(store, shown, opened)
	if err != nil {
		return nil, err
	}
	known := c.verifySaved(saved)
	if !shown.isWhole && len(known)+len(views)+len(shown.Removed) == 0 {
		return known, store.Update(nil, nil, c.poolPatterns())
	}
	removed, err := c.readRemovals()
	if err != nil {
		return nil, err
	}
	removed.putKnown(c.chain.Current(), known)
	listed, before := c.chain.Ref().Revision, maps.Clone(known) // only a whole list may bring a former operator's hosts
	if shown.isWhole {
		listed = c.readListed()
	}
	knewFleet := len(known) > 0 && (listed > 0 || store.NeedsReplace()) // and not only the hosts of some searches
	names := c.addHosts(ctx, known, removed, views, opened, listed, knewFleet)
	for _, proof := range shown.Removed {
		c.addRemoval(removed, known, proof, listed)
	}
	removed.putKnown(c.chain.Current(), known)
	unsaved := c.writeRemovals(removed, known)
	verified := map[statement.HostName]Host{}
	for _, name := range names {
		if known[name].removal == nil {
			verified[name] = known[name]
			continue
		}
		c.warnOfHost(removedWarning, name)
	}
	if !shown.isWhole || len(views) > 0 { // somebody who has lost their rights for a while is shown none
		unsaved = cmp.Or(unsaved, c.forgetDropped(known, verified, shown.covers(opened), shown.isWhole))
	}
	c.ignoreCopiedKeys(known, before, views)
	for name := range verified {
		if verified[name] = known[name]; known[name].Token.Name == "" {
			delete(verified, name)
		}
	}
	switch {
	case unsaved != nil:
		return verified, unsaved
	case !shown.isWhole:
		return verified, store.Update(toSave(before), toSave(known), c.poolPatterns())
	}
	if err = store.Replace(toSave(known), c.poolPatterns()); err == nil && len(verified) == len(views) {
		err = c.writePoolsListed(verified)
	}
	if err != nil || listed == c.chain.Ref().Revision {
		return verified, err
	}
	return verified, c.write(listedFile, fmt.Appendf(nil, "%d\n", c.chain.Ref().Revision))
}

// warnOfHost warns of something in a list of hosts that the client does not accept.
func (c *Client) warnOfHost(format string, args ...any) {
	c.hostWarnings.Add(1)
	c.config.Warn(format, args...)
}

const removedWarning = "ignoring host %s, listed by a broker: an operator removed it; if a restore has undone that, " +
	"an operator must remove it again"

// shownHost is a verified host, and the report of its keys that a broker shows with it.
type shownHost struct {
	Host
	rekeyed *statement.Proof
}

// addHosts adds the hosts that a broker shows to the known ones, and returns their names. Hosts of former operators
// and of pools come last, because they may take no name or address from the others.
func (c *Client) addHosts(ctx context.Context, known map[statement.HostName]Host, removed *removals,
	views []api.HostView, opened []openedEnrolment, listed uint64, knewFleet bool) (names []statement.HostName) {
	var backed, others, pooled []shownHost
	chain, unfetched := c.chainForNewHosts(ctx, known, opened)
	for i, view := range views {
		enrolment, _ := opened[i].claim.Unverified()
		older, seen := known[enrolment.Host]
		host, err := older, error(nil)
		if !seen || older.proof.Hash() != view.Enrolment.Hash() { // else verifySaved has just verified it
			host, err = opened[i].verify(chain, older.hasPoolToken(enrolment.Token))
		}
		_, isRemoved := removed.of(c.chain, enrolment.Identity)
		switch {
		case err == nil && isRemoved:
			c.warnOfHost(removedWarning, enrolment.Host)
		case err == nil && older.Enrolment.Identity != enrolment.Identity && removed.mayHaveToken(c.chain.Current(), host.verified):
			c.warnOfHost("ignoring host %s, listed by a broker: its token is no newer than those of removed machines, "+
				"so it may have been removed; if an operator confirms that it is genuine, run: rm %s",
				enrolment.Host, filepath.Join(c.config.Dir, removedFile))
		case err != nil:
			c.warnOfHost("ignoring host %s, listed by a broker: %s", cmp.Or(view.Name, enrolment.Host),
				explainRefusedHost(err, unfetched))
			// what was verified before stays valid
			if seen && (errors.Is(err, hostverify.ErrNotPinned) || older.Token.Pool != "" && older.Enrolment.Identity == enrolment.Identity) {
				names = append(names, enrolment.Host)
			}
		case host.Token.Pool != "":
			pooled = append(pooled, shownHost{host, view.Rekeyed})
		case host.signed().backing(c.chain) == policy.Backed:
			backed = append(backed, shownHost{host, view.Rekeyed})
		default:
			others = append(others, shownHost{host, view.Rekeyed})
		}
	}
	var limits unpinnedLimits
	names = append(names, c.addEach(known, backed, limits, listed)...)
	if len(others) > 0 {
		limits = limitsBy(known, knewFleet)
	}
	names = append(names, c.addEach(known, others, limits, listed)...)
	return append(names, c.addPoolHosts(known, pooled)...)
}

// explainRefusedHost adds the next step, or why a provider's keys may be missing.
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

func (c *Client) addEach(known map[statement.HostName]Host, hosts []shownHost, limits unpinnedLimits,
	listed uint64) (names []statement.HostName) {
	for _, host := range hosts {
		name := host.Token.Name
		older, seen := known[name]
		var err error
		if !seen || older.proof.Hash() != host.proof.Hash() {
			err = c.checkNewHost(host.Host, known, limits, listed)
		}
		if err == nil {
			known[name] = c.newerHost(known, host.Host, host.rekeyed)
		} else {
			c.warnOfHost("ignoring host %s, listed by a broker: %s", name, err)
		}
		if err == nil || seen {
			names = append(names, name)
		}
	}
	return names
}

// isNewerThan compares two hosts by their tokens. The revision counts first: a signer chooses the time, but a former
// operator can name no revision after the one that removed them.
func (h Host) isNewerThan(other Host) bool {
	return cmp.Or(cmp.Compare(h.Token.Policy.Revision, other.Token.Policy.Revision),
		cmp.Compare(h.Token.Created, other.Token.Created)) > 0
}

// isSameMachine reports whether two enrolments have one token and one identity. A host enrols a second time when
// restored brokers have forgotten it. A host of a pool also changes its token.
func (h Host) isSameMachine(other Host) bool {
	return h.Enrolment.Identity == other.Enrolment.Identity &&
		(h.Enrolment.Token.Hash() == other.Enrolment.Token.Hash() || h.Token.Pool != "" && other.Token.Pool != "")
}

// withEnrolmentOf takes a later enrolment of the same machine. Its report of keys and its removal stay.
func (h Host) withEnrolmentOf(again Host) Host {
	if again.Enrolment.Created > h.Enrolment.Created {
		h.Token, h.Enrolment, h.verified, h.proof = again.Token, again.Enrolment, again.verified, again.proof
		if h.report == nil {
			h.Keys = again.Keys
		}
	}
	return h
}

// newerHost decides between a host that a broker shows and the one that is known by its name, and takes the report of
// its keys.
func (c *Client) newerHost(known map[statement.HostName]Host, host Host, keys *statement.Proof) Host {
	name := host.Token.Name
	switch older, seen := known[name]; {
	case seen && host.isSameMachine(older):
		host = older.withEnrolmentOf(host)
	case seen && !host.isNewerThan(older):
		c.warnOfHost("ignoring a different machine that the broker lists as %s without a newer token; tell an operator",
			name)
		return older
	}
	if keys == nil {
		return host
	}
	host, err := host.withKeys(*keys)
	if err != nil {
		c.warnOfHost("ignoring new ssh host keys of %s: %s", name, err)
	}
	return host
}
