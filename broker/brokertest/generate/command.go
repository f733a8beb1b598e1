package generate

import (
	"math/rand/v2"
	"strings"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// drawCommandsOnly sets or clears commands_only. If it sets it, it removes the rights that no command can use.
func drawCommandsOnly(_ *rand.Rand, role *policy.Role, has bool) {
	role.CommandsOnly = has
	if has && len(role.Accounts) > 0 {
		*role = role.ForCommand(role.Accounts[0])
		role.ByLabel = false
	}
}

func fitsCommandsOnly(role policy.Role) bool {
	return !role.NeedsNoApproval() && len(role.Accounts) > 0 && role.OwnAccount == policy.OwnAccountNone &&
		len(role.Active)+len(role.Sudo)+len(role.Groups)+len(role.Permit) == 0 && !role.ByLabel
}

// LimitToCommand turns a plan into a request for one command on p.Host. The text differs from request to request,
// and so does the input, which half of them have.
func (p *Plan) LimitToCommand(account statement.Account) {
	p.Request.Command = statement.Command{Account: account, Text: "journalctl | grep -F '" + p.Request.Nonce + "'"}
	if p.Request.Nonce[0]%2 == 0 {
		p.Request.Command.Input = "größe\t" + p.Request.Nonce + "\n"
	}
	p.Request.Hosts = []statement.HostName{p.Host.Name}
	p.Request.Labels = nil
}

func isCommand(_ policy.Role, p *Plan) bool { return p.Request.IsCommand() }

var commandFlaws = []Flaw{
	planFlaw("command: under any role", always, func(d *Deployment, p *Plan) {
		p.LimitToCommand(Pick(d.Rand, append([]statement.Account{"root"}, d.role(p).Accounts...)...))
	}),
	planFlaw("command: under a role that gives more", func(role policy.Role, _ *Plan) bool {
		return len(role.Accounts) > 0 && (len(role.Groups) > 0 || role.OwnAccount != policy.OwnAccountNone)
	}, func(d *Deployment, p *Plan) { p.LimitToCommand(Pick(d.Rand, d.role(p).Accounts...)) }),
	planFlaw("command: a shell instead", func(role policy.Role, _ *Plan) bool { return role.CommandsOnly },
		func(_ *Deployment, p *Plan) { p.Request.Command = statement.Command{} }),
	planFlaw("command: other account", isCommand, func(d *Deployment, p *Plan) {
		p.Request.Command.Account = Pick(d.Rand, "root", "postgres", "deploy", "",
			d.doc().People[p.Requester.Person].Account)
	}),
	planFlaw("command: wider scope", isCommand, func(d *Deployment, p *Plan) {
		r := &p.Request
		Pick(d.Rand,
			func() { r.Hosts = withHost(r.Hosts, Pick(d.Rand, Hosts...).Name) },
			func() { r.At = r.Created.Add(step) },
			func() { r.Extends = randomGrantID(d) },
			func() {
				r.Hosts = nil
				r.Labels = randomLabels(d.Rand, 1)
			})()
	}),
	planFlaw("command: text at or beyond the limits", isCommand, func(d *Deployment, p *Plan) {
		p.Request.Command.Text = Pick(d.Rand, "", "  ", "id\nsh", "id\tx", "id\x7f", "id \u202e", " id ~",
			strings.Repeat("x", 1000), strings.Repeat("x", 1001))
	}),
	planFlaw("command: input at or beyond the limits", isCommand, func(d *Deployment, p *Plan) {
		p.Request.Command.Input = Pick(d.Rand, "\n", "日本\t\n", "a\r\n", "\x1b[2K", "a\u202eb", "a\u200bb", "\ufeffa", "a\u00a0b", "\u05d0", "a\ufe0f",
			strings.Repeat("\"", 16384), strings.Repeat("x", 16385))
	}),
}
