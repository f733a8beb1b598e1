package doctor

import (
	"context"
	"strings"
	"time"

	"pim-ssh/broker/policy"
	"pim-ssh/pam/enforce"
)

// CheckConsole checks that root's password opens the console, unless the policy or host.yaml does without it.
func CheckConsole(ctx context.Context, plan enforce.Plan, now time.Time) []Finding {
	if plan.Console == policy.ConsoleRefuses {
		return nil
	}
	why, next := readLogin(ctx, "root").consoleRefusal(dayOf(now))
	f := newFinding("console_closed", "root", why+", so the console opens for nobody", next)
	if why == "" || plan.Accepts(enforce.Unfit, string(f.ID), f.Where) {
		return nil
	}
	return []Finding{f}
}

func checkConsole(ctx context.Context, p HostState) []Finding {
	if p.Unread != nil || !enforce.Enforcing() {
		return nil
	}
	return CheckConsole(ctx, p.plan(), p.Now())
}

// consoleRefusal says why root cannot log in by a password; "" if it can, or if shadow cannot be read. An expired
// password still opens the console, where login asks for a new one.
func (l login) consoleRefusal(today int) (why, next string) {
	fields, expires := strings.Split(l.shadow, ":"), l.days(expiresField)
	switch {
	case len(fields) < 2:
		return "", ""
	case fields[1] == "" || strings.ContainsAny(fields[1][:1], "!*"):
		return "root has no password here", "passwd root, and keep it in a safe; or in policy.yaml: console: refuse"
	case expires >= 0 && today >= expires:
		return "root's account has expired", "chage -E -1 root"
	}
	return "", ""
}
