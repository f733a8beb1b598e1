package policyfile

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Checker says who can enforce one of a role's rules.
type Checker string

// The possible values of Checker. A compromised broker could ignore a rule that is checked by OnlyBrokers.
const (
	Everybody   Checker = "everybody" // brokers, hosts and auditors can all check the rule from signed messages
	OnlyBrokers Checker = "brokers"
)

// Rule describes one rule of a role as it applies to one user. `pim-ssh explain -o json` prints it.
type Rule struct {
	Key       string   `json:"rule"` // the rule's key in policy.yaml
	Lines     []string `json:"says"`
	CheckedBy Checker  `json:"judged_by"`
	Stops     string   `json:"stops"` // why the rule refuses the user now; "" if it does not
}

// Query asks how a role applies to a user now, on one host or on any host.
type Query struct {
	Policy      *policy.Document // must include the user's SSO login, if there is one; see Document.As
	Name        statement.RoleName
	Person      statement.Person
	Host        statement.HostName // empty for any host
	Enrolled    bool               // whether Host is enrolled
	Labels      map[string]string  // Host's labels
	BudgetUsed  *statement.Seconds // as reported by brokers; nil if unknown
	Now         time.Time
	RequestedAt statement.Time // when the request was made; zero means Now
	FormatTime  func(t, now statement.Time) string

	supposed bool // true if the SSO session is hypothetical; see Supposing
}

// Role returns the role that the query is about.
func (q Query) Role() policy.Role { return q.Policy.Roles[q.Name] }

// Rules describes the rules that the policy sets for the role.
func (q Query) Rules() []Rule {
	var rules []Rule
	for _, f := range fieldsInOrder(explainOrder) {
		if f.explain == nil || (f.forHosts && q.Role().Admin != "") {
			continue
		}
		rule := f.explain(q, q.Role())
		if rule.CheckedBy == "" && f.onlyBrokers {
			rule.CheckedBy = OnlyBrokers
		}
		rule.Key = f.key
		rule.CheckedBy = cmp.Or(rule.CheckedBy, Everybody)
		if len(rule.Lines) > 0 {
			rules = append(rules, rule)
		}
	}
	return rules
}

// Gives says what a role lets its holder do.
func Gives(role policy.Role) []string {
	var lines []string
	for _, f := range fieldsInOrder(givesOrder) {
		if f.gives != nil {
			lines = append(lines, f.gives(role)...)
		}
	}
	if len(lines) == 0 {
		return []string{"nothing"}
	}
	return lines
}

// ruleOf builds a Rule from the given lines, dropping empty lines.
func ruleOf(lines ...string) Rule {
	return Rule{Lines: withoutEmpty(lines...)}
}

// each returns one line per item, with the prefix in front.
func each[T ~string](prefix string, items []T) []string {
	lines := text.Strings(items)
	for i := range lines {
		lines[i] = prefix + lines[i]
	}
	return lines
}

func givesSudo(role policy.Role) []string {
	var lines []string
	for _, rule := range role.Sudo {
		for _, command := range rule.Commands {
			lines = append(lines, fmt.Sprintf("sudo as %s: %s%s", rule.As, command, when(command == policy.All, " commands")))
		}
	}
	return lines
}

func givesSudoFrom(role policy.Role) []string {
	if len(role.Sudo) == 0 || len(role.Accounts) == 0 {
		return nil
	}
	return []string{"sudo works from " + sudoCaller(role)}
}

func givesUnixGroups(role policy.Role) []string {
	var lines []string
	for _, group := range role.Groups {
		how := policy.RootEquivalent(group)
		lines = append(lines, "join the group "+string(group)+when(how != "", ", which is equivalent to root: "+how))
	}
	return lines
}

// Eligibility describes how the user is eligible for the role, and until when.
func (q Query) Eligibility() Rule {
	var r Rule
	now := statement.TimeOf(q.Now)
	held := false
	for _, e := range q.Policy.EligibilityOf(q.Person, q.Name) {
		r.Lines = append(r.Lines, q.eligibilityText(e, now))
		held = held || (e.From <= now && (e.Until == 0 || now < e.Until) && (q.Host == "" || e.Covers(q.Host, q.Labels, now)))
	}

	switch {
	case len(r.Lines) == 0:
		r.Lines = []string{fmt.Sprintf("%s is not eligible: %s", q.Person, q.howToBecomeEligible())}
		r.Stops = fmt.Sprintf("%s is not eligible for %s", q.Person, q.Name)
	case !held && q.Host != "":
		r.Stops = fmt.Sprintf("%s is not eligible for %s on %s now", q.Person, q.Name, q.Host)
	case !held:
		r.Stops = fmt.Sprintf("%s is not eligible for %s now", q.Person, q.Name)
	}
	return r
}

