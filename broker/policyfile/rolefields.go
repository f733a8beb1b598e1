package policyfile

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// roleField defines how one key of a role is read, written, compared and explained. Package policy defines the signed
// form and its validation, and its package comment says how to add a field.
type roleField struct {
	key         string // as spelled in policy.yaml and its man page
	required    bool
	people      string // the YAML key, possibly nested, under which this field lists users and groups; "" if none
	onlyBrokers bool   // hosts cannot enforce this field
	// forHosts marks a field that only matters for access to hosts. In a role that makes its holder an operator or
	// auditor, the field is not required, gets no default and is not explained.
	forHosts bool

	read func(r *reader, value *node, into *policy.Role)
	// complete fills in the field's defaults after all of the role's keys have been read. The "given" argument is the
	// field's YAML value, or nil if the file leaves the field out.
	complete func(role *policy.Role, given *node)
	write    func(style, policy.Role) string // returns the YAML value, or "" to omit the key
	diff     func(roleChange)
	gives    func(policy.Role) []string    // for a field that gives access: what the holder may do
	explain  func(Query, policy.Role) Rule // describes how the field limits access; returns an empty Rule to say nothing
}

// Defaults of a role.
const (
	defaultPending = statement.Day
	defaultWindow  = statement.Seconds(3600)
)

var defaultOffline = policy.Offline{Mode: policy.OfflineGrace, Grace: 900}

