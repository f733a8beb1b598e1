package requests

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/requestview"
)

// Related is a first request with all its extensions, which a user sees as one thing. Each comes after the one that it
// extends.
type Related []client.Request

// ReadRelated returns all that belongs together with a request, or nothing if that is only the request itself. It warns
// of what it cannot read.
func ReadRelated(ctx context.Context, c *cli.Connection, stem broker.Stem) Related {
	related, err := readRelated(ctx, c, stem)
	if err != nil {
		c.Term.Warn("%s", err)
	}
	return related
}

// readRelated returns what it could verify, also with an error.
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
		var body statement.Request // its hash is its stem, so a broker cannot link requests that are unrelated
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
	return cli.Keep(all, wanted)
}

// Open returns those that are pending, scheduled or active.
func (all Related) Open(now statement.Time) Related {
	return all.where(func(r client.Request) bool { return requestview.IsOpen(r, now) })
}

func (all Related) openGrants(now statement.Time) Related {
	return all.Open(now).where(func(r client.Request) bool { return r.Grant != nil })
}

// unexpired returns the grants whose signed window is not over, whether or not brokers say that they were ended.
func (all Related) unexpired(now statement.Time) Related {
	return all.where(func(r client.Request) bool { return r.Grant != nil && now < r.Grant.Until })
}

func (all Related) hasExtensionOf(r client.Request) bool {
	return slices.ContainsFunc(all, func(other client.Request) bool { return other.Extends == string(r.GrantID()) })
}

// firsts returns those that extend none of the others.
func (all Related) firsts() Related {
	return all.where(func(r client.Request) bool {
		return !slices.ContainsFunc(all, func(base client.Request) bool { return r.Extends == string(base.GrantID()) })
	})
}

// Current returns what the page of a request offers to end: the request itself while it is pending, and otherwise the
// earliest related grant that is open.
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

// continuationJSON is the grant under which access lasts longest, if that is not the one that was asked about.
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

// Continues says under which other grants the access of a request continues, and until when. It has one line or none.
func (all Related) Continues(c *cli.Connection, of broker.Stem) []string {
	next := all.continuation(of, c.Clock())
	if next == nil {
		return nil
	}
	var ids []string
	for _, r := range all.openGrants(c.Clock()) {
		if r.Grant.Stem != of {
			ids = append(ids, currentID(r))
		}
	}
	return []string{fmt.Sprintf("this access continues until %s, under %s", c.Instant(next.Until), summary.Some(ids, ", "))}
}

// mayShareHost reports whether two lists of hosts have one in common. A list is empty if labels select the hosts.
func mayShareHost(a, b []statement.HostName) bool {
	return len(a) == 0 || len(b) == 0 || slices.ContainsFunc(a, func(host statement.HostName) bool { return slices.Contains(b, host) })
}
