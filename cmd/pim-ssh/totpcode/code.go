package totpcode

import (
	"context"
	"errors"
	"strings"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// ForRequest returns the TOTP code to send with a request, or "" if the role needs none. The typed argument is the code
// that the user has already given, for example with --totp. If it is empty, ForRequest prompts for one.
func ForRequest(ctx context.Context, c *cli.Connection, typed string, r statement.Request) (string, error) {
	return promptForCode(ctx, c, typed, r.Role, c.Policy().RequestFactor(r) == policy.TOTP)
}

// ForApproval returns the TOTP code to send with an approval, or "" if the role needs none. It prompts unless the user
// has already given a code in typed.
func ForApproval(ctx context.Context, c *cli.Connection, typed string, role statement.RoleName) (string, error) {
	return promptForCode(ctx, c, typed, role, c.Policy().Roles[role].Factors.Approve == policy.TOTP)
}

func promptForCode(ctx context.Context, c *cli.Connection, typed string, role statement.RoleName,
	wanted bool) (string, error) {
	switch {
	case !wanted && typed != "":
		c.Term.Info("%s does not require a TOTP code, so yours was not sent", role)
		return "", nil
	case !wanted || typed != "":
		return Normalise(typed), nil
	}
	if err := checkEnrolled(ctx, c, role); err != nil {
		return "", err
	}

	fresh := c.Policy().Roles[role].Factors.Fresh // how long a user needs no new TOTP code after entering one
	prompt := string(role) + " requires a TOTP code from your authenticator app, or a recovery code"
	if fresh > 0 {
		prompt += " (or press Enter if you entered one in the last " + fresh.Text() + ")"
	}

	answer, err := c.Term.Ask(ctx, prompt)
	if errors.Is(err, term.ErrNoInput) && fresh > 0 {
		return "", nil // the brokers decide whether the user's last TOTP code is recent enough
	}
	if errors.Is(err, term.ErrNoInput) {
		return "", cli.Usage("the same command with --totp CODE", "%s requires a TOTP code from your authenticator "+
			"app: %v",
			role, err)
	}

	answer = Normalise(answer)
	if err == nil && answer == "" && fresh == 0 {
		return "", cli.Usage("the same command with --totp CODE", "%s requires a TOTP code from your authenticator app", role)
	}
	return answer, err
}

// checkEnrolled fails if the brokers would reject any code from this user, so that the user is not prompted in vain.
func checkEnrolled(ctx context.Context, c *cli.Connection, role statement.RoleName) error {
	if err := c.CheckListedKey("the TOTP code for " + string(role)); err != nil {
		return err
	}
	factor, err := ReadStatus(ctx, c)
	switch now := c.Clock(); {
	case err != nil:
		return err
	case !factor.Enrolled:
		return cli.Denied("pim-ssh account totp enrol",
			"%s requires a TOTP code, but you have not enrolled an authenticator app", role)
	case NoBrokerCanDecrypt(c, factor):
		return cli.Denied(UnreadableHint(c, factor), "%s requires a TOTP code, but no broker can verify your codes", role)
	case factor.LockedUntil > now:
		return cli.Denied("wait, or ask an operator to run: pim-ssh account totp reset "+string(c.Person())+" --why TEXT",
			"TOTP is locked for you until %s after too many wrong codes", c.Time(factor.LockedUntil))
	}
	return nil
}

// Normalise returns a typed code in lower case and without spaces.
func Normalise(typed string) string { return strings.ToLower(strings.ReplaceAll(typed, " ", "")) }
