package grants

import (
	"context"
	"errors"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// Own returns the user's waiting and active grants.
func Own(ctx context.Context, c *cli.Connection) ([]client.Request, error) {
	all, err := grantsOf(ctx, c, (*api.Client).OwnGrants, c.MayOwn)
	return lists.Keep(all, c.Owns), err
}

// All returns the waiting and active grants that concern the user.
func All(ctx context.Context, c *cli.Connection) ([]client.Request, error) {
	return grantsOf(ctx, c, (*api.Client).Grants, func(statement.Person) bool { return true })
}

func grantsOf(ctx context.Context, c *cli.Connection, list func(*api.Client, context.Context) ([]api.GrantView, error),
	wanted func(statement.Person) bool) ([]client.Request, error) {
	views, err := c.Read(ctx, list)
	var found []client.Request
	for _, view := range views {
		if !wanted(view.Person) {
			continue
		}
		if r, err := c.VerifyGrantView(ctx, view); err == nil {
			found = append(found, r)
		} else if errors.Is(err, idtoken.ErrNoKey) {
			c.Term.Warn("skipped: %s", err)
		}
	}
	return found, err
}

// Find returns the grant with the given ID. If the ID belongs to a request that has not been granted, the error
// says why, for example that it is still pending.
func Find(ctx context.Context, c *cli.Connection, id string) (client.Request, error) {
	granted, missing := c.Grant(ctx, id)
	if broker.KindOf(missing) != broker.Missing {
		return granted, missing
	}
	r, err := c.Find(ctx, id)
	if err != nil || r.Grant != nil {
		return granted, missing
	}
	if refused := r.Refusal(c.Clock()); refused != nil {
		return granted, refused
	}
	return granted, PendingError(r, "")
}

// PendingError says that a request is still waiting for approval. It appends otherHint to the suggested command.
func PendingError(r client.Request, otherHint string) error {
	return cli.Missing("pim-ssh status "+cli.ShortID(r.ID())+otherHint, "%s is still waiting for approval", r.ID())
}

// CheckUsable returns an error unless the grant belongs to the user and is active or scheduled.
func CheckUsable(c *cli.Connection, r client.Request) error {
	switch phase := r.Grant.Phase(c.Clock()); {
	case !c.Owns(r):
		return cli.Denied("pim-ssh status", "%s belongs to %s, not to you", r.GrantID(), r.Grant.Person)
	case phase == broker.PhaseWaiting || phase == broker.PhaseActive:
		return nil
	default:
		return broker.Refusef(broker.Expired, "pim-ssh request "+cli.RoleAndScope(r.Grant.Role, r.Grant.Hosts, r.Grant.Labels)+
			" --why …", "%s is %s",
			r.GrantID(), phase)
	}
}

// FindPending returns one of the user's pending requests for which fits returns true, or nil. It skips requests whose
// grant could not be used on this computer.
func FindPending(ctx context.Context, c *cli.Connection, fits func(client.Request) bool) (*client.Request, error) {
	views, err := c.Read(ctx, (*api.Client).OwnRequests)
	for _, view := range views {
		r, err := c.VerifyView(view)
		if err == nil && c.Owns(r) && c.CanCertify(r) && r.State(c.Clock()) == api.Pending && r.Invalid == nil && fits(r) {
			return &r, nil
		}
	}
	return nil, err
}
