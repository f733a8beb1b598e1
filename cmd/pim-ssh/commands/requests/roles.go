package requests

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/requestflow"
	"pim-ssh/cmd/pim-ssh/requestview"
	"pim-ssh/cmd/pim-ssh/term"
)

// roleJSON is one line of `roles -o json`. It describes a role according to the verified policy, plus its budget usage,
// which only the brokers know.
type roleJSON struct {
	Role      statement.RoleName   `json:"role"`
	Hosts     []statement.HostName `json:"hosts"` // the enrolled hosts that the role covers
	Accounts  []statement.Account  `json:"accounts"`
	Sudo      []policy.SudoRule    `json:"sudo"`
	SudoFrom  statement.Account    `json:"sudo_from,omitzero"`
	Groups    []policy.UnixGroup   `json:"groups,omitempty"`
	Longest   statement.Seconds    `json:"longest"`
	Default   statement.Seconds    `json:"default"`
	Approvals int                  `json:"approvals"` // total approvals required; 0 if none
	Approvers []statement.Person   `json:"approvers"` // excludes the current user
	Eligible  bool                 `json:"eligible"`

	Until statement.Time `json:"eligible_until,omitzero"` // when eligibility expires; zero if permanent or not eligible
	// Parts is set if the role needs approvals from several groups, such as one from the DBAs and one from security. It
	// has one entry per group.
	Parts     []policy.Part     `json:"parts,omitempty"`
	Fallback  []policy.Fallback `json:"fallback,omitempty"`
	Factors   policy.Factors    `json:"factors,omitzero"`
	Reason    int               `json:"reason_least,omitzero"`
	Ticket    string            `json:"ticket,omitzero"`
	Emergency bool              `json:"emergency,omitzero"`
	Hours     *policy.Hours     `json:"hours,omitzero"`
	Networks  []string          `json:"networks,omitempty"`
	Budget    *api.BudgetView   `json:"budget,omitzero"`

	ApproverGroups []policy.Name         `json:"approver_groups,omitempty"` // directory groups that may approve
	SignIn         statement.IssuerName  `json:"sign_in,omitzero"`          // the identity provider that users must log in with
	Exposure       []policyfile.Exposure `json:"exposure,omitempty"`
	Record         policy.Record         `json:"record,omitzero"`
	Admin          statement.Admin       `json:"admin,omitzero"`
	Passkeys       int                   `json:"passkeys,omitzero"` // how many approvals may use a passkey

	Description  string `json:"description,omitzero"`
	CommandsOnly bool   `json:"commands_only,omitzero"`
}

// RolesCommand is pim-ssh roles.
func RolesCommand(env *cli.Env) *cobra.Command {
	var all bool
	cmd := &cobra.Command{
		Use:   "roles",
		Short: "list the roles that you can request",
		Long: "For each role, the list shows the hosts that it covers, its maximum duration, who approves it, any\n" +
			"other requirements, and the access that it gives. On a terminal, roles that give root are red,\n" +
			"and the descriptions of the roles follow the list.",
		Example: `  pim-ssh roles
  pim-ssh roles --all`,
		Args: cli.NoArgs("pim-ssh roles"),
		RunE: env.Connected(func(ctx context.Context, c *cli.Connection, _ []string) error {
			return listRoles(ctx, c, all)
		}),
	}
	cmd.Flags().BoolVar(&all, "all", false, "include roles that you cannot request")
	return cmd
}

func listRoles(ctx context.Context, c *cli.Connection, all bool) error {
	hosts, err := hostsOfRoles(ctx, c, all)
	if err != nil {
		return err
	}
	brokers, err := c.API(ctx)
	if err != nil {
		return err
	}
	views, err := brokers.RolesWithoutHosts(ctx)
	if err != nil {
		c.Term.Warn("cannot show budget usage: %s", err)
	}

	var rows [][]term.Cell
	var descriptions [][]string
	for _, name := range cli.RoleNames(c.Policy()) {
		role := newRoleJSON(c, statement.RoleName(name), hosts)
		role.addBudget(views)
		if !role.Eligible && !all {
			continue
		}
		if c.JSON() {
			if err := c.Term.JSON(role); err != nil {
				return err
			}
			continue
		}
		rows = append(rows, roleRow(c, role, hosts != nil))
		if role.Description != "" {
			descriptions = append(descriptions, []string{name, role.Description})
		}
	}
	if c.JSON() {
		return nil
	}

	if len(rows) == 0 {
		c.Term.Info("you are not eligible for any role; to list all roles, run: pim-ssh roles --all")
		return nil
	}
	table := term.Table{Header: []string{"ROLE", "HOSTS", "LONGEST", "APPROVALS", "ALSO", "GIVES"}, Rows: rows}
	const alsoColumn = 4
	if !slices.ContainsFunc(rows, func(row []term.Cell) bool { return row[alsoColumn].Text != "-" }) {
		table.Optional = []string{"ALSO"}
	}
	c.Term.PrintTable(table)

	if len(descriptions) > 0 && c.Term.Columns() > 0 { // in a pipe, scripts expect one line for each role
		c.Term.Result("")
		c.Term.WholeTable([]string{"ROLE", "DESCRIPTION"}, descriptions)
	}
	c.Term.Info("for the details of a role, run: pim-ssh explain ROLE@HOST")
	for _, name := range eligibleRoles(ctx, c, "") {
		requestflow.WarnOfEligibilityEnd(c, statement.RoleName(name))
	}
	return nil
}