// roleFields has a row for each key of a role, in the order in which they are written. Add new ones at the end.
var roleFields = []roleField{
	{
		key: "hosts", required: true, forHosts: true,
		read:  func(r *reader, n *node, role *policy.Role) { role.Hosts = r.selector(n) },
		write: func(s style, r policy.Role) string { return s.selector(r.Hosts) },
		diff: diffValue("applies to %s", "applies to no host",
			func(r policy.Role) string { return r.Hosts.Describe() }),
		explain: func(q Query, _ policy.Role) Rule { return q.Hosts() },
	},
	{
		key: "accounts",
		read: func(r *reader, n *node, role *policy.Role) {
			role.Accounts = r.textList(n, "accounts", statement.ParseAccount)
		},
		write: func(s style, r policy.Role) string { return flowList(s, r.Accounts) },
		diff:  roleChange.accounts,
		gives: func(r policy.Role) []string {
			if r.CommandsOnly {
				return each("run one approved command as ", r.Accounts)
			}
			return each("log in as ", r.Accounts)
		},
	},
	{
		key:   "sudo",
		read:  func(r *reader, n *node, role *policy.Role) { role.Sudo = r.sudo(n) },
		write: style.sudo,
		diff:  roleChange.sudo,
		gives: givesSudo,
	},
	{
		key: "sudo_from",
		read: func(r *reader, n *node, role *policy.Role) {
			r.parseInto(n, "sudo_from", &role.SudoFrom, statement.ParseAccount)
		},
		write: func(s style, r policy.Role) string { return when(r.SudoFrom != "", scalar(s, r.SudoFrom)) },
		diff:  roleChange.sudoFrom,
		gives: givesSudoFrom,
	},
	{
		key: "eligible", people: "eligible",
		read:    func(r *reader, n *node, role *policy.Role) { role.Eligible, role.Dated = r.eligible(n) },
		write:   style.eligible,
		diff:    roleChange.eligible,
		explain: func(q Query, _ policy.Role) Rule { return q.Eligibility() },
	},
	{
		key: "approvals", required: true, people: "from",
		read:    func(r *reader, n *node, role *policy.Role) { role.Approvals, role.And = r.approvals(n) },
		write:   style.approvals,
		diff:    diffValue("requires %s", "lists no approvers", describeQuorum),
		explain: func(q Query, _ policy.Role) Rule { return q.Approvals() },
	},
	{
		key: "longest", required: true,
		read:  func(r *reader, n *node, role *policy.Role) { role.Longest = r.duration(n, "longest") },
		write: func(_ style, r policy.Role) string { return duration(r.Longest) },
		diff: diffValue("lasts at most %s", "has no maximum duration",
			func(r policy.Role) string { return duration(r.Longest) }),
		explain: func(_ Query, r policy.Role) Rule { return ruleOf(r.Longest.Text()) },
	},
	{
		key:      "default",
		read:     func(r *reader, n *node, role *policy.Role) { role.Default = r.duration(n, "default") },
		complete: func(r *policy.Role, _ *node) { r.Default = cmp.Or(r.Default, min(defaultWindow, r.Longest)) },
		write:    func(_ style, r policy.Role) string { return duration(r.Default) },
		diff: diffValue("lasts by default %s", "has no default duration",
			func(r policy.Role) string { return duration(r.Default) }),
		explain: func(_ Query, r policy.Role) Rule { return ruleOf(r.Default.Text()) },
	},
	{
		key:      "pending",
		read:     func(r *reader, n *node, role *policy.Role) { role.Pending = r.duration(n, "pending") },
		complete: func(r *policy.Role, _ *node) { r.Pending = cmp.Or(r.Pending, defaultPending) },
		write:    func(_ style, r policy.Role) string { return duration(r.Pending) },
		diff: diffValue("lets a request wait at most %s", "lets no request wait",
			func(r policy.Role) string { return duration(r.Pending) }),
		explain: func(_ Query, r policy.Role) Rule {
			return ruleOf("an unanswered request expires after " + r.Pending.Text())
		},
	},
	{
		key: "offline", forHosts: true,
		read:     func(r *reader, n *node, role *policy.Role) { role.Offline = r.offline(n) },
		complete: func(r *policy.Role, _ *node) { r.Offline = cmp.Or(r.Offline, defaultOffline) },
		write:    style.offline,
		diff:     diffValue("lets a host that cannot reach a broker start %s", "has no offline mode", describeOffline),
		explain:  Query.offline,
	},
	{
		key: "active", people: "active", // no diff function: changes are reported together with "eligible"
		read:    func(r *reader, n *node, role *policy.Role) { role.Active = r.active(n) },
		write:   style.active,
		explain: Query.active,
	},
	{
		key: "fallback", people: "from", // needs no explain function, because the one for "approvals" covers fallbacks
		read: func(r *reader, n *node, role *policy.Role) {
			role.Fallback = r.items(n, "fallback", "{after: 1h, from: [a, b]}", r.fallback)
		},
		write: style.fallback,
		diff:  diffValue("accepts approvals %s", "has no fallback approvers", describeFallback),
	},
	{
		key: "second_factor", onlyBrokers: true, // only brokers check TOTP codes
		read:     func(r *reader, n *node, role *policy.Role) { role.Factors = r.secondFactor(n) },
		complete: completeSecondFactor,
		write:    style.secondFactor,
		diff:     roleChange.secondFactor,
		explain:  Query.secondFactor,
	},
	{
		key:  "reason",
		read: func(r *reader, n *node, role *policy.Role) { role.ReasonLeast = r.reason(n) },
		write: func(_ style, r policy.Role) string {
			return when(r.ReasonLeast > 0, fmt.Sprintf("{least: %d}", r.ReasonLeast))
		},
		diff: diffValue("requires a reason of at least %s", "accepts a reason of any length",
			func(r policy.Role) string { return when(r.ReasonLeast != 0, text.Count(r.ReasonLeast, "character")) }),
		explain: func(_ Query, r policy.Role) Rule {
			return ruleOf(when(r.ReasonLeast > 0, fmt.Sprintf("at least %d characters", r.ReasonLeast)),
				when(r.ApproverReason, "approvers must also give a reason"))
		},
	},
	roleFlag{
		key:       "approver_reason", // no explanation here: it is explained together with "reason"
		value:     func(r *policy.Role) *bool { return &r.ApproverReason },
		turnedOn:  "now requires a reason from each approver",
		turnedOff: "no longer requires a reason from approvers",
	}.field(),
	roleFlag{
		key:       "emergency", // no explanation here: it is explained together with "approvals"
		value:     func(r *policy.Role) *bool { return &r.Emergency },
		turnedOn:  "is now an emergency role: it is granted immediately, raises an alert, and is reviewed afterwards",
		turnedOff: "is no longer an emergency role",
	}.field(),
	{
		key:     "plain_key",
		read:    func(r *reader, n *node, role *policy.Role) { role.PlainKey = r.boolean(n, "plain_key") },
		write:   func(_ style, r policy.Role) string { return when(r.PlainKey, "true") },
		diff:    roleChange.openingKeys,
		explain: Query.plainKey,
	},
	{
		key:   "ticket",
		read:  func(r *reader, n *node, role *policy.Role) { role.Ticket = r.ticket(n) },
		write: func(s style, r policy.Role) string { return when(r.Ticket != "", scalar(s, r.Ticket)) },
		diff: diffValue("requires a ticket that matches %s", "no longer requires a ticket",
			func(r policy.Role) string { return r.Ticket }),
		explain: func(_ Query, r policy.Role) Rule { return ruleOf(when(r.Ticket != "", "must match "+r.Ticket)) },
	},
	{
		key: "budget", onlyBrokers: true,
		read:    func(r *reader, n *node, role *policy.Role) { role.Budget = r.budget(n) },
		write:   func(_ style, r policy.Role) string { return budgetText(r) },
		diff:    diffValue("gives each user at most %s", "no longer has a budget", budgetText),
		explain: Query.budget,
	},
	{
		key: "hours", onlyBrokers: true,
		read:    func(r *reader, n *node, role *policy.Role) { role.Hours = r.hours(n) },
		write:   style.hours,
		diff:    diffValue("is limited to the hours %s", "is no longer limited to hours", describeHours),
		explain: Query.hours,
	},
	{
		key: "networks", onlyBrokers: true,
		read:  func(r *reader, n *node, role *policy.Role) { role.Networks = r.networks(n) },
		write: func(s style, r policy.Role) string { return flowList(s, r.Networks) },
		diff: diffValue("is limited to users in the networks %s", "is no longer limited to networks",
			func(r policy.Role) string { return list(r.Networks) }),
		explain: func(_ Query, r policy.Role) Rule { return ruleOf(list(r.Networks)) },
	},
	{
		key:   "groups",
		read:  func(r *reader, n *node, role *policy.Role) { role.Groups = r.unixGroups(n) },
		write: func(s style, r policy.Role) string { return flowList(s, r.Groups) },
		diff:  roleChange.unixGroups,
		gives: givesUnixGroups,
	},
	roleFlag{
		key:       "root_equivalent", // gives no access; only confirms that the role's Unix groups may lead to root
		value:     func(r *policy.Role) *bool { return &r.RootEquivalent },
		turnedOn:  "may now grant groups that are equivalent to root",
		turnedOff: "may no longer grant groups that are equivalent to root",
	}.field(),
	{
		key: "permit",
		read: func(r *reader, n *node, role *policy.Role) {
			role.Permit = r.textList(n, "permit", policy.ParsePermission)
		},
		write: func(s style, r policy.Role) string { return flowList(s, r.Permit) },
		diff: diffValue("permits %s", "permits no forwarding",
			func(r policy.Role) string { return list(r.Permit) }),
		gives: func(r policy.Role) []string { return each("ssh with ", r.Permit) },
	},
	{
		key:   "on_finding",
		read:  func(r *reader, n *node, role *policy.Role) { role.OnFinding = r.onFinding(n) },
		write: func(_ style, r policy.Role) string { return string(r.OnFinding) },
		diff: diffValue("acts when a host finds another way to gain privileges: %s", "no longer acts on findings",
			func(r policy.Role) string { return string(r.OnFinding) }),
		explain: func(_ Query, r policy.Role) Rule {
			return ruleOf(when(r.OnFinding == policy.OnFindingWithhold, "a host that finds another way to gain "+
				"privileges ends the grant, and starts no new one until root fixes or accepts the finding"))
		},
	},
	{
		key: "on_alert", onlyBrokers: true,
		read:    func(r *reader, n *node, role *policy.Role) { role.OnAlert = r.onAlert(n) },
		write:   style.onAlert,
		diff:    roleChange.onAlert,
		explain: Query.onAlert,
	},
	{
		key: "review", people: "by",
		read:  func(r *reader, n *node, role *policy.Role) { role.Review = r.eligibilityReview(n) },
		write: style.review,
		diff:  diffValue("has its eligibility reviewed %s", "no longer has its eligibility reviewed", describeReview),
		explain: func(_ Query, r policy.Role) Rule {
			return ruleOf(when(r.Review != nil, "eligibility is reviewed "+describeReview(r)))
		},
	},
	{
		key: "hook", onlyBrokers: true,
		read:    func(r *reader, n *node, role *policy.Role) { role.Hook = r.hook(n) },
		write:   style.hook,
		diff:    diffValue("calls the hook %s", "no longer calls a hook", describeHook),
		explain: Query.hook,
	},
	{
		key: "sign_in",
		read: func(r *reader, n *node, role *policy.Role) {
			r.parseInto(n, "sign_in", &role.SignIn, statement.ParseIssuerName)
		},
		write:   func(s style, r policy.Role) string { return when(r.SignIn != "", scalar(s, r.SignIn)) },
		diff:    roleChange.signIn,
		explain: Query.signIn,
	},
	{
		key: "trusts",
		read: func(r *reader, n *node, role *policy.Role) {
			role.Trusts = r.textList(n, "trusts", statement.ParseIssuerName)
		},
		write:   func(s style, r policy.Role) string { return flowList(s, r.Trusts) },
		diff:    roleChange.trusts,
		explain: Query.trusts,
	},
	roleFlag{
		key:   "by_label",
		value: func(r *policy.Role) *bool { return &r.ByLabel },
		turnedOn: "can now be requested by label: one grant then covers any number of hosts, including hosts " +
			"enrolled later" + widening,
		turnedOff: "can no longer be requested by label",
		explanation: "a request may use labels: it then covers every matching host, including " +
			"hosts that enrol during the grant",
	}.field(),
	ownAccountField,
	recordField,
	passkeysField,
	adminField,
	descriptionField,
	roleFlag{
		key:         "expect_changes",
		value:       func(r *policy.Role) *bool { return &r.ExpectChanges },
		turnedOn:    "now expects changes to hosts: while it is in use, only dangerous ones raise an alert",
		turnedOff:   "no longer expects changes to hosts",
		explanation: "only dangerous changes to a host raise an alert",
	}.field(),
	roleFlag{
		key:         "commands_only",
		value:       func(r *policy.Role) *bool { return &r.CommandsOnly },
		turnedOn:    "now allows only single commands",
		turnedOff:   "now allows a shell, and not only single commands" + widening,
		explanation: "each request is for one command, with pim-ssh run",
	}.field(),
}

