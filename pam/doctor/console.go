package doctor

import (
	"context"
	"strings"
	"time"

	"pim-ssh/broker/policy"
	"pim-ssh/pam/enforce"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/finding"
)

// CheckConsole checks that root can log in at the console with a password, unless the policy forbids that or host.yaml
// accepts the finding.
func CheckConsole(ctx context.Context, p configfiles.Plan, now time.Time) []Finding {
	if p.Console == policy.ConsoleRefuses {
		return nil
	}
	why, next := readLogin(ctx, "root").consoleRefusal(dayOf(now))
	f := finding.New(finding.ConsoleClosed, "root", why+", so nobody can log in as root at the console", next)
	if why == "" || p.Accepts(f) {
		return nil
	}
	return []Finding{f}
}

func checkConsole(ctx context.Context, p HostState) []Finding {
	if p.Unread != nil || !enforce.Enforcing() {
		return nil
	}
	return CheckConsole(ctx, p.host().Plan, p.Now())
}

// consoleRefusal returns why root cannot log in at the console with a password, and a fix. It returns "" if root can.
// An expired password is not a problem, because login(1) accepts it and asks for a new one.
func (l login) consoleRefusal(today int) (why, next string) {
	fields := strings.Split(l.shadow, ":")
	expires := l.days(expiresField)
	switch {
	case len(fields) < 2:
		return "root's password cannot be read", "getent shadow root"
	case fields[1] == "" || strings.ContainsAny(fields[1][:1], "!*"):
		return "root has no password on this host", "passwd root, and store the password safely; or set console: refuse in " +
			"policy.yaml"
	case expires >= 0 && today >= expires:
		return "root's account has expired", "chage -E -1 root"
	}
	return "", ""
}