// hostsOfRoles returns the hosts that the listed roles cover. In a large fleet it returns nil, unless the output is
// JSON. The table then shows each role's "hosts" setting instead of host names.
func hostsOfRoles(ctx context.Context, c *cli.Connection, all bool) (map[statement.HostName]client.Host, error) {
	// Ask for just one host, to find out cheaply whether the fleet is large. For a small fleet, FindHosts ignores the
	// limit and returns all hosts, so nothing is omitted and we are done.
	found, err := c.FindHosts(ctx, api.HostFilter{Limit: 1})
	switch {
	case err != nil, found.Omitted == 0:
		return found.Hosts, err
	case !c.JSON():
		return nil, nil
	}

	selectors := map[string]policy.Selector{}
	for name, role := range c.Policy().Roles {
		if !all && !c.Policy().Eligible(c.Person(), name) {
			continue
		}
		if role.Hosts.Any {
			return c.Hosts(ctx)
		}
		selectors[fmt.Sprint(role.Hosts)] = role.Hosts
	}

	for _, selector := range selectors {
		more, err := c.FindHosts(ctx, api.HostFilter{}.Within(selector))
		if err != nil {
			return nil, err
		}
		maps.Copy(found.Hosts, more.Hosts)
	}
	return found.Hosts, nil
}

func newRoleJSON(c *cli.Connection, name statement.RoleName, hosts map[statement.HostName]client.Host) roleJSON {
	doc := c.Policy()
	role := doc.Roles[name]
	out := roleJSON{
		Role: name, Accounts: role.Accounts, Sudo: role.Sudo, Groups: role.Groups, Longest: role.Longest,
		Default: role.Default, SudoFrom: role.SudoFrom, Record: role.Record, Passkeys: role.Passkeys,
		Eligible: doc.Eligible(c.Person(), name), ApproverGroups: policy.DirectoryGroups(role.ApproverNames()),
		SignIn: role.SignIn, Exposure: policyfile.Exposures(doc, name, c.Clock()), Admin: role.Admin,
		Description: role.Description, CommandsOnly: role.CommandsOnly,
	}

	if parts := role.Quorum(); len(parts) > 0 {
		out.Approvals = policy.Slots(parts)
		if len(parts) > 1 {
			out.Parts = parts
		}
	}

	out.Approvers = lists.Without(doc.Approvers(name), c.Person())
	out.Hosts = requestview.Reached(role, hosts)
	out.Until = requestflow.EligibleUntil(c, name)
	out.Fallback = role.Fallback
	out.Factors = role.Factors
	out.Reason = role.ReasonLeast
	out.Ticket = role.Ticket
	out.Emergency = role.Emergency
	out.Hours = role.Hours
	out.Networks = role.Networks
	return out
}

// addBudget fills in the role's budget usage, which only the brokers know.
func (r *roleJSON) addBudget(views []api.RoleView) {
	for _, view := range views {
		if view.Role == r.Role {
			r.Budget = view.Budget
		}
	}
}

func roleRow(c *cli.Connection, r roleJSON, listsHosts bool) []term.Cell {
	role := c.Policy().Roles[r.Role]
	tone := requestview.RoleTone(role)
	hosts := cli.List(r.Hosts)
	if !listsHosts && role.Admin == "" {
		hosts = policyfile.ShortSelector(role.Hosts)
	}
	return []term.Cell{
		{Text: string(r.Role), Tone: tone}, {Text: hosts}, {Text: r.Longest.Text()},
		{Text: requestview.ShortApprovals(c.Policy(), r.Role, c.Person())}, {Text: strings.Join(r.extras(c), "; ")},
		{Text: strings.Join(policyfile.Gives(role), "; "), Tone: tone},
	}
}

// extras returns the entries of the ALSO column: the role's conditions other than approvals.
func (r roleJSON) extras(c *cli.Connection) []string {
	var parts []string
	if r.Until > c.Clock() {
		parts = append(parts, "until "+c.Instant(r.Until))
	}
	if r.SignIn != "" {
		parts = append(parts, "SSO with "+string(r.SignIn))
	}
	if r.Factors.Ask == policy.SignInFactor {
		parts = append(parts, "MFA at SSO login")
	} else if r.Factors.Ask != policy.NoFactor {
		parts = append(parts, string(r.Factors.Ask))
	}
	if r.Ticket != "" {
		parts = append(parts, "ticket")
	}
	if r.Budget != nil {
		parts = append(parts, fmt.Sprintf("%s of %s per %s used", r.Budget.Used.Text(),
			r.Budget.Time.Text(), r.Budget.Per.Text()))
	}
	if r.Hours != nil {
		parts = append(parts, r.Hours.String())
	}
	if len(r.Networks) > 0 {
		parts = append(parts, "some networks")
	}
	if len(r.Fallback) > 0 {
		parts = append(parts, "fallback after "+r.Fallback[0].After.Text())
	}
	if r.Record != policy.RecordNone {
		parts = append(parts, "recorded")
	}
	if r.Passkeys > 0 {
		parts = append(parts, fmt.Sprintf("%d by passkey", r.Passkeys))
	}

	if len(parts) == 0 {
		return []string{"-"}
	}
	return parts
}