// These lists keep the order in which earlier releases printed a role's fields. Fields that are not listed come last,
// in the order of roleFields.
var (
	diffOrder    = strings.Fields("hosts accounts sudo sudo_from groups root_equivalent approvals eligible longest default pending offline permit plain_key emergency fallback second_factor reason approver_reason ticket budget hours networks hook")
	explainOrder = strings.Fields("eligible active hosts longest default pending approvals second_factor plain_key reason ticket budget hours networks hook offline")
	givesOrder   = strings.Fields("accounts own_account permit")
)

// fieldsInOrder returns all entries of roleFields, starting with the given keys.
func fieldsInOrder(keys []string) []roleField {
	rank := func(f roleField) int {
		if i := slices.Index(keys, f.key); i >= 0 {
			return i
		}
		return len(keys)
	}
	return slices.SortedStableFunc(slices.Values(roleFields), func(a, b roleField) int { return rank(a) - rank(b) })
}

// namesPeople reports whether a YAML key inside a role holds a list of users and groups. The key may be nested, like
// "from" under "approvals".
func namesPeople(key string) bool {
	return key != "" && slices.ContainsFunc(roleFields, func(f roleField) bool { return f.people == key })
}

// roleFlag is a key of a role that is true or false.
type roleFlag struct {
	key                 string
	value               func(*policy.Role) *bool
	turnedOn, turnedOff string // what Difference prints after the role's name when the flag changes
	explanation         string // shown by Query.Rules if the flag is set; "" if another entry explains the flag
}

func (f roleFlag) field() roleField {
	isOn := func(r policy.Role) bool { return *f.value(&r) }
	return roleField{
		key:   f.key,
		read:  func(r *reader, n *node, role *policy.Role) { *f.value(role) = r.boolean(n, f.key) },
		write: func(_ style, r policy.Role) string { return when(isOn(r), "true") },
		diff: func(c roleChange) {
			switch {
			case isOn(c.before) == isOn(c.after):
			case isOn(c.after):
				c.add("%s %s", c.name, f.turnedOn)
			default:
				c.add("%s %s", c.name, f.turnedOff)
			}
		},
		explain: func(_ Query, r policy.Role) Rule { return ruleOf(when(isOn(r), f.explanation)) },
	}
}