// EligibleNow returns who may request the role on the host: SSO groups and workload identities, and then listed users.
func (q Query) EligibleNow() []string {
	role := q.Role()
	names := slices.Clone(role.Eligible)
	for _, e := range slices.Concat(role.Dated, role.Active) {
		if e.Covers(q.Host, q.Labels, statement.TimeOf(q.Now)) {
			names = append(names, e.Who)
		}
	}
	return append(signedInNames(q.Policy, names, "members of "), text.Strings(q.Policy.Members(names))...)
}

// eligibilityText describes one eligibility, such as "alice, with no end date" or "alice until …, on db1".
func (q Query) eligibilityText(e policy.Eligibility, now statement.Time) string {
	_, isGroup := q.Policy.Groups[policy.GroupName(e.Who)]
	words := string(e.Who) + when(isGroup, " (a group)")
	if groups := q.eligibleGroups(); len(groups) > 0 && e == (policy.Eligibility{Who: policy.Name(q.Person)}) {
		words += " (in " + list(groups) + ")"
	}
	words += when(e.From > now, " from "+q.FormatTime(e.From, now))
	if e.Until == 0 {
		words += ", with no end date"
	} else {
		words += " until " + q.FormatTime(e.Until, now)
	}
	if e.Hosts != nil {
		words += ", on " + ShortSelector(*e.Hosts)
	}
	return words
}

// ShortSelector formats a host selector compactly: "any host", "db1,db2" or "tier=db".
func ShortSelector(s policy.Selector) string {
	if s.Any {
		return "any host"
	}
	return strings.Join(append(text.Strings(s.Names), text.Labels(s.Labels)...), ",")
}

// isPreapproved reports whether the user can get the role without approval, because they are on its "active" list. That
// entry must apply to q.Host, or to all of the role's hosts if q.Host is empty.
func (q Query) isPreapproved() bool {
	now := statement.TimeOf(q.Now)
	return q.Policy.ActiveEverywhere(q.Person, q.Name, now) ||
		(q.Host != "" && q.Policy.ActiveFor(q.Person, q.Name, []statement.HostName{q.Host}, now))
}

func (q Query) active(policy.Role) Rule {
	return ruleOf(when(q.isPreapproved(), "preapproved by the stewards: neither approval nor MFA is required here"))
}

// Hosts describes which hosts the role reaches.
func (q Query) Hosts() Rule {
	r := ruleOf(ShortSelector(q.Role().Hosts))
	switch {
	case q.Host == "":
	case !q.Enrolled:
		r.Stops = fmt.Sprintf("host %s is not enrolled", q.Host)
	case !q.Role().Hosts.Selects(q.Host, q.Labels):
		r.Stops = fmt.Sprintf("%s does not apply to %s", q.Name, q.Host)
	}
	return r
}

// Approvals describes the approvals that the user's request for the role needs.
func (q Query) Approvals() Rule {
	role := q.Role()
	if role.Approvals.None {
		return ruleOf("no approval")
	}

	var lines []string
	for _, part := range role.ReviewQuorum() {
		lines = append(lines, fmt.Sprintf("%d of %s", part.Count, q.approversOf(part.From)))
	}
	if len(lines) > 1 {
		lines = append(lines, "each approval must come from a different user")
	}
	for _, f := range role.Fallback {
		lines = append(lines, fmt.Sprintf("after %s also %s", f.After.Text(), q.approversOf(f.From)))
	}

	if role.Emergency {
		lines[0] = "reviewed afterwards by " + lines[0]
		lines = slices.Insert(lines, 0, "granted immediately, and raises an alert")
	}
	return ruleOf(lines...)
}

