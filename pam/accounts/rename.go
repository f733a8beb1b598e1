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

// A rename changes only the names of an account and its group. The uid stays with the same user for ever. The home
// directory is not renamed either. Otherwise a path such as /home/alice in a user's scripts could later lead to the
// files of a different alice.

// formerPrefix is used when an account must give up its name to another user. The account is then renamed to
// pim-former-UID.
const formerPrefix = "pim-former-"

// ClaimTime says when an identity provider supplied a user's account name. An account is renamed only if the new name
// was supplied later than its current name, so replaying an old grant cannot undo a rename.
type ClaimTime struct {
	SignedIn statement.Time `json:"signed_in,omitzero"`
	// When the grant was requested. It breaks the tie between equal SignedIn times, which occur because one SSO login
	// can yield many tokens.
	Requested statement.Time `json:"requested,omitzero"`
}

func (c ClaimTime) isAfter(other ClaimTime) bool {
	return cmp.Or(cmp.Compare(c.SignedIn, other.SignedIn), cmp.Compare(c.Requested, other.Requested)) > 0
}

// planRenames works out how to give the name o.Account to a user. The result "own" is the user's existing account, or
// nil if they need a new account. The result "others" lists other users' accounts that have the name now, and so must
// be renamed.
//
// A user may have several accounts, because release 0.3.0 created one for each name. planRenames then picks the account
// that already has the wanted name, or else the user's last account in the list.
func (m Maker) planRenames(all []record, o Order) (own *record, others []*record, err error) {
	for _, r := range all {
		isOwn := slices.Contains(o.Owners, r.Owner)
		hasName := r.hasName(o.Account)
		switch {
		case isOwn && (hasName || (o.isFromSSO() && (own == nil || !own.hasName(o.Account)))):
			own = &r
		case !hasName:
		// Another user's account has the wanted name. Rename that account only if both users come from the same
		// identity provider.
		case o.isFromSSO() && r.Owner.Issuer == o.Owners[0].Issuer:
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

// rename marks an account as incomplete, and then renames it. The new name may be the same as the current name.
func (m Maker) rename(ctx context.Context, r *record, to statement.Account) error {
	r.IsComplete = false
	if err := m.saveState(r); err != nil {
		return err
	}

	// An earlier usermod may have been killed after it had renamed the account in passwd, but not in shadow and group.
	// Renaming from that state would lose the account's expiry date and groups. So first go back to the name that we
	// last saved (r.Account), and only then to the new name.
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
