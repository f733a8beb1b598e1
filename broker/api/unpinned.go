package api

import (
	"context"
	"crypto/tls"
	"errors"
	"net/http"
	"strconv"

	"pim-ssh/broker"
)

// HintUnknownHost is the hint with which brokers of every release refuse the stream of a key that no host has. Hosts
// compare it, so its text must not change.
const HintUnknownHost = "pim-hostd enrol TOKENFILE"

// IsUnknownHost reports whether a broker refused a stream because no host has the caller's key. Released brokers say so
// only by their hint, so it is part of their format.
func IsUnknownHost(err error) bool {
	refusal, is := errors.AsType[*broker.Error](err)
	return is && refusal.Kind == broker.Denied && refusal.Hint == HintUnknownHost
}

// IsWrongBroker reports whether an error says that a broker showed a key that the caller's policy does not list.
func IsWrongBroker(err error) bool { return errors.Is(err, errWrongBroker) }

// UnverifiedPolicies asks whoever answers at each broker's address for the policy revisions after one. It is for a
// caller whose policy is so old that it knows no broker's key. It accepts any key and shows none of its own: policies
// are public, and only the stewards' signatures prove them. The caller checks those with policy.Chain.
func (c *Client) UnverifiedPolicies(ctx context.Context, after uint64, take func(Policies)) {
	transport := c.transport.Clone()
	transport.DialTLSContext = nil // that of a host pins keys, and shows its own
	transport.TLSClientConfig = &tls.Config{MinVersion: tls.VersionTLS13, NextProtos: []string{ProtocolHTTP},
		InsecureSkipVerify: true, SessionTicketsDisabled: true}
	defer transport.CloseIdleConnections()
	unpinned := Client{http: &http.Client{Transport: transport, CheckRedirect: c.http.CheckRedirect,
		Timeout: answerTimeout}}
	for _, address := range c.addresses {
		var answer Policies
		response, err := unpinned.send(ctx, address, http.MethodGet,
			"/v1/policy?after="+strconv.FormatUint(after, 10), nil)
		if err == nil && readAnswer(response, &answer) == nil {
			take(answer)
		}
	}
}
