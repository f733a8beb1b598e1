package client

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client/hoststore"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile/lint"
	"pim-ssh/broker/protocol/hostaddr"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/statement"
)

// This file decides whether to trust host enrolment tokens and removals that a former operator signed.
//
// Stewards can confirm that operator's genuine messages by listing their hashes in the policy. These hashes are called
// pins (policy.Pin), and a message with a pin stays valid.
//
// If the stewards have not done so, the client fetches the full host list once after the operator has left, and accepts
// only the messages in that list. Honest brokers accept nothing more from the operator's key, so any message that
// appears later is forged.
//
// Even a new host from that list is restricted: the host cannot replace a known host, or take a known host's name or
// address. If the client already knew some hosts, the new host must also share a DNS domain with one of them.

// maxTokenAhead is how far in the future a host token may be dated, allowing for clock skew on both brokers and
// clients.
const maxTokenAhead = 5 * broker.MaxAhead

// hasNewUnpinnedKey reports whether an operator has left since the last fetch without the stewards confirming that
// operator's hosts in the policy (see policy.Pin). If so, the client must fetch the full host list again.
func (c *Client) hasNewUnpinnedKey(saved hoststore.State) bool {
	// Look only at the policy changes since the last full list or search, because earlier changes were checked then.
	listed := max(saved.Listed, saved.Progress.Revision)
	if len(c.chain.Spans(listed, policy.TopicAdmins, policy.TopicPins)) < 2 {
		return false
	}
	var before []statement.Key
	if listed > 0 {
		then := c.chain.Until(listed)
		before = lint.UnpinnedKeys(then, then.Current())
	}
	return slices.ContainsFunc(lint.UnpinnedKeys(c.chain, c.chain.Current()), func(key statement.Key) bool {
		return !slices.Contains(before, key)
	})
}

// signedByOperator is a host enrolment or removal that an operator authorised. It also holds the operator's signature,
// and the policy revision that the operator's message refers to.
type signedByOperator struct {
	proof    statement.Proof
	signer   statement.Signer
	revision uint64
}

func (w signedByOperator) backing(chain policy.Chain) policy.Backing {
	return chain.BackingOfSigner(w.proof, w.signer, w.revision)
}

func (h Host) signed() signedByOperator {
	return signedByOperator{h.proof, h.verified.Token().Signature(), h.Token.Policy.Revision}
}

func signedRemoval(chain policy.Chain, proof statement.Proof) (signedByOperator, error) {
	removal, err := hostverify.VerifyRemoval(chain, proof)
	return signedByOperator{proof, removal.Signature(), removal.Body().Policy.Revision}, err
}

var errNotPinned = fmt.Errorf("%w; if it is genuine, ask an operator to remove the host, and to enrol it again if it "+
	"is still needed", hostverify.ErrNotPinned)

// checkNewStatement checks a host enrolment or removal that this client sees for the first time. It refuses the message
// if it could have been signed after the signer stopped being an operator.
func (m *hostMerge) checkNewStatement(w signedByOperator) error {
	listed := m.chain.Ref().Revision
	if m.shown.isWhole { // a former operator's hosts are accepted only from a full host list
		listed = min(listed, m.state.Listed)
	}
	switch backing := w.backing(m.chain); {
	case backing == policy.LeftOut:
		return errNotPinned
	case backing == policy.Unpinned && listed > w.revision && !m.chain.Until(listed).Current().AcceptsOperator(w.signer):
		return unpinnedError("it was not listed when you first fetched the hosts after that operator left")
	}
	return nil
}

func unpinnedError(why string) error {
	return fmt.Errorf("a former operator's key signed it, and %s; tell a steward, who can confirm genuine hosts with pim-ssh policy sign --pin-hosts", why)
}

// stillCounts reports whether a host that was accepted earlier can still be trusted.
func (c *Client) stillCounts(h Host) bool {
	if h.Token.Pool != "" {
		return true // openedEnrolment.verify has already checked the pool against the current policy
	}
	backing := h.signed().backing(c.chain)
	return backing == policy.Backed || (backing == policy.Unpinned && h.Token.Created <= c.Clock().Add(maxTokenAhead))
}

