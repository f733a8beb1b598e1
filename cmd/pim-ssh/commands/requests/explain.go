package requests

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/client"
	"pim-ssh/broker/client/rolehint"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/openssh"
	"pim-ssh/cmd/pim-ssh/requestflow"
	"pim-ssh/cmd/pim-ssh/requestview"
	"pim-ssh/cmd/pim-ssh/term"
)

// explanation is what `explain` prints: the rules, which of them block the user, who may approve, and what to run next.
type explanation struct {
	What     string           `json:"what"` // what is being explained: a role such as "db-admin@db1", an ID, a host, or "refusal"
	Person   statement.Person `json:"person"`
	Lines    []string         `json:"says"`  // the opening lines of the explanation, which summarise the role, host, request or grant
	Problems []string         `json:"stops"` // what blocks access; empty if nothing does
	// The rules of the role being explained; when explaining a host, one entry for each role that covers the host.
	Rules       []policyfile.Rule `json:"rules"`
	Needs       []broker.Need     `json:"needs"`  // approvals that are missing
	OnlyBrokers []string          `json:"unseen"` // the names of the role's settings that only brokers can check
	Next        []string          `json:"next"`   // suggested next commands

	// What a compromised identity provider could do with the roles being explained.
	Exposure []policyfile.Exposure `json:"exposure,omitempty"`

	// If set, title is shown in the heading instead of the What field. It is for cases where What contains the user's
	// name, because the heading adds that name too and would show it twice.
	title string
}

// explainedUser is the user whose access is being explained.
type explainedUser struct {
	statement.Person
	// If supposed is true, this is a "what if" question, asked with --user or --group. The explanation then assumes an
	// SSO session instead of using the real one.
	supposed bool
	groups   []policy.Name // the groups to assume for the hypothetical SSO session
}

// ExplainCommand is pim-ssh explain.
func ExplainCommand(env *cli.Env) *cobra.Command {
	var person string
	var groups []string
	cmd := &cobra.Command{
		Use:   "explain [WHAT]",
		Short: "explain why access is allowed or refused",
		Long: "WHAT is a role (ROLE or ROLE@HOST), the ID of a request or grant, or a HOST. If you leave it out,\n" +
			"this explains the last refusal that you got on this computer.\n\n" +
			"The output lists the rules that apply, which of them block you, who can approve, which rules only\n" +
			"the brokers can check, and what to run next. It is based on the policy as verified on this computer.",
		Example: "  pim-ssh explain db-admin@db1\n  pim-ssh explain db-admin --user erin\n" +
			"  pim-ssh explain db-admin --user zoe@corp --group corp:dba\n  pim-ssh explain r-7k2mq",
		Args: cli.AtMostOneArg("ROLE, ID or HOST", "pim-ssh explain ROLE"),
		RunE: env.Connected(func(ctx context.Context, c *cli.Connection, args []string) error {
			who, err := explainedUserOf(c, person, groups)
			if err != nil {
				return err
			}
			return explain(ctx, c, strings.Join(args, ""), who)
		}),
		ValidArgsFunction: completeSubject(env, cli.Roles, cli.Hosts),
	}

	cmd.Flags().StringVar(&person, "user", "", "explain for this `USER` or workload identity instead of yourself")
	cmd.Flags().StringArrayVar(&groups, "group", nil, "assume an SSO session with membership of this directory "+
		"`GROUP`, such as corp:dba")
	return cmd
}

// explainedUserOf reads the flags --user and --group.
func explainedUserOf(c *cli.Connection, person string, groups []string) (explainedUser, error) {
	who := explainedUser{Person: cmp.Or(c.UserNamed(person), c.Person())}
	who.supposed = who.Person != c.Person() || len(groups) > 0
	if !who.supposed {
		return who, nil
	}
	for _, group := range groups {
		who.groups = append(who.groups, policy.Name(group))
	}
	return who, c.CheckUser(who.Person, who.groups)
}

func explain(ctx context.Context, c *cli.Connection, what string, who explainedUser) error {
	e, err := explainSubject(ctx, c, what, who)
	if err != nil {
		return err
	}
	for i, next := range e.Next {
		e.Next[i] = c.InProfile(next)
	}
	if c.JSON() {
		return c.Term.JSON(e)
	}
	c.Term.Card(e.card(c))
	return nil
}

