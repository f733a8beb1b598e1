package policy

import (
	"net/netip"
	"net/url"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
	"sync"

	"pim-ssh/broker/statement"
)

// Bounds of a role's conditions.
const (
	maxTicket        = 200  // characters of a pattern
	maxProgram       = 2000 // instructions of a pattern
	maxSpans         = 50
	maxWeek          = 7 * 24 * 60
	maxEligibilities = 10_000
	MaxPer           = 30 * statement.Day
)

func (c *checker) checkEligible(path []string, role Role) {
	c.checkNames(path, role.Eligible, c.checkAsker)
	if len(role.Eligible)+len(role.Dated)+len(role.Active) == 0 {
		c.report(path, "is empty: list the users or groups who may request this role")
	}
	c.checkEligibility(path, role.Dated, true)
}

// checkEligibility checks dated or active eligibilities: each needs a known name and a time span that is not empty.
func (c *checker) checkEligibility(path []string, eligibilities []Eligibility, dated bool) {
	if len(eligibilities) > maxEligibilities {
		c.report(path, "has %d items with dates or hosts, but the limit is %d: use groups", len(eligibilities), maxEligibilities)
		return
	}
	if !slices.IsSortedFunc(eligibilities, compareEligibilities) {
		c.report(path, "is out of order")
	}
	for i, e := range eligibilities {
		one := below(path, e.String())
		c.checkAsker(below(one, "who"), e.Who)
		if dated && e.From == 0 && e.Until == 0 && e.Hosts == nil {
			c.report(one, "has no from, until or hosts: write just the name")
		}
		if e.Until != 0 && e.Until <= e.From {
			c.report(below(one, "until"), "ends before it begins")
		}
		if i > 0 && compareEligibilities(eligibilities[i-1], e) == 0 {
			c.report(one, "is listed twice")
		}
		if e.Hosts == nil {
			continue
		}
		c.checkSelector(below(one, "hosts"), *e.Hosts)
		if dated && e.Hosts.Any {
			c.report(below(one, "hosts"), "must be names or labels, or be left out")
		} else if !dated && (e.Hosts.Any || len(e.Hosts.Labels) > 0) {
			c.report(below(one, "hosts"), "must be names, or be left out")
		}
	}
}

func (c *checker) checkFactors(path []string, role Role) {
	kinds := []FactorKind{role.Factors.Ask, role.Factors.Approve}
	for _, kind := range kinds {
		if kind != NoFactor && kind != SecurityKey && kind != TOTP && kind != SignInFactor {
			c.report(path, "unknown MFA method %q: use security-key, totp or sign-in", kind)
		}
	}
	if slices.Contains(kinds, SignInFactor) {
		c.checkSomebodyShowsFactor(path)
	}
	if role.Factors.Approve != NoFactor && role.NeedsNoApproval() {
		c.report(path, "requires MFA from approvers, but the role is granted without approval")
	}
	if fresh := role.Factors.Fresh; fresh < 0 || fresh > MaxWindow ||
		fresh > 0 && !slices.Contains(kinds, TOTP) && !slices.Contains(kinds, SignInFactor) {
		c.report(below(path, "fresh"), "must be at most 7d, and only applies if ask or approve is totp or sign-in")
	}
	if role.Factors.Ask == SecurityKey {
		c.checkSecurityKeys(path, role, "request it")
	} else if role.NeedsTouch() {
		c.checkSecurityKeys(beside(path, "approvals"), role, "request it without approval")
	}
}

func (c *checker) checkSecurityKeys(path []string, role Role, do string) {
	names := slices.DeleteFunc(role.RequesterNames(), func(n Name) bool { return c.doc.IssuerOf(n) != "" }) // see checkTrusts
	if len(names) > 0 && len(c.doc.FindMembers(names, 1, c.doc.HasSecurityKey)) == 0 {
		c.report(path, "requires a security key, but no user who may %s has one: add their sk- keys under people%s", do,
			map[bool]string{true: ", or set plain_key: true"}[role.NeedsNoApproval()])
	}
}

func (c *checker) checkReason(path []string, role Role) {
	if role.ReasonLeast < 0 || role.ReasonLeast > statement.MaxReason/4 {
		c.report(path, "must be 1 to %d characters", statement.MaxReason/4)
	}
}

func (c *checker) checkApproverReason(path []string, role Role) {
	if role.ApproverReason && role.NeedsNoApproval() {
		c.report(path, "has no effect, because the role is granted without approval")
	}
}

func (c *checker) checkBudget(path []string, role Role) {
	b := role.Budget
	if b != (Budget{}) && (b.Time < 1 || b.Per <= b.Time || b.Per > MaxPer) {
		c.report(path, "must be a duration per longer period of at most 30d, such as 8h per 7d")
	}
	if b.Time > 0 && b.Time < role.Default {
		c.report(path, "allows %s, which is less than the default duration of %s: raise budget, or lower default", duration(b.Time), duration(role.Default))
	}
}

func (c *checker) checkEmergency(path []string, role Role) {
	if role.Emergency && role.Approvals.None {
		c.report(path, "requires approvals: the approvers review each emergency grant afterwards")
	}
}

func (c *checker) checkPlainKey(path []string, role Role) {
	if role.PlainKey && !role.NeedsNoApproval() {
		c.report(path, "only applies to roles that are granted without approval")
	}
}

// checkTicket refuses patterns that are slow (RE2 is fast only while a pattern repeats little) or that two builds may
// read differently.
func (c *checker) checkTicket(path []string, role Role) {
	pattern := role.Ticket
	if len(pattern) > maxTicket {
		c.report(path, "is %d characters long, but the limit is %d", len(pattern), maxTicket)
		return
	}
	parsed, err := syntax.Parse(pattern, syntax.Perl)
	if err != nil {
		c.report(path, "is not a regular expression: %v", err)
		return
	}
	if program, err := syntax.Compile(parsed.Simplify()); err != nil || len(program.Inst) > maxProgram {
		c.report(path, "has too many repetitions to be matched quickly: simplify the pattern")
	}
	if strings.Contains(pattern, `\p`) || strings.Contains(pattern, `\P`) {
		c.report(path, "uses a Unicode class, which different releases may interpret differently: list the letters "+
			"instead, such as [A-Za-z]")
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

// zone is compiled on first use, like nameGrammar.
var zone = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[A-Za-z][A-Za-z0-9_+-]{0,31}(/[A-Za-z0-9_+-]{1,32}){0,2}$`)
})

func (c *checker) checkNetworks(path []string, role Role) {
	checkSet(c, path, role.Networks)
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
	if err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Host == "" || u.User != nil || u.Fragment != "" ||
		len(hook.URL) > 500 {
		c.report(below(path, "url"), "must be an http or https URL")
	}
	if _, err := statement.ParseKey(string(hook.Key)); err != nil {
		c.report(below(path, "key"), "%v", err)
	}
	if owner, held := c.doc.KeyOwner(hook.Key); held {
		c.report(below(path, "key"), "is a key of %s: a user and a hook cannot share a key", owner)
	}
	if owner, held := c.machineKeys[hook.Key]; held {
		c.report(below(path, "key"), "is already the %s: use a separate key for each purpose", owner)
	}
}
