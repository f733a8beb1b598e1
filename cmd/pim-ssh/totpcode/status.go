package totpcode

import (
	"context"

	"pim-ssh/broker/api"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// StatusJSON is what `totp status -o json` prints. It comes from the brokers and is unverified.
type StatusJSON struct {
	Person      statement.Person `json:"person"`
	Enrolled    bool             `json:"enrolled"`
	LockedUntil statement.Time   `json:"locked_until,omitzero"`
	// UnreadableBy lists the brokers that cannot decrypt the user's TOTP secret.
	UnreadableBy []statement.BrokerName `json:"unreadable_by,omitempty"`
}

// StatusOf extracts a user's TOTP status from the brokers' whoami response.
func StatusOf(person statement.Person, known api.Whoami) *StatusJSON {
	return &StatusJSON{person, known.Factor.Enrolled, known.Factor.LockedUntil, known.SeedUnreadableBy}
}

// ReadStatus fetches the user's TOTP status from the brokers.
func ReadStatus(ctx context.Context, c *cli.Connection) (*StatusJSON, error) {
	known, err := c.Read(ctx, (*api.Client).Whoami)
	return StatusOf(c.Person(), known), err
}

// NoBrokerCanDecrypt reports whether none of the policy's brokers can decrypt the user's TOTP secret.
func NoBrokerCanDecrypt(c *cli.Connection, factor *StatusJSON) bool {
	return len(factor.UnreadableBy) >= len(c.Policy().Brokers)
}

// UnreadableHint says what to do if some brokers cannot decrypt the user's TOTP secret.
func UnreadableHint(c *cli.Connection, factor *StatusJSON) string {
	reset := "pim-ssh account totp reset " + string(c.Person()) + " --why TEXT; then enrol again: pim-ssh account totp enrol"
	if NoBrokerCanDecrypt(c, factor) {
		return "every broker's key has changed since you enrolled; ask an operator to restore an old key on one " +
			"broker (see CHANGING BROKERS in pim-brokerd(8)), or to run: " + reset
	}
	return "wait a minute for the brokers to share your secret; if this persists, ask an operator to check the " +
		"brokers with pim-ssh cluster status, or to run: " + reset
}

// StatusCell says whether a user has enrolled an authenticator app, and whether their codes work.
func StatusCell(c *cli.Connection, factor *StatusJSON) term.Cell {
	switch {
	case !factor.Enrolled:
		return term.Cell{Text: "not enrolled"}
	case len(factor.UnreadableBy) > 0:
		return term.Cell{Text: "enrolled, but " + cli.List(factor.UnreadableBy) + " cannot verify your codes", Tone: term.Waiting}
	case factor.LockedUntil > c.Clock():
		return term.Cell{Text: "enrolled, but locked until " + c.Time(factor.LockedUntil) + " after too many wrong codes",
			Tone: term.Danger}
	}
	return term.Cell{Text: "enrolled", Tone: term.Good}
}
