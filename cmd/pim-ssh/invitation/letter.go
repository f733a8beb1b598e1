package invitation

import (
	"context"
	"encoding/json/v2"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/backoff"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/keys"
)

// letter is the steward's message to the invited user, which is stored in a mailbox on a broker. The user replies with
// their public key, in the format that the policy uses.
type letter struct {
	User      statement.Person  `json:"user"`
	From      statement.Person  `json:"from"`
	Factor    policy.FactorKind `json:"factor,omitzero"` // the MFA that the key must support
	Purpose   purpose           `json:"purpose,omitzero"`
	Cancelled bool              `json:"cancelled,omitzero"`
}

func parseLetter(data []byte) (letter, error) {
	var l letter
	err := json.Unmarshal(data, &l)
	_, badUser := statement.ParsePerson(string(l.User))
	_, badSteward := statement.ParsePerson(string(l.From))
	if _, isKnown := keys.Touches[l.Factor]; err != nil || badUser != nil || badSteward != nil || !isKnown {
		return letter{}, cli.Invalid("upgrade pim-ssh, or ask for a new join code", "cannot read the invitation")
	}
	return l, nil
}

// poll calls step until it is done or fails. It continues while the brokers are unavailable, and warns once of each outage.
func poll(ctx context.Context, env *cli.Env, step func() (done bool, err error)) error {
	pauses := backoff.Pauses{First: 200 * time.Millisecond, Max: 2 * time.Second}
	wasDown := false
	for {
		done, err := step()
		isDown := broker.KindOf(err) == broker.Unavailable
		switch {
		case done:
			return err
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case err != nil && !isDown:
			return err
		case isDown && !wasDown:
			env.Term.Warn("%s; still waiting", err)
		}

		wasDown = isDown
		if !backoff.Sleep(ctx, pauses.Next()) {
			return context.Cause(ctx)
		}
	}
}