// explainSubject explains an id, a role or a host, whichever the text names.
func explainSubject(ctx context.Context, c *cli.Connection, what string, who explainedUser) (explanation, error) {
	if what == "" {
		return explainRefusal(ctx, c, who)
	}

	name, _, _ := strings.Cut(what, "@")
	if _, isRole := c.Policy().Roles[statement.RoleName(name)]; isRole {
		return explainRole(ctx, c, what, who)
	}
	if host, err := statement.ParseHostName(what); err == nil {
		switch found, err := c.FindHosts(ctx, api.HostsNamed(host)); {
		case err != nil:
			return explanation{}, err
		case len(found.Hosts) > 0:
			return explainHost(c, host, who, found), nil
		}
		if err := c.CheckNotRemoved(what); err != nil {
			return explanation{}, err
		}
	}

	if strings.HasPrefix(what, "r-") || strings.HasPrefix(what, "g-") {
		return explainRequest(ctx, c, what)
	}
	if account, where, err := requestflow.ParseScope(what); err == nil {
		if err := requestflow.CheckNotAnAccount(ctx, c, account, where); err != nil {
			if refusal, ok := errors.AsType[*broker.Error](err); ok {
				refusal.Hint = strings.NewReplacer(" request ", " explain ", ` --why "…"`, "").Replace(refusal.Hint)
			}
			return explanation{}, err
		}
	}

	known := append(cli.RoleNames(c.Policy()), c.SavedHostNames("")...)
	return explanation{}, cli.Missing("pim-ssh roles --all", "no such role, host or ID: %s%s", name,
		cli.DidYouMean(name, known))
}

// explainRole explains whether a user can request a role on each of the named hosts.
func explainRole(ctx context.Context, c *cli.Connection, what string, who explainedUser) (explanation, error) {
	name, where, err := requestflow.ParseScope(what)
	if err != nil {
		return explanation{}, err
	}
	filter := api.HostsNamed(where.Names...)
	if len(where.Labels) > 0 {
		filter = api.HostFilter{Labels: where.Labels, Limit: cli.FewHosts}.Within(c.Policy().Roles[name].Hosts)
	}
	hosts, err := c.FindHosts(ctx, filter)
	if err != nil {
		return explanation{}, err
	}
	if err := requestflow.CheckHostNames(ctx, c, where, hosts.Hosts); err != nil {
		c.Term.Warn("%s", err)
	}

	host := statement.HostName("")
	if len(where.Names) > 0 {
		host = where.Names[0]
	}
	q := newRoleQuery(c, who, name, host, hosts)
	if who.Person == c.Person() {
		if budget, _ := requestflow.BudgetOf(ctx, c, name); budget != nil {
			q.BudgetUsed = &budget.Used
		}
	}

	e := explanation{What: what, Person: who.Person, Lines: policyfile.Gives(q.Role())}
	e.addRules(q)
	for _, other := range where.Names[min(1, len(where.Names)):] {
		beside := newRoleQuery(c, who, name, other, hosts)
		e.Problems = append(e.Problems, cli.NonEmpty(beside.Eligibility().Stops)...)
		e.Problems = append(e.Problems, cli.NonEmpty(beside.Hosts().Stops)...)
	}
	// Labels that match no host are no problem for a by_label role, which also covers hosts that enrol later.
	if len(where.Labels) > 0 && !q.Role().ByLabel && hosts.Enrolled > 0 && len(hosts.Hosts)+hosts.Omitted == 0 {
		e.Problems = append(e.Problems, fmt.Sprintf(requestflow.NoHostWithLabels, name))
	}
	blocked := e.addBlock(ctx, c, q)

	role := q.Role()
	asked := text.ShellLine(what)
	if !strings.Contains(what, "@") && role.Admin == "" {
		asked += "@HOST"
	}
	next := fmt.Sprintf("pim-ssh request %s --for %s --why \"…\"", asked, role.Default.Text())
	if role.Ticket != "" {
		next += " --ticket T"
	}
	if role.CommandsOnly {
		next = rolehint.Run(role.Accounts[0], cmp.Or(host, "HOST"), name)
	}

	switch {
	case blocked:
		e.Next = []string{"a steward can remove the block: pim-ssh unblock " + text.ShellWord(string(who.Person)) + " --why \"…\""}
	case len(e.Problems) > 0 && !who.supposed && signingInMayHelp(q):
		e.Next = []string{"pim-ssh login", "pim-ssh roles"}
	case len(e.Problems) > 0 && !q.Policy.Eligible(who.Person, name):
		e.Next = []string{"ask a steward: " + text.Join(q.Policy.Stewards.People, ", "), "pim-ssh roles"}
	case len(e.Problems) > 0:
		e.Next = []string{"pim-ssh roles"}
	case who.Person != c.Person():
		e.Next = []string{fmt.Sprintf("%s can run: %s", who.Person, next)}
	default:
		e.Next = []string{next}
	}

	if !who.supposed {
		e.addOwnGrants(ctx, c, name, where, next)
	}
	hasListedKey := !who.supposed && !q.Policy.SignInOf(who.Person).ProvidersWord()
	if ends := fsm.EligibleUntil(q.Policy, who.Person, name); ends != 0 && hasListedKey {
		e.Next = append(e.Next, fmt.Sprintf("pim-ssh access renew %s --until DATE --why \"…\"", name))
	}
	return e, nil
}

