package accounts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/system"
)

// A rename changes only the names of an account and its group. The uid never changes its owner. The home directory stays
// too, so that a path in a user's scripts never leads to the files of the next user with that name.

// formerPrefix, followed by the uid, is the name of an account whose own name has gone to another user.
const formerPrefix = "pim-former-"

// ClaimTime is when an identity provider supplied an account name. The newest name wins, so that a replayed grant does
// not undo a rename.
type ClaimTime struct {
	SignedIn  statement.Time `json:"signed_in,omitzero"`
	Requested statement.Time `json:"requested,omitzero"` // a provider may issue many tokens for one login
}

func (c ClaimTime) isAfter(other ClaimTime) bool {
	return cmp.Or(cmp.Compare(c.SignedIn, other.SignedIn), cmp.Compare(c.Requested, other.Requested)) > 0
}

// planRenames returns the user's existing account, or nil if they need a new one. It also returns the other accounts
// that must give up the name. A user may have several accounts, because release 0.3.0 created one for each name. The
// account with the wanted name is preferred, and otherwise the last in the list.
func (m Maker) planRenames(all []record, o Order) (own *record, others []*record, err error) {
	for _, r := range all {
		isOwn := slices.Contains(o.Owners, r.Owner)
		hasName := r.hasName(o.Account)
		switch {
		case isOwn && (hasName || (o.isFromSSO() && (own == nil || !own.hasName(o.Account)))):
			own = &r
		case !hasName:
		case o.isFromSSO() && r.Owner.Issuer == o.Owners[0].Issuer: // a provider can reassign only its own names
			others = append(others, &r)
			err = cmp.Or(err, o.checkMayRename(r))
		default:
			return nil, nil, m.boundToAnother(o.Account, r.uid, r.Owner, o.Owners)
		}
	}

	if own != nil && o.isFromSSO() {
		err = cmp.Or(err, o.checkMayRename(*own))
	}
	return own, others, err
}

func (o Order) checkMayRename(r record) error {
	keepsName := r.Account == o.Account && slices.Contains(o.Owners, r.Owner)
	switch {
	case slices.Contains(o.Reserved, r.uid):
		return fmt.Errorf("cannot rename the account %s, because the policy or host.yaml names it: remove it there", r.login)
	case !keepsName && !o.Claimed.isAfter(r.Claimed):
		return fmt.Errorf("the account %s got its name from a more recent SSO login: run pim-ssh login --fresh, and "+
			"request the role again", r.Account)
	}
	return nil
}

// rename gives an account a name, which it may have already, and marks it as incomplete.
func (m Maker) rename(ctx context.Context, r *record, to statement.Account) error {
	r.IsComplete = false
	if err := m.saveState(r); err != nil {
		return err
	}

	// usermod updates passwd, shadow and group one by one, and an earlier run may have been killed in between. So first
	// restore the name in the binding, which gives the account back its expiry date and groups.
	for _, name := range []statement.Account{r.Account, to} {
		if err := m.setName(ctx, r, name); err != nil {
			return err
		}
	}

	r.Account = to
	return m.saveBinding(r.uid, r.Binding)
}

// setName renames the account and its group, where they exist.
func (m Maker) setName(ctx context.Context, r *record, name statement.Account) error {
	const inUse = 8 // usermod's exit code
	if r.login != "" && r.login != name {
		_, err := system.Run(ctx, nil, "usermod", "--login", string(name), "--", string(r.login))
		if exit, hasRun := errors.AsType[*exec.ExitError](err); hasRun && exit.ExitCode() == inUse {
			return fmt.Errorf("the account %s cannot be renamed while it is in use: close its sessions on this host, or "+
				"end the grants that they run under", r.login)
		}
		if err != nil {
			return err
		}
		r.login = name
	}

	group, err := m.NameService.nameOf(ctx, "group", r.uid)
	if group != "" && group != name {
		_, err = system.Run(ctx, nil, "groupmod", "--new-name", string(name), "--", string(group))
	}
	return err
}
