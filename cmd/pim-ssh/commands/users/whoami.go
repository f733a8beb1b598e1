package users

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker/api"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/requestflow"
	"pim-ssh/cmd/pim-ssh/requestview"
	"pim-ssh/cmd/pim-ssh/term"
	"pim-ssh/cmd/pim-ssh/totpcode"
)

// whoamiJSON is what `account whoami -o json` prints: the user according to the verified policy.
type whoamiJSON struct {
	Person     statement.Person     `json:"person"`
	Account    statement.Account    `json:"account"`
	Deployment statement.Hash       `json:"deployment"`
	Policy     statement.PolicyRef  `json:"policy"`
	Expires    statement.Time       `json:"policy_expires"`
	Eligible   []statement.RoleName `json:"eligible"`
	Approves   []statement.RoleName `json:"approves"`
	Steward    bool                 `json:"steward"`
	Operator   bool                 `json:"operator"`
	Auditor    bool                 `json:"auditor"`
	Keys       []statement.Key      `json:"keys"`
	Passkeys   []statement.Key      `json:"passkeys,omitempty"`
	Ends       []endingJSON         `json:"ends,omitempty"` // when eligibility expires, for each role where it is temporary
	Codes      *totpcode.StatusJSON `json:"codes,omitzero"` // TOTP status as the broker reports it (unverified)

	// SignIn is the user's SSO session, which may have expired. Groups that the policy does not mention are left out.
	SignIn *policy.SignIn `json:"sign_in,omitzero"`

	OperatorUntil statement.Time `json:"operator_until,omitzero"` // set if a grant makes the user an operator
	AuditorUntil  statement.Time `json:"auditor_until,omitzero"`

	DeploymentName string `json:"deployment_name,omitzero"`
}

// endingJSON says when the user's eligibility for a role expires.
type endingJSON struct {
	Role  statement.RoleName `json:"role"`
	Until statement.Time     `json:"until"`
}

// WhoamiCommand is pim-ssh account whoami.
func WhoamiCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "whoami",
		Short: "show who you are, and check that the brokers recognise you",
		Example: "  pim-ssh account whoami\n" +
			"  pim-ssh account whoami --json",
		Args: cli.NoArgs("pim-ssh account whoami"),
		RunE: env.Connected(showWhoami),
	}
}

func showWhoami(ctx context.Context, c *cli.Connection, _ []string) error {
	known, err := c.Read(ctx, (*api.Client).Whoami)
	if err != nil {
		return err
	}
	if known.Person != c.Person() || known.Deployment != c.Chain().Deployment() {
		return cli.Denied("tell an operator", "the broker identified you as %s in deployment %s, which is not who "+
			"you joined as", known.Person,
			known.Deployment)
	}

	me := whoamiOf(c)
	var codes term.Cell
	if c.SignsByListedKey() {
		me.Codes = totpcode.StatusOf(c.Person(), known)
		codes = totpcode.StatusCell(c, me.Codes)
	}
	if c.JSON() {
		return c.Term.JSON(me)
	}

	card := term.Card{Title: string(me.Person), Fields: []term.Field{{Label: "account", Lines: cli.NonEmpty(string(me.Account))}}}
	if me.SignIn != nil {
		known := term.NewField("known by", requestview.KnownByText(c.Policy().SignInOf(me.Person)))
		card = card.With([]term.Field{known}).With(requestview.SignInFields(me.SignIn, c.Clock()))
	}
	roles := term.Field{Label: "may ask", Lines: me.requestableRoles(c)}
	totpLabel := "codes" // piped output keeps the old labels, because scripts may parse them
	if c.Term.Columns() > 0 {
		roles.Label = "roles"
		totpLabel = "TOTP"
		if len(roles.Lines) > 0 {
			roles.Lines = []string{"can request " + strings.Join(roles.Lines, "; ")}
		}
	}

	c.Term.Card(card.With([]term.Field{
		roles,
		{Label: "approves", Lines: text.Strings(me.Approves)},
		{Label: "also", Lines: me.duties(c)},
		{Label: "keys", Lines: cli.Fingerprints(me.Keys)},
		{Label: "passkeys", Lines: cli.Fingerprints(me.Passkeys)},
		{Label: totpLabel, Lines: cli.NonEmpty(codes.Text), Tone: codes.Tone},
		term.NewField("policy", fmt.Sprintf("revision %d, expires %s", me.Policy.Revision,
			c.Time(me.Expires))),
		{Label: "deployment", Lines: append([]string{me.Deployment.String()}, cli.NonEmpty(me.DeploymentName)...)},
	}))
	requestflow.WarnOfEligibilityEnd(c, me.Eligible...)
	return nil
}

// whoamiOf describes the current user according to the verified policy.
func whoamiOf(c *cli.Connection) whoamiJSON {
	doc := c.Policy()
	entry, _ := doc.Entry(c.Person())
	named := slices.Clone(doc.AuditorGroups)
	me := whoamiJSON{
		Person: c.Person(), Account: entry.Account, Deployment: c.Chain().Deployment(), Policy: c.Chain().Ref(),
		Expires: doc.Expires, DeploymentName: doc.Name,
		Steward: doc.Steward(c.Person()), Operator: doc.Operator(c.Person()), Auditor: doc.Auditor(c.Person()),
		Keys: entry.Keys, Passkeys: doc.People[c.Person()].Passkeys,
		OperatorUntil: c.AdminUntil(statement.Operator), AuditorUntil: c.AdminUntil(statement.Auditor),
	}

	for _, role := range lists.SortedKeys(doc.Roles) {
		named = append(named, doc.Roles[role].Names()...)
		if doc.Eligible(c.Person(), role) {
			me.Eligible = append(me.Eligible, role)
		}
		if ends := requestflow.EligibleUntil(c, role); ends != 0 {
			me.Ends = append(me.Ends, endingJSON{role, ends})
		}
		if requestflow.IsApprover(doc, c.Person(), role) {
			me.Approves = append(me.Approves, role)
		}
	}

	me.SignIn = c.SignedIn().Among(named)
	return me
}

// requestableRoles lists the roles that the user can request, with the expiry date of each eligibility that has one.
func (w whoamiJSON) requestableRoles(c *cli.Connection) []string {
	lines := text.Strings(w.Eligible)
	for i, role := range w.Eligible {
		for _, ends := range w.Ends {
			if ends.Role == role {
				lines[i] += ", until " + c.Until(ends.Until)
			}
		}
	}
	return lines
}

func (w whoamiJSON) duties(c *cli.Connection) []string {
	var duties []string
	if c.Policy().Blocker(w.Person) {
		duties = append(duties, "blocker")
	}

	for _, duty := range []struct {
		has   bool
		word  string
		until statement.Time
	}{{w.Steward, "steward", 0}, {w.Operator, "operator", w.OperatorUntil}, {w.Auditor, "auditor", w.AuditorUntil}} {
		if duty.has && duty.until != 0 {
			duties = append(duties, duty.word+", until "+c.Until(duty.until))
		} else if duty.has {
			duties = append(duties, duty.word)
		}
	}
	return duties
}