// addOwnGrants adds to the explanation the user's active and scheduled grants of a role on the hosts in "where", with
// the commands for using them.
//
// The request argument is the suggested command for requesting the role. That suggestion is removed if active grants
// already cover all the named hosts.
func (e *explanation) addOwnGrants(ctx context.Context, c *cli.Connection, role statement.RoleName, where requestflow.RoleScope,
	request string) {
	// Ignore the error. The explanation then shows the role's rules without the user's grants.
	views, _ := c.Read(ctx, (*api.Client).AllOwnRequests)
	var lines, next []string
	uncovered := where.Names
	for _, view := range views {
		if !c.MayOwn(view.Person) {
			continue
		}
		r, err := c.VerifyViewContext(ctx, view)
		if err != nil || !c.Owns(r) || r.Role != role || r.Grant == nil || r.IsCommand() || !requestview.IsOpen(r, c.Clock()) {
			continue
		}
		hosts, _ := c.HostsUnder(ctx, *r.Grant, api.HostFilter{Names: where.Names})
		if len(hosts) == 0 && r.Admin == "" {
			continue
		}

		id := cli.ShortID(r.GrantID())
		scope := cli.Scope(hosts, nil)
		if r.Grant.From > c.Clock() {
			lines = append(lines, fmt.Sprintf("scheduled for you on %s from %s until %s (%s)", scope,
				c.Instant(r.Grant.From), c.Instant(r.Grant.Until), id))
			continue
		}

		e.Problems = append(e.Problems, whyUnusable(ctx, c, r)...)
		requestflow.CollectIfReady(ctx, c, r) // fetch the certificate, so that the suggested ssh commands work
		lines = append(lines, fmt.Sprintf("already granted to you on %s as %s, until %s", scope, id, c.Until(r.Grant.Until)))
		next = append(append(next, openssh.LoginCommands(c.Env, *r.Grant, hosts)...), requestview.ExtendCommandLine(r))
		uncovered = lists.Without(uncovered, hosts...)
	}

	if len(where.Names) > 0 && len(uncovered) == 0 {
		e.Next = lists.Without(e.Next, request)
	}
	e.Lines = append(lines, e.Lines...)
	e.Next = append(next, e.Next...)
}

// addBlock checks whether the user's SSO identity has been blocked. If so, it adds that to e.Problems and returns true.
// It skips the check if the user can request the role without SSO.
func (e *explanation) addBlock(ctx context.Context, c *cli.Connection, q policyfile.Query) (stops bool) {
	byName := q.Policy.As(nil)
	role := q.Role()
	_, listed := byName.People[q.Person]
	_, isMachine := byName.Machines[q.Person]
	if len(byName.Issuers) == 0 ||
		(listed && byName.Eligible(q.Person, q.Name) && role.SignIn == "" && role.Factors.Ask != policy.SignInFactor) {
		return false
	}

	// Ignore the error. The explanation then shows the role's rules without mentioning any block.
	blocks, _ := c.Read(ctx, (*api.Client).BlockedSubjects)
	for _, b := range blocks {
		if b.Of == q.Person && (!isMachine || b.Subject == "") {
			e.Problems = append(e.Problems, fmt.Sprintf("%s blocked %s (unverified)", b.By, summary.SubjectText(b.Of, b.Issuer, b.Subject)))
			stops = true
		}
	}
	return stops
}