// checkNewHost decides whether to accept a host that this client has not seen before. The host's enrolment token must
// not be dated in the future, and must come from a signer whom the client trusts.
func (m *hostMerge) checkNewHost(h Host, limits unpinnedLimits) error {
	if h.Token.Created > m.client.Clock().Add(maxTokenAhead) {
		return fmt.Errorf("its token is dated %s, in the future; check this machine's clock, and tell an operator",
			h.Token.Created)
	}
	if err := m.checkNewStatement(h.signed()); err != nil || h.signed().backing(m.chain) == policy.Backed {
		return err
	}

	if older, seen := m.known[h.Token.Name]; seen && older.removal == nil {
		return unpinnedError("you already know a different machine by that name")
	}
	for i, name := range h.Names() {
		whole, bare := hostaddr.Spellings(name)
		if _, isTaken := limits.names[whole]; isTaken || limits.names[bare] {
			return unpinnedError("another host already uses the name " + name)
		}
		_, notIP := netip.ParseAddr(bare)
		if domain := domainOf(bare); limits.domains != nil && !limits.domains[domain] && (i == 0 || notIP != nil) {
			return unpinnedError("you do not know any other host in " + domain)
		}
	}
	return nil
}

// unpinnedLimits restricts the names and addresses that a new, less trusted host may use. A host is less trusted if a
// former operator signed its token, and the stewards have not confirmed the host in the policy (see policy.Pin).
type unpinnedLimits struct {
	// The keys are the names and addresses that other hosts use. The value is false for a name that is used only with a
	// port. For example, a host at "[db1]:2222" adds "[db1]:2222" as true and "db1" as false.
	names map[string]bool
	// The DNS domains that the new host may be in. If the client knew no hosts, the map is nil and any domain is
	// allowed.
	domains map[string]bool
}

func limitsBy(known hostsByName, knewHosts bool) unpinnedLimits {
	limits := unpinnedLimits{names: map[string]bool{}, domains: map[string]bool{"": true}}
	for _, host := range known {
		for _, name := range host.Names() {
			whole, bare := hostaddr.Spellings(name)
			limits.domains[domainOf(bare)] = true
			if host.removal == nil {
				limits.names[bare] = limits.names[bare] || whole == bare
				limits.names[whole] = true
			}
		}
	}

	if !knewHosts {
		limits.domains = nil
	}
	return limits
}

func domainOf(name string) string {
	_, domain, _ := strings.Cut(name, ".")
	return domain
}

// Pins asks the brokers for the host enrolments and removals that the given keys of former operators have signed. It
// returns the hashes of those messages, called pins. Stewards list the pins in the policy to keep the messages valid.
//
// Pins fails if this client distrusts one of the messages, because there is no safe result. Including the message's
// hash would make every client trust the message, and omitting the hash would make every client discard the message.
func (c *Client) Pins(ctx context.Context, keys []statement.Key) (map[statement.Key][]policy.Pin, error) {
	found, err := c.FindHosts(ctx, api.HostFilter{})
	if err != nil {
		return nil, err
	}

	shown := found.Shown
	believed := found.Hosts
	pins := map[statement.Key][]policy.Pin{}
	for _, key := range keys {
		pins[key] = []policy.Pin{}
	}

	var enrolments []statement.Proof
	for _, view := range shown.Hosts {
		enrolments = append(enrolments, view.Enrolment)
	}
	for _, opened := range c.enrolments.open(enrolments) {
		host, err := opened.verify(hostverify.Trust{Chain: c.chain}, true) // whether this client trusts the host is checked below
		key := host.signed().signer.Key
		if _, wanted := pins[key]; err != nil || !wanted || host.Token.Pool != "" {
			continue
		}
		if name := host.Token.Name; believed[name].proof.Hash() != host.proof.Hash() {
			return nil, broker.Refusef(broker.Conflict, hoststore.ResetHint,
				"the brokers list a host %s that this computer does not trust", name)
		}
		pins[key] = append(pins[key], policy.PinOf(host.proof))
	}

	store := c.openHosts()
	defer store.Close()
	for _, proof := range shown.Removed {
		w, err := signedRemoval(c.chain, proof)
		if err != nil || pins[w.signer.Key] == nil {
			continue
		}
		if removal := removalIn(proof); hoststore.Removals.Get(store, removal.Identity) == nil {
			return nil, broker.Refusef(broker.Conflict, hoststore.ResetHint,
				"the brokers list a removal of %s that this computer does not trust", removal.Name)
		}
		pins[w.signer.Key] = append(pins[w.signer.Key], policy.PinOf(proof))
	}

	for key := range pins {
		slices.Sort(pins[key])
		pins[key] = slices.Compact(pins[key]) // not lists.SortedSet, which would return nil for a key without pins
	}
	return pins, nil
}
