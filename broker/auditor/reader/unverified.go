package reader

import (
	"context"
	"errors"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/statement"
)

// UnverifiedGrant is a grant that depends on an SSO token whose signing key this computer cannot get. A broker could have
// made it up. It is not a client.Request, so it can be shown and ended, but never approved or used to log in.
type UnverifiedGrant struct {
	Stem broker.Stem
	// The grant's request, unverified. It still gives an upper bound on the grant's hosts and duration, because the
	// grant's ID is the hash of this request.
	Claimed statement.Request
	View    api.GrantView
	Cause   error
}

// AsUnverified wraps a grant that could not be verified because an identity provider's key is missing. The cause
// argument is the verification error. If the error has any other reason, AsUnverified returns false.
func AsUnverified(view api.GrantView, cause error) (UnverifiedGrant, bool) {
	if !errors.Is(cause, idtoken.ErrNoKey) {
		return UnverifiedGrant{}, false
	}
	claimed, _, err := statement.OpenAs[statement.Request](view.Dossier.Request)
	return UnverifiedGrant{view.Dossier.Stem(), claimed, view, cause}, err == nil
}

// FindUnverified is like AsUnverified, but fetches the grant by its ID. The cause argument is the error from
// Client.Find or Client.Grant.
func FindUnverified(ctx context.Context, c *client.Client, id string, cause error) (UnverifiedGrant, bool) {
	if !errors.Is(cause, idtoken.ErrNoKey) {
		return UnverifiedGrant{}, false
	}
	brokers, err := c.API(ctx)
	if err != nil {
		return UnverifiedGrant{}, false
	}
	view, err := brokers.Grant(ctx, "g-"+client.BareID(id))
	if err != nil || !strings.HasPrefix(string(view.Dossier.Stem()), client.BareID(id)) {
		return UnverifiedGrant{}, false
	}
	return AsUnverified(view, cause)
}

// IsOpen reports whether the broker lists the grant as active or scheduled.
func (u UnverifiedGrant) IsOpen() bool {
	return u.View.Phase == broker.PhaseActive || u.View.Phase == broker.PhaseWaiting
}

// OfUnverified is like Reports.Of, for a grant that could not be verified. It assumes that the grant covers all
// requested hosts, and lasts as long as the request allows. If it used the broker's data instead, the broker could hide
// a host that must confirm the grant's end, or pretend that the grant has expired.
func (x *Reports) OfUnverified(u UnverifiedGrant) *GrantReports {
	r := u.Claimed
	widest := broker.Grant{ID: u.Stem.Grant(), Person: r.Person, Role: r.Role, Hosts: r.Hosts, Labels: r.Labels,
		Asked: r.Created, From: r.EarliestStart(), Until: broker.SpanOf(r).Until, Ended: u.View.Dossier.Ended}
	if doc, isKnown := x.client.Chain().At(r.Policy.Revision); isKnown {
		widest.Reach = doc.Roles[r.Role].Hosts
	}
	g := x.Of(client.Request{Request: r, Dossier: u.View.Dossier, Grant: &widest})
	g.isProved = true
	g.isClaimed = true
	g.grant = widest
	g.covers = g.checkHost
	g.unproved = append(g.unproved, g.reason(GrantUnverified, "", "the hosts' reports are verified, but the grant itself is unverified"))
	return g
}

// errNoWitness is returned for an unverified grant that covers no known host. Without this error, a grant that a broker
// made up would count as ended on all its hosts, because it has none.
var errNoWitness = errors.New("the grant is unverified, and covers no known host")