// signingInMayHelp reports whether an SSO login could make the user eligible, or satisfy a rule that blocks them.
func signingInMayHelp(q policyfile.Query) bool {
	if _, isMachine := q.Policy.Machines[q.Person]; isMachine {
		return false
	}
	if !q.Policy.Eligible(q.Person, q.Name) {
		return len(policy.DirectoryGroups(q.Role().AskerNames())) > 0
	}
	return slices.ContainsFunc(q.Rules(), func(r policyfile.Rule) bool {
		return r.Stops != "" && (r.Key == "sign_in" || (r.Key == "second_factor" && q.Role().Factors.Ask == policy.SignInFactor))
	})
}

// newRoleQuery returns a query about a user's access to a role on a host, or on any host if host is "".
func newRoleQuery(c *cli.Connection, who explainedUser, name statement.RoleName, host statement.HostName,
	hosts client.FoundHosts) policyfile.Query {
	if hosts.Enrolled == 0 && c.Policy().SignInOf(c.Person()).ProvidersWord() {
		// The brokers show no hosts to an SSO user who has no access. We then know nothing about this host, so explain
		// the role for any host.
		host = ""
	}
	known, enrolled := hosts.Hosts[host]
	q := policyfile.Query{Policy: c.Policy(), Name: name, Person: who.Person, Host: host, Enrolled: enrolled,
		Labels: known.Token.Labels, Now: c.Now(), FormatTime: func(t, _ statement.Time) string { return c.Time(t) }}
	if who.supposed {
		return q.Supposing(who.groups)
	}
	return q
}

// addRules adds a role's rules to the explanation. Rules that block the user are also listed in e.Problems. Rules that
// only the brokers can check are also listed in e.OnlyBrokers.
func (e *explanation) addRules(q policyfile.Query) {
	e.Rules = q.Rules()
	e.Exposure = policyfile.Exposures(q.Policy, q.Name, statement.TimeOf(q.Now))
	for _, r := range e.Rules {
		if r.Stops != "" {
			e.Problems = append(e.Problems, r.Stops)
		}
		if r.CheckedBy == policyfile.OnlyBrokers {
			e.OnlyBrokers = append(e.OnlyBrokers, r.Key)
		}
	}
}

// explainRequest explains the state of a request, and the rules that decide it.
func explainRequest(ctx context.Context, c *cli.Connection, id string) (explanation, error) {
	r, err := c.Find(ctx, id)
	if err != nil {
		return explanation{}, err
	}

	now := c.Clock()
	title := fmt.Sprintf("%s: %s on %s", r.ID(), r.Role, cli.Scope(r.Hosts, r.Labels))
	if r.IsCommand() {
		title += ", " + requestview.WhatText(requestview.RoleOf(r))
	}
	e := explanation{What: title + " for " + string(r.Person), title: title, Person: r.Person, Needs: r.Needs}
	hosts, err := c.FindHosts(ctx, requestview.HostsFilter(r, api.HostFilter{Limit: max(1, len(r.Hosts))}))
	if err != nil {
		return explanation{}, err
	}

	var first statement.HostName
	if names := slices.Concat(r.Hosts, lists.SortedKeys(hosts.Hosts)); len(names) > 0 {
		first = names[0]
	}
	q := newRoleQuery(c, explainedUser{Person: r.Person}, r.Role, first, hosts)
	q.Policy = q.Policy.As(r.SignedIn)
	q.RequestedAt = r.Created
	e.addRules(q)

	switch state := r.State(now); {
	case r.Grant != nil:
		e.Lines = []string{fmt.Sprintf("%s is %s, from %s to %s", r.GrantID(), requestview.PhaseText(c, *r.Grant),
			c.Instant(r.Grant.From), c.Time(r.Grant.Until))}
		e.Problems = append(whyEnded(c, r), whyUnusable(ctx, c, r)...)
		e.Next = nextForGrant(ctx, c, r, now)
		// Report hosts that are no longer enrolled, unless the request selects hosts by label. For such a request, the
		// code above fetched only one host, so all the others would wrongly seem to be gone.
		if len(r.Labels) == 0 {
			e.addMissingHosts(c.Env, *r.Grant, hosts)
		}
	case r.Invalid != nil && state == api.Pending:
		e.Lines = []string{"pending, but it can no longer be granted"}
		e.Problems = append(e.Problems, r.Invalid.Error())
		e.Next = []string{"pim-ssh cancel " + cli.ShortID(r.ID())}
	case state == api.Pending:
		e.Lines = append([]string{"pending until " + c.Time(r.Expires), "waiting for " + requestview.NeedsText(r.Needs)},
			requestview.FallbackText(c, r)...)
		e.Next = nextForPending(c, r)
	default:
		e.Lines = []string{requestflow.DecidedText(r, now)}
		e.Next = []string{requestflow.RequestCommandLine(r)}
	}
	return e, nil
}

