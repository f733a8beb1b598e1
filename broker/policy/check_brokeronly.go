package policy

import (
	"net/netip"
	"net/url"
	"regexp"
	"sync"

	"pim-ssh/broker/statement"
)

// This file checks the conditions of a role that only brokers can enforce. Hosts ignore them.

// Limits on a role's hours and budget.
const (
	maxSpans = 50
	maxWeek  = 7 * 24 * 60
	MaxPer   = 30 * statement.Day
)

func (c *checker) checkBudget(path []string, role Role) {
	b := role.Budget
	if b != (Budget{}) && (b.Time < 1 || b.Per <= b.Time || b.Per > MaxPer) {
		c.report(path, "must be a duration per longer period of at most 30d, such as 8h per 7d")
	}
	if b.Time > 0 && b.Time < role.Default {
		c.report(path, "allows %s, which is less than the default duration of %s: raise budget, or lower default", duration(b.Time), duration(role.Default))
	}
}

func (c *checker) checkHours(path []string, role Role) {
	hours := role.Hours
	if hours == nil {
		return
	}
	if !zone().MatchString(hours.Zone) || hours.Zone == "Local" {
		c.report(below(path, "zone"), "%.40q is not the name of a time zone, such as Europe/Berlin", hours.Zone)
	}
	if len(hours.Weekly) == 0 || len(hours.Weekly) > maxSpans {
		c.report(below(path, "weekly"), "has %d time ranges, but must have 1 to %d", len(hours.Weekly), maxSpans)
	}

	for i, span := range hours.Weekly {
		one := below(path, "weekly", span.String())
		if span.From < 0 || span.Until <= span.From || span.Until > maxWeek {
			c.report(one, "must end after it begins, within the week")
		}
		if i > 0 && span.From < hours.Weekly[i-1].Until {
			c.report(one, "overlaps %s: merge them", hours.Weekly[i-1])
		}
	}
}

// zone matches a time zone name. It is compiled on first use to keep startup fast.
var zone = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[A-Za-z][A-Za-z0-9_+-]{0,31}(/[A-Za-z0-9_+-]{1,32}){0,2}$`)
})

func (c *checker) checkNetworks(path []string, role Role) {
	c.checkSet(path, role.Networks)
	for _, network := range role.Networks {
		prefix, err := netip.ParsePrefix(network)
		if err != nil || prefix.Masked().String() != network || prefix.Addr().Is4In6() {
			c.report(below(path, network), "%.50q is not a network such as 10.0.0.0/8 or 2001:db8::/32", network)
		}
	}
}

func (c *checker) checkHook(path []string, role Role) {
	hook := role.Hook
	if hook == nil {
		return
	}
	u, err := url.Parse(hook.URL)
	if err != nil || (u.Scheme != "https" && u.Scheme != "http") || u.Host == "" || u.User != nil || u.Fragment != "" ||
		len(hook.URL) > 500 {
		c.report(below(path, "url"), "must be an http or https URL")
	}

	c.checkKey(below(path, "key"), hook.Key, statement.ForUser, olderKeyHint)
	if owner, held := c.doc.KeyOwner(hook.Key); held {
		c.report(below(path, "key"), "is a key of %s: a user and a hook cannot share a key", owner)
	}
	if owner, held := c.keyPurposes[hook.Key]; held {
		c.report(below(path, "key"), "is already the %s: use a separate key for each purpose", owner)
	}
}
