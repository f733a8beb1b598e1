package main

import (
	"context"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/system"
)

// saveDrill saves that custodians tested break-glass, and what failed. The agent reports it to the brokers.
func saveDrill(ctx context.Context, failed []string) error {
	for _, what := range failed {
		if err := statement.CheckText(what, statement.MaxItem); err != nil || what == "" {
			return errUsage
		}
	}
	_, err := system.Run(ctx, nil, platform.EnterProgram(), append([]string{"drilled"}, failed...)...)
	return err
}