// addMissingHosts reports the grant's hosts that are no longer enrolled, and drops the suggested ssh commands for them.
func (e *explanation) addMissingHosts(env *cli.Env, g broker.Grant, found client.FoundHosts) {
	for _, name := range g.Hosts {
		// Skip hosts that are still enrolled. Also skip the check if the brokers report no enrolled hosts at all,
		// because they may just be hiding the hosts from this user.
		if _, isEnrolled := found.Hosts[name]; isEnrolled || found.Enrolled == 0 {
			continue
		}
		logins := openssh.LoginCommands(env, g, []statement.HostName{name})
		e.Next = lists.Without(e.Next, logins...)
		e.Problems = append(e.Problems, string(name)+" is no longer enrolled")
	}
}

// whyEnded explains why a grant no longer works: either it was ended early, or the current policy would not allow it.
// It returns nil if neither is the case.
func whyEnded(c *cli.Connection, r client.Request) []string {
	if r.Grant.Ended != nil {
		return requestview.EndedText(c, r)
	}
	// Ignore ErrNoKey, which means that the identity provider has retired the key that signed an SSO token. That does
	// not invalidate an existing grant.
	if _, err := broker.Prove(c.Chain(), r.Dossier); err != nil && !errors.Is(err, idtoken.ErrNoKey) {
		return []string{"the current policy would not grant this: " + err.Error()}
	}
	return nil
}

// nextForGrant returns the commands to suggest for a grant.
func nextForGrant(ctx context.Context, c *cli.Connection, r client.Request, now statement.Time) []string {
	phase := r.Grant.Phase(now)
	live := phase == broker.PhaseActive || phase == broker.PhaseWaiting
	id := cli.ShortID(r.GrantID())
	switch {
	case live && c.Owns(r) && r.IsCommand():
		return []string{requestflow.RequestCommandLine(r), "pim-ssh cancel " + id}
	case live && c.Owns(r) && r.Admin != "":
		return []string{requestview.ExtendCommandLine(r), "pim-ssh cancel " + id}
	case live && c.Owns(r):
		hosts, _ := c.HostsUnder(ctx, *r.Grant, api.HostFilter{})
		return append(openssh.LoginCommands(c.Env, *r.Grant, hosts), "pim-ssh access cert "+id,
			requestview.ExtendCommandLine(r), "pim-ssh cancel "+id)
	case live:
		return []string{"pim-ssh revoke " + id + " --why \"…\""}
	case c.Owns(r):
		return []string{requestflow.RequestCommandLine(r)}
	}
	return []string{"pim-ssh show " + cli.ShortID(r.ID())}
}

// nextForPending returns the commands to suggest for a pending request.
func nextForPending(c *cli.Connection, r client.Request) []string {
	id := cli.ShortID(r.ID())
	switch {
	case c.Owns(r):
		return []string{"pim-ssh status " + id, "pim-ssh cancel " + id}
	case requestflow.CheckMayDecide(c, r) == nil:
		return []string{"pim-ssh approve " + id, "pim-ssh deny " + id + " --why \"…\""}
	}
	return []string{"pim-ssh show " + id}
}

