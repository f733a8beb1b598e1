package reader

import (
	"context"
	"errors"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/idtoken"
	"pim-ssh/broker/statement"
)

// UnverifiedGrant is a grant that depends on an SSO token whose signing key this computer cannot get. A broker could have
// made it up. It is not a client.Request, so it can be shown and ended, but never approved or used to log in.
type UnverifiedGrant struct {
	Stem    broker.Stem
	Claimed statement.Request // the unverified request; Stem is its hash, so no grant with that ID has more hosts or time
	View    api.GrantView
	Cause   error
}

// AsUnverified wraps a grant that a broker shows, if the client refused it because an identity provider's key is
// missing.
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

// OfUnverified returns the reports about an unverified grant. It assumes the most that the request could have given, so
// that a broker cannot excuse a host from confirming the end, or claim that the window is over.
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

// errNoWitness keeps a made-up grant without hosts from counting as confirmed.
var errNoWitness = errors.New("the grant is unverified, and covers no known host")
