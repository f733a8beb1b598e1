package policy

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/policyedit"
)

func addAdminRolesCommand(env *cli.Env) *cobra.Command {
	var flags cli.EditFlags
	cmd := &cobra.Command{
		Use:   "add-admin-roles",
		Short: "replace permanent operators and auditors with roles",
		Long: "Adds the roles operator and auditor to policy.yaml, and proposes the result. Today's operators and\n" +
			"auditors become eligible for them. A grant lasts at most 4 hours, and one other steward must\n" +
			"approve it.\n\n" +
			"Your own scripts that run as an operator or auditor then need a grant too.",
		Example: "  pim-ssh policy add-admin-roles",
		Args:    cli.NoArgs("pim-ssh policy add-admin-roles"),
		RunE: env.Connected(func(ctx context.Context, c *cli.Connection, _ []string) error {
			return policyedit.ProposeEdit(ctx, c, flags, addAdminRoles)
		}),
	}
	flags.Add(cmd)
	return cmd
}

func addAdminRoles(e *policyfile.Editor, doc *policy.Document) error {
	if len(doc.Stewards.People) < 2 {
		return cli.Invalid("pim-ssh user add NAME --steward", "the roles need a second steward, because users cannot "+
			"approve their own requests")
	}

	for _, admin := range []struct {
		role      statement.Admin
		key       string
		permanent []string
	}{
		{statement.Operator, "operators", text.Strings(doc.Operators)},
		{statement.Auditor, "auditors", slices.Concat(text.Strings(doc.Auditors), text.Strings(doc.AuditorGroups))},
	} {
		name := string(admin.role)
		existing, exists := doc.Roles[statement.RoleName(name)]
		switch {
		case len(admin.permanent) == 0:
			continue
		case exists && existing.Admin != admin.role:
			return cli.Invalid("rename that role in policy.yaml first", "the policy already has another role named %s", name)
		case !exists:
			e.Set(name, "roles", name, "admin")
			e.Set("[]", "roles", name, "eligible")
			e.Set(fmt.Sprintf("{count: 1, from: [%s]}", words(doc.Stewards.People)), "roles", name, "approvals")
			e.Set("4h", "roles", name, "longest")
		}

		for _, who := range admin.permanent {
			e.Append(policyfile.Word(who), "roles", name, "eligible")
		}
		e.Set("[]", admin.key)
	}
	return nil
}

func words(people []statement.Person) string {
	written := make([]string, len(people))
	for i, person := range people {
		written[i] = policyfile.Word(person)
	}
	return strings.Join(written, ", ")
}