// explainRefusal repeats the last refusal that the user got on this computer, and explains the role, host or request
// that was refused.
func explainRefusal(ctx context.Context, c *cli.Connection, who explainedUser) (explanation, error) {
	last, err := c.LastRefusal()
	if err != nil {
		return explanation{}, err
	}
	e := explanation{Person: who.Person}
	if last.About != "" {
		if about, err := explainSubject(ctx, c, last.About, who); err == nil {
			e = about
		}
	}

	e.What = "refusal of " + last.Command + " " + last.About
	e.title = ""
	e.Lines = append([]string{"refused at " + c.Time(last.At) + " with this message:", last.Message},
		e.Lines...)
	if last.Hint != "" {
		inHint := func(next string) bool { return strings.Contains(last.Hint, next) }
		e.Next = append([]string{last.Hint}, slices.DeleteFunc(e.Next, inHint)...)
	}
	return e, nil
}

// explainHost lists the roles that give access to a host. For each role, it says who is eligible, and whether this user
// may request it.
func explainHost(c *cli.Connection, name statement.HostName, who explainedUser,
	hosts client.FoundHosts) explanation {
	doc := c.Policy()
	host := hosts.Hosts[name]
	e := explanation{What: string(name), Person: who.Person}
	e.Lines = []string{
		fmt.Sprintf("enrolled with a token that %s created at %s", host.SignedBy(), host.Token.Created),
		"labels: " + cmp.Or(cli.Labels(host.Token.Labels), "none"),
		"accounts that require a grant: " + cli.List(doc.GrantOnlyAccounts(name, host.Token.Labels)),
	}

	for _, role := range lists.SortedKeys(doc.Roles) {
		if !doc.Roles[role].Hosts.Selects(name, host.Token.Labels) {
			continue
		}
		q := newRoleQuery(c, who, role, name, hosts)
		says := []string{strings.Join(policyfile.Gives(q.Role()), "; "), strings.Join(q.Approvals().Lines, "; ")}
		says = append(says, policyfile.ExposureLines(doc, q.Name, c.Clock())...)
		says = append(says, "eligible: "+cmp.Or(summary.Some(q.EligibleNow(), ", "), "nobody at present"))
		e.Exposure = append(e.Exposure, policyfile.Exposures(doc, q.Name, c.Clock())...)
		e.Rules = append(e.Rules, policyfile.Rule{Key: string(role), Lines: says, CheckedBy: policyfile.Everybody,
			Stops: q.Eligibility().Stops})
		switch {
		case q.Eligibility().Stops != "":
		case q.Role().CommandsOnly:
			e.Next = append(e.Next, rolehint.Run(q.Role().Accounts[0], name, q.Name))
		default:
			e.Next = append(e.Next, fmt.Sprintf("pim-ssh request %s@%s --for %s --why \"…\"", role, name,
				q.Role().Default.Text()))
		}
	}
	return e
}

func (e explanation) card(c *cli.Connection) term.Card {
	fields := []term.Field{{Label: "is", Lines: e.Lines}, {Label: "blocked by", Lines: e.Problems, Tone: term.Danger}}
	if c.Term.Columns() > 0 {
		fields[0].Label = "summary"
	}
	for _, r := range e.Rules {
		text := slices.Clone(r.Lines)
		if r.CheckedBy == policyfile.OnlyBrokers {
			text = append(text, "(checked only by the brokers)")
		}
		fields = append(fields, term.Field{Label: strings.ReplaceAll(r.Key, "second_factor", "factor"), Lines: text})
	}
	for _, need := range e.Needs {
		fields = append(fields, term.NewField("needs", need.String()))
	}

	fields = append(fields, term.Field{Label: "next", Lines: e.Next})
	return term.Card{Title: fmt.Sprintf("%s, for %s", cmp.Or(e.title, e.What), e.Person), Fields: fields}
}

// whyUnusable returns the errors that hosts reported while setting up the Unix account or groups for an active grant.
// It leaves out a host's error if a session started on that host afterwards.
func whyUnusable(ctx context.Context, c *cli.Connection, r client.Request) []string {
	if r.Grant.Phase(c.Clock()) != broker.PhaseActive {
		return nil
	}
	byHost := map[statement.HostName]string{}
	for _, report := range reader.NewReports(c.Client).Of(r).ReadActivity(ctx).Reports {
		switch {
		case report.Service == statement.ServiceAccounts, report.Service == statement.ServiceGroups:
			byHost[report.Host] = string(report.Host) + " reports: " + report.Why
		case report.What == statement.SessionOpened:
			delete(byHost, report.Host)
		}
	}
	return slices.Sorted(maps.Values(byHost))[:min(len(byHost), api.MaxListedHosts)]
}
