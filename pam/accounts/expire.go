package accounts

import (
	"context"
	"errors"
	"os"
	"strings"
)

// The PAM module protects a created account only while the host enforces. At other times the account is marked as
// expired, which sshd, login, cron and systemd obey. Otherwise a key or job that its owner left there would work
// without a grant.

// expiredOn is the expiry day that Expire writes to shadow(5). Administrators write 0 or 1, so Unexpire never removes
// an expiry that they set.
const expiredOn = "2"

// Run runs a tool that changes the machine.
type Run func(ctx context.Context, tool string, args ...string) ([]byte, error)

// Expire marks the accounts that pim-ssh created as expired, except those that already have an expiry date.
func (f Files) Expire(ctx context.Context, run Run) error {
	return f.changeExpiry(ctx, run, "", expiredOn)
}

// Unexpire undoes Expire.
func (f Files) Unexpire(ctx context.Context, run Run) error {
	return f.changeExpiry(ctx, run, expiredOn, "-1")
}

func (f Files) changeExpiry(ctx context.Context, run Run, from, to string) error {
	const expiresField = 7
	made, err := f.Made()
	if len(made) == 0 || err != nil {
		return err
	}

	shadow, err := os.ReadFile(f.Shadow)
	errs := []error{err}
	for line := range strings.Lines(string(shadow)) {
		fields := strings.Split(line, ":")
		if _, isMade := made.Find(fields[0]); isMade && len(fields) > expiresField && fields[expiresField] == from {
			_, err := run(ctx, "chage", "--expiredate", to, "--", fields[0])
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}
