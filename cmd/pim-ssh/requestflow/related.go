package requestflow

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/requestview"
)

// Related is an original request with all its extensions, which users think of as one grant. Each request comes after
// the one that it extends.
type Related []client.Request

// ReadRelated returns the original request and all its extensions, given the ID (stem) of any of them. It returns nil
// if there are no extensions. Errors are printed as warnings.
func ReadRelated(ctx context.Context, c *cli.Connection, stem broker.Stem) Related {
	related, err := readRelated(ctx, c, stem)
	if err != nil {
		c.Term.Warn("%s", err)
	}
	return related
}

// readRelated is like ReadRelated, but returns the error, together with the requests that it could verify.
func readRelated(ctx context.Context, c *cli.Connection, stem broker.Stem) (Related, error) {
	var views []api.RequestView
	brokers, err := c.API(ctx)
	if err == nil {
		views, err = api.RelatedRequests(ctx, brokers, stem.Request())
	}
	if err != nil {
		return nil, fmt.Errorf("cannot check whether %s was extended: %v", cli.ShortID(stem.Grant()), cli.Cause(err))
	}

	byStem := map[broker.Stem]api.RequestView{}
	extends := map[broker.Stem]broker.Stem{}
	for _, view := range views {
		// Record which grant each request extends. This is safe although the request is not verified yet. The map key
		// (the "stem", an ID without r- or g-) is computed from the request's hash, so a request whose Extends field a
		// broker has altered would get a different key.
		var body statement.Request
		if statement.DecodeStrict(view.Dossier.Request.Payload, &body) == nil {
			byStem[view.Dossier.Stem()] = view
			extends[view.Dossier.Stem()] = broker.GrantID(body.Extends).Stem()
		}
	}

	stems := broker.Related(stem, extends)
	if len(stems) == 1 {
		return nil, nil
	}

	var related Related
	for _, other := range stems {
		view, isHeld := byStem[other]
		if !isHeld {
			continue
		}
		r, invalid := c.VerifyViewContext(ctx, view)
		if invalid == nil {
			related = append(related, r)
		} else if other != stem && view.Dossier.Ended == nil && c.Clock() < view.Dossier.Span().Until {
			err = fmt.Errorf("%s is related, but unverified; check it with: pim-ssh show %[1]s", cli.ShortID(other.Grant()))
		}
	}
	return related, err
}

func (all Related) where(wanted func(client.Request) bool) Related {
	return lists.Keep(all, wanted)
}

// Open returns the requests that are pending, scheduled or active.
func (all Related) Open(now statement.Time) Related {
	return all.where(func(r client.Request) bool { return requestview.IsOpen(r, now) })
}

func (all Related) openGrants(now statement.Time) Related {
	return all.Open(now).where(func(r client.Request) bool { return r.Grant != nil })
}

// unexpired returns the grants that have not reached their expiry time. It includes grants that the brokers report as
// revoked or cancelled.
func (all Related) unexpired(now statement.Time) Related {
	return all.where(func(r client.Request) bool { return r.Grant != nil && now < r.Grant.Until })
}

func (all Related) hasExtensionOf(r client.Request) bool {
	return slices.ContainsFunc(all, func(other client.Request) bool { return other.Extends == string(r.GrantID()) })
}

// firsts returns the requests that do not extend another request in the list.
func (all Related) firsts() Related {
	return all.where(func(r client.Request) bool {
		return !slices.ContainsFunc(all, func(base client.Request) bool { return r.Extends == string(base.GrantID()) })
	})
}

// Current returns the request or grant to end when the user cancels or revokes r. That need not be r, because r may
// have expired while an extension is still running.
//
// It picks the earliest related grant that is active or scheduled. If there is none, or r is still pending, it returns
// r.
func (all Related) Current(r client.Request, now statement.Time) client.Request {
	open := all.openGrants(now)
	if len(open) == 0 || r.State(now) == api.Pending {
		return r
	}
	return open[0]
}

// last returns the open grant that expires last, or nil.
func (all Related) last(now statement.Time) *client.Request {
	grants := all.openGrants(now)
	if len(grants) == 0 {
		return nil
	}
	return new(slices.MaxFunc(grants, func(a, b client.Request) int { return cmp.Compare(a.Grant.Until, b.Grant.Until) }))
}

// continuationJSON is added to a grant's JSON if the access goes on under a related grant, such as an extension. If
// there are several such grants, it describes the one that expires last.
type continuationJSON struct {
	Grant broker.GrantID `json:"grant"`
	Until statement.Time `json:"until"`
}

func (all Related) continuation(of broker.Stem, now statement.Time) *continuationJSON {
	last := all.last(now)
	if last == nil || last.Grant.Stem == of {
		return nil
	}
	return &continuationJSON{last.Grant.ID, last.Grant.Until}
}

// Continues returns a line like "this access continues until TIME, under g-7k2mq" if a related grant, such as an
// extension, outlasts the given one. Otherwise it returns nil.
func (all Related) Continues(c *cli.Connection, of broker.Stem) []string {
	next := all.continuation(of, c.Clock())
	if next == nil {
		return nil
	}
	var ids []string
	for _, r := range all.openGrants(c.Clock()) {
		if r.Grant.Stem != of {
			ids = append(ids, CurrentID(r))
		}
	}
	return []string{fmt.Sprintf("this access continues until %s, under %s", c.Instant(next.Until), summary.Some(ids, ", "))}
}

// mayShareHost reports whether two lists of hosts may overlap. An empty list means that labels select the hosts, so it
// may overlap with any list.
func mayShareHost(a, b []statement.HostName) bool {
	return len(a) == 0 || len(b) == 0 || slices.ContainsFunc(a, func(host statement.HostName) bool { return slices.Contains(b, host) })
}
