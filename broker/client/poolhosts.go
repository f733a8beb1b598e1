package client

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// No operator signs for a host of a pool, and whoever has the pool's right chooses its address. So such a host answers
// to its name only, takes no other host's name, and has the labels that the policy gives its pool now.
//
// The provider's signature is verified once, before a host goes into hostsFile: ssh reads that file without a network,
// also when the provider has other keys by then.

// inPool completes a host whose token names a pool, if the current policy admits it.
func (h Host) inPool(doc *policy.Document, signer statement.Key) (Host, error) {
	if err := broker.CheckPoolMember(doc, h.Token, signer); err != nil {
		return Host{}, err
	}
	h.Token.Labels = doc.Pools[h.Token.Pool].Labels
	return h, nil
}

// SignedBy names who let the host in: an operator, or a pool.
func (h Host) SignedBy() string {
	if h.Token.Pool != "" {
		return "pool " + string(h.Token.Pool)
	}
	return string(h.Token.Person)
}

// addPoolHosts adds the hosts of pools that a broker shows to the known ones, and returns their names.
func (c *Client) addPoolHosts(ctx context.Context, known map[statement.HostName]Host,
	hosts []shownHost) (names []statement.HostName) {
	if len(hosts) == 0 {
		return nil
	}
	isNew := func(h shownHost) bool { return known[h.Token.Name].Enrolment.Token.Hash() != h.Enrolment.Token.Hash() }
	var signIns []statement.SignIn
	for _, host := range hosts {
		if isNew(host) && !host.Token.SignIn.IsZero() {
			signIns = append(signIns, host.Token.SignIn)
		}
	}
	chain, unfetched := c.ChainFor(ctx, signIns...)
	taken := limitsBy(withoutPools(known), false).names
	for _, host := range hosts {
		name := host.Token.Name
		var err error
		if _, isTaken := taken[string(name)]; isTaken {
			err = errors.New("a host that an operator enrolled answers to that name; tell a steward")
		} else if isNew(host) {
			err = checkProvidersWord(chain, host.Host, unfetched)
		}
		older, seen := known[name]
		if err != nil {
			c.config.Warn("ignoring the enrolment of %s that a broker shows: %s", name, err)
		} else {
			if older.removal == nil && older.Enrolment.Identity != host.Enrolment.Identity {
				delete(known, name) // the name has passed to another machine of the pool
			}
			known[name] = c.newerHost(known, host.Host, host.rekeyed)
		}
		if err == nil || seen && older.Enrolment.Identity == host.Enrolment.Identity {
			names = append(names, name)
		}
	}
	return names
}

// checkProvidersWord verifies the token of a pool's host whole. unfetched is why the chain may lack a provider's keys.
func checkProvidersWord(chain policy.Chain, h Host, unfetched error) error {
	token, opened, err := broker.OpenStatement[statement.HostToken](chain, h.Enrolment.Token)
	if err == nil {
		_, err = broker.CheckPoolToken(chain, token, opened)
	}
	if err != nil && broker.KindOf(unfetched) == broker.Unavailable {
		return fmt.Errorf("%w: %w", err, unfetched)
	}
	return err
}

func withoutPools(known map[statement.HostName]Host) map[statement.HostName]Host {
	others := maps.Clone(known)
	maps.DeleteFunc(others, func(_ statement.HostName, h Host) bool { return h.Token.Pool != "" })
	return others
}

// forgetDropped forgets the hosts of pools that brokers no longer show. That needs no proof: ssh then refuses the name.
func forgetDropped(known, shown map[statement.HostName]Host) {
	maps.DeleteFunc(known, func(name statement.HostName, h Host) bool {
		_, isShown := shown[name]
		return h.Token.Pool != "" && h.removal == nil && !isShown
	})
}

// poolLines are the lines of hostsFile for the patterns of pools. They have no proof: they only make ssh ask about a
// host that has enrolled since.
func poolLines(doc *policy.Document) (lines []byte) {
	for _, name := range slices.Sorted(maps.Keys(doc.Pools)) {
		lines = fmt.Appendf(lines, "%s \n", doc.Pools[name].Names)
	}
	return lines
}