// secondFactor describes the MFA that the role requires. Hosts can verify a security key, but only brokers check TOTP
// codes.
func (q Query) secondFactor(role policy.Role) Rule {
	f := role.Factors
	r := Rule{CheckedBy: Everybody}
	for _, side := range []struct {
		does string
		kind policy.FactorKind
	}{{"a request", f.Ask}, {"an approval", f.Approve}} {
		switch side.kind {
		case policy.NoFactor:
		case policy.SecurityKey:
			r.Lines = append(r.Lines, side.does+" requires a security key with user verification")
		case policy.TOTP:
			r.Lines = append(r.Lines, side.does+" requires a TOTP code")
			r.CheckedBy = OnlyBrokers
		case policy.SignInFactor:
			r.Lines = append(r.Lines, side.does+" requires an SSO login with MFA"+
				when(f.Fresh > 0, ", at most "+f.Fresh.Text()+" old"))
		}
	}
	if f.Fresh > 0 && usesFactor(role, policy.TOTP) {
		r.Lines = append(r.Lines, "one TOTP code is valid for "+f.Fresh.Text())
	}

	if !q.isPreapproved() {
		r.Stops = when(f.Ask == policy.SecurityKey, q.lacksSecurityKey()) +
			when(f.Ask == policy.SignInFactor, q.lacksSignInFactor(f.Fresh))
	}
	return r
}

func (q Query) lacksSecurityKey() string {
	if q.Policy.SignInOf(q.Person).ProvidersWord() {
		return "the policy does not list the key of " + string(q.Person) + ", so it cannot be used as a security key"
	}
	return when(!q.Policy.HasSecurityKey(q.Person), "the policy lists no security key for "+string(q.Person))
}

// plainKey describes which kinds of key can obtain the role without approval.
func (q Query) plainKey(role policy.Role) Rule {
	switch {
	case role.Factors.Ask == policy.SecurityKey:
		return Rule{}
	case role.PlainKey:
		return ruleOf("granted for any of the user's keys, without a touch")
	case !role.NeedsTouch():
		return Rule{}
	case q.isMachine():
		return ruleOf("granted without approval for the workload identity's token")
	}
	r := ruleOf("granted without approval, so a security key must sign the request")
	r.Stops = q.lacksSecurityKey()
	return r
}

func (q Query) budget(role policy.Role) Rule {
	if role.Budget == (policy.Budget{}) {
		return Rule{}
	}
	r := ruleOf(role.Budget.Time.Text() + " per " + role.Budget.Per.Text())
	if used := q.BudgetUsed; used != nil {
		r.Lines[0] += fmt.Sprintf(", of which %s are used", (*used).Text())
		r.Stops = when(*used >= role.Budget.Time, fmt.Sprintf("the budget for %s is used up", q.Name))
	}
	return r
}

// hours describes the role's allowed hours, and says if the current time is outside them. That is only a hint for the
// user. The brokers make the real check when a request arrives.
func (q Query) hours(role policy.Role) Rule {
	if role.Hours == nil {
		return Rule{}
	}
	r := ruleOf(role.Hours.String())
	zone, err := time.LoadLocation(role.Hours.Zone)
	if err != nil {
		r.Lines = append(r.Lines, "this machine does not know the time zone "+role.Hours.Zone)
	} else if there := q.Now.In(zone); !role.Hours.Holds(there) {
		r.Stops = fmt.Sprintf("it is %s in the role's time zone, outside the allowed hours of %s", there.Format("Mon 15:04"), q.Name)
	}
	return r
}

func (Query) hook(role policy.Role) Rule {
	if role.Hook == nil {
		return Rule{}
	}
	return ruleOf(role.Hook.URL + " is called first, and may refuse the request or require more approvals")
}

func (Query) offline(role policy.Role) Rule {
	switch role.Offline.Mode {
	case policy.OfflineGrace:
		return ruleOf("a host that cannot reach a broker keeps accepting new sessions for " + role.Offline.Grace.Text())
	case policy.OfflineWindow:
		return ruleOf("a host that cannot reach a broker keeps accepting new sessions until the grant expires")
	default:
		return ruleOf("a host that cannot reach a broker accepts no new sessions")
	}
}

func (Query) onAlert(role policy.Role) Rule {
	var r Rule
	for _, rule := range lists.SortedKeys(role.OnAlert) {
		if role.OnAlert[rule] == policy.EndGrant {
			r.Lines = append(r.Lines, fmt.Sprintf("the alert %s ends the grant", rule))
		} else {
			r.Lines = append(r.Lines, fmt.Sprintf("the alert %s requires a review of the grant", rule))
		}
	}
	return r
}
