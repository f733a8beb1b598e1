package summary

import "pim-ssh/broker"

// requestedRights returns the accounts, sudo rules and groups that a request would get. The row is the request's own.
func requestedRights(row Event) broker.Scope {
	doc := row.policy().As(row.requester)
	role := doc.Roles[row.Role]
	if row.Command != "" {
		role = role.ForCommand(row.CommandAs)
	}
	user, _ := doc.Entry(row.Person)
	return broker.Scope{Account: user.Account, OwnAccount: role.OwnAccount, Accounts: role.Accounts, Sudo: role.Sudo, Groups: role.Groups}
}

// closeRequest remembers the first end of a request. It is shown only if no grant is opened, so that brokers cannot make
// a grant look as if it had ended.
func (a *Access) closeRequest(how broker.RequestState, row Event) {
	if a.closedBy == nil {
		a.closedAs = how
		a.closedBy = &row
	}
}

func (a *Access) markUngranted() {
	a.Kind = Ungranted
	a.State = string(broker.StatePending)
	if a.closedBy != nil {
		a.endEarly(broker.Phase(a.closedAs), *a.closedBy)
	}
}
