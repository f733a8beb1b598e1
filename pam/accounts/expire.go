package accounts

import (
	"context"
	"errors"
	"os"
	"strings"
)

// The accounts that pim-ssh creates must not be usable without a grant. The PAM module ensures that only while the host
// enforces. So at other times these accounts are marked as expired, which makes sshd, login, cron and systemd refuse
// them. Otherwise an SSH key or job that the user left in the account would work without a grant.

// expiredOn is the expiry date that Expire writes to /etc/shadow, in days since 1970. Administrators write 0 or 1 to
// expire an account. Using 2 lets Unexpire recognise our own changes, and leave theirs alone.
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
