package cli

import (
	"context"
	"maps"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// adminWindows holds the expiry times of the user's temporary operator and auditor rights, as the brokers last reported
// them. Commands use it only to decide what to attempt and which error to show. The real access checks are made by the
// brokers, on every read and every signed message.
type adminWindows struct {
	until  map[statement.Admin]statement.Time
	unread error // the error, if the brokers could not be asked
}

// Update fetches newer policy revisions. If the user is eligible for an operator or auditor role, it also asks the
// brokers whether the user currently has a grant for that role.
func (c *Connection) Update(ctx context.Context) error {
	if err := c.Client.Update(ctx); err != nil {
		return err
	}
	c.admin = adminWindows{}
	if _, eligible := c.Policy().AdminRoleFor(c.Person(), statement.Operator, statement.Auditor); eligible {
		me, err := c.Read(ctx, (*api.Client).Whoami)
		c.admin = adminWindows{until: me.AdminUntil, unread: err}
	}
	return nil
}

// Policy returns the current policy revision, adjusted for the user's temporary admin rights. For example, if the last
// call to Update found a grant for an operator role, the returned policy treats the user as an operator.
func (c *Connection) Policy() *policy.Document {
	return c.Client.Policy().Holding(c.Person(), slices.Collect(maps.Keys(c.admin.until))...)
}

// AdminUntil returns when the user's grant of this admin right expires. It returns 0 if they have the right permanently
// or not at all.
func (c *Connection) AdminUntil(admin statement.Admin) statement.Time {
	if c.Client.Policy().Is(admin, c.Person()) {
		return 0
	}
	return c.admin.until[admin]
}

// WhileAdmin shortens the duration "life", if necessary, so that it ends when the user's grant of the admin right
// expires. Use it for things that are valid only while the user has that right, such as a host's enrolment token.
func (c *Connection) WhileAdmin(admin statement.Admin, life statement.Seconds) statement.Seconds {
	if until := c.AdminUntil(admin); until != 0 {
		return max(1, min(life, until.Sub(c.Clock())))
	}
	return life
}

// CheckAdmin returns an error unless the user currently has one of these admin rights. The error names the role to
// request, or else the admins to ask.
func (c *Connection) CheckAdmin(admins ...statement.Admin) error {
	words := text.Join(admins, " or an ")
	return c.RequireAdmin(Denied("ask one of: "+List(c.Policy().Admins(admins[0])), "you are not an %s", words), admins...)
}

// RequireAdmin returns an error unless the user currently has one of these admin rights. If the user could request a
// role with such a right, the error names that role. If not, it returns the "otherwise" argument.
func (c *Connection) RequireAdmin(otherwise error, admins ...statement.Admin) error {
	err := broker.RequireAdmin(c.Policy(), c.Person(), otherwise, admins...)
	if _, eligible := c.Policy().AdminRoleFor(c.Person(), admins...); err != nil && eligible && c.admin.unread != nil {
		return c.admin.unread
	}
	return err
}

// RequireOversight is like RequireAdmin for operators and auditors, but also allows stewards.
func (c *Connection) RequireOversight(otherwise error) error {
	if c.Oversees() {
		return nil
	}
	return c.RequireAdmin(otherwise, statement.Auditor, statement.Operator)
}
