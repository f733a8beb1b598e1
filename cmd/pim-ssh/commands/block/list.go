package block

import (
	"context"

	"pim-ssh/broker/api"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/cmd/pim-ssh/blocklist"
	"pim-ssh/cmd/pim-ssh/cli"
)

func listAll(ctx context.Context, c *cli.Connection) error {
	if err := listKeys(ctx, c); err != nil || !c.SeesEverything() { // ordinary users may list only their own blocked keys
		return err
	}
	return listSubjects(ctx, c)
}

func listKeys(ctx context.Context, c *cli.Connection) error {
	blocked, err := blocklist.BlockedKeys(ctx, c)
	if err != nil {
		return err
	}

	if len(blocked) == 0 && c.SeesEverything() {
		c.Term.Info("no key is blocked")
	} else if len(blocked) == 0 {
		c.Term.Info("none of your keys is blocked")
	}
	if c.JSON() {
		return c.Term.JSONLines(blocked)
	}
	for _, b := range blocked {
		c.Term.Result("%s of %s, by %s at %s: %s", b.Key.Fingerprint(), b.Of, b.By, c.Instant(b.At), b.Why)
	}
	return nil
}

func listSubjects(ctx context.Context, c *cli.Connection) error {
	blocked, err := c.Read(ctx, (*api.Client).BlockedSubjects)
	if err != nil {
		return err
	}
	if len(blocked) == 0 {
		c.Term.Info("no SSO identity is blocked")
	}
	if c.JSON() {
		return c.Term.JSONLines(blocked)
	}
	for _, b := range blocked {
		c.Term.Result("%s, by %s at %s: %s", summary.SubjectText(b.Of, b.Issuer, b.Subject), b.By, c.Instant(b.At), b.Why)
	}
	return nil
}
