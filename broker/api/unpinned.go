package api

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net/http"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/invite"
	"pim-ssh/broker/statement"
)

// HintUnknownHost is the hint that brokers of every release send when they refuse a stream because no host has the
// caller's key. Hosts compare it, so its text must not change.
const HintUnknownHost = "pim-hostd enrol TOKENFILE"

// IsUnknownHost reports whether a broker refused a stream because no host has the caller's key. Released brokers signal
// this only by the text of their hint, so that text is part of the protocol.
func IsUnknownHost(err error) bool {
	refusal, is := errors.AsType[*broker.Error](err)
	return is && refusal.Kind == broker.Denied && refusal.Hint == HintUnknownHost
}

// IsWrongBroker reports whether an error says that a broker showed a key that the caller's policy does not list.
func IsWrongBroker(err error) bool { return errors.Is(err, errWrongBroker) }

// UnverifiedPolicies fetches newer policy revisions from whoever answers at each broker's address. It is for a caller
// whose policy is so old that it has none of the brokers' current keys. It accepts any TLS key and presents none, which
// is safe because the stewards sign each revision. The caller must verify them with policy.Chain.
func (c *Client) UnverifiedPolicies(ctx context.Context, after uint64, take func(Policies)) {
	unpinned := c.unpinned()
	defer unpinned.Close()
	for _, address := range c.addresses {
		if answer, err := unpinned.only(address).Policies(ctx, after); err == nil {
			take(answer)
		}
	}
}

// FindFork returns a fork between chain and the policy history at the brokers' addresses, or nil. It accepts any TLS
// key, because the other branch may list other keys. Anybody could have answered, so use the result only to warn.
func (c *Client) FindFork(ctx context.Context, chain policy.Chain) *policy.Fork {
	unpinned := c.unpinned()
	defer unpinned.Close()
	shown, _ := unpinned.Policies(ctx, chain.BeforeRecent()) // no answer shows no fork
	return chain.FindFork(shown.Policies)
}

// UnverifiedPoliciesAt is like Client.UnverifiedPolicies, for a caller that has no policy yet and knows only one broker
// address. The proxy and known arguments work as in Config. The revisions may be returned as deltas; see
// Client.PackedPolicies. A server that refuses the caller counts as one that has no revisions.
func UnverifiedPoliciesAt(ctx context.Context, address, proxy string, known statement.Hash, after uint64) ([]statement.Proof, error) {
	c, err := NewClient(Config{Proxy: proxy, Known: known,
		Policy: &policy.Document{Brokers: map[statement.BrokerName]policy.Broker{"": {Address: address}}}})
	if err != nil {
		return nil, err
	}
	unpinned := c.unpinned()
	defer unpinned.Close()
	answer, err := unpinned.PackedPolicies(ctx, after)
	if broker.KindOf(err) == broker.Denied {
		return nil, nil
	}
	// Replace the usual hint, which suggests setting PIM_SSH_BROKER. That variable has no effect on a join code's
	// address.
	if unavailable(err) {
		hint := cmp.Or(RouteHint(err), "check that this machine can reach "+address+", or set PIM_SSH_PROXY; then repeat the command")
		return nil, broker.Refusef(broker.Unavailable, hint, "%w", err)
	}
	return answer.Policies, err
}

// FetchHistory downloads and verifies the policy history, up to the revision whose hash is in the join code. Thanks to
// that hash, it need not trust the broker or the network. For a long history, it calls progress with the number of
// revisions verified so far.
func FetchHistory(ctx context.Context, line invite.Line, progress func(revisions uint64)) (policy.Chain, error) {
	return line.History(func(after uint64) ([]statement.Proof, error) {
		if after > 0 {
			progress(after)
		}
		return UnverifiedPoliciesAt(ctx, line.Address, "", line.Pin, after)
	})
}

// unpinned returns a client with its own connections, which accepts any server key and presents no client key.
func (c *Client) unpinned() *Client {
	u := c.As(nil)
	u.blocks = statement.Hash{}
	u.newest = statement.Hash{}
	u.timeout = answerTimeout
	u.transport = c.transport.Clone()
	u.transport.DialTLSContext = nil // Drop the dialer for hosts, which would check the broker's key and present the host's key.
	u.transport.TLSClientConfig = &tls.Config{MinVersion: tls.VersionTLS13, NextProtos: []string{ProtocolHTTP},
		InsecureSkipVerify: true, SessionTicketsDisabled: true}
	u.http = &http.Client{Transport: explainingTransport{u.transport}, CheckRedirect: c.http.CheckRedirect}
	return u
}
