package cli

import (
	"context"
	"maps"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/text"
)

// adminWindows is what brokers last said about the user's grants of admin roles. It only decides what commands try and
// how they refuse: brokers check every read and every signed message themselves.
type adminWindows struct {
	until  map[statement.Admin]statement.Time
	unread error // why brokers could not be asked
}

// Update fetches newer policy revisions and, if the user is eligible for an admin role, whether they hold it.
func (c *Connection) Update(ctx context.Context) error {
	if err := c.Client.Update(ctx); err != nil {
		return err
	}
	c.admin = adminWindows{}
	if _, eligible := c.Policy().AdminRoleFor(c.Person(), statement.Operator, statement.Auditor); eligible {
		me, err := Read(ctx, c, (*api.Client).Whoami)
		c.admin = adminWindows{until: me.AdminUntil, unread: err}
	}
	return nil
}

// Policy returns the revision in force as it applies to the user, with the admin windows that were open at the last Update.
func (c *Connection) Policy() *policy.Document {
	return c.Client.Policy().Holding(c.Person(), slices.Collect(maps.Keys(c.admin.until))...)
}

// AdminUntil returns when the user stops being such an admin, and 0 if they are one permanently or not at all.
func (c *Connection) AdminUntil(admin statement.Admin) statement.Time {
	if c.Client.Policy().Is(admin, c.Person()) {
		return 0
	}
	return c.admin.until[admin]
}

// WhileAdmin shortens the life of something that works only while the user is such an admin, such as a host's token.
func (c *Connection) WhileAdmin(admin statement.Admin, life statement.Seconds) statement.Seconds {
	if until := c.AdminUntil(admin); until != 0 {
		return max(1, min(life, until.Sub(c.Clock())))
	}
	return life
}

// CheckAdmin refuses a user who is none of these admins now. The refusal names the request that would help, or else whom
// to ask.
func (c *Connection) CheckAdmin(admins ...statement.Admin) error {
	words := text.Join(admins, " or an ")
	return c.RequireAdmin(Denied("ask one of: "+List(c.Policy().Admins(admins[0])), "you are not an %s", words), admins...)
}

// RequireAdmin is CheckAdmin with another refusal for users who cannot request such a role.
func (c *Connection) RequireAdmin(otherwise error, admins ...statement.Admin) error {
	err := broker.RequireAdmin(c.Policy(), c.Person(), otherwise, admins...)
	if _, eligible := c.Policy().AdminRoleFor(c.Person(), admins...); err != nil && eligible && c.admin.unread != nil {
		return c.admin.unread
	}
	return err
}

// RequireOversight is RequireAdmin for what stewards may see too.
func (c *Connection) RequireOversight(otherwise error) error {
	if c.Oversees() {
		return nil
	}
	return c.RequireAdmin(otherwise, statement.Auditor, statement.Operator)
}
