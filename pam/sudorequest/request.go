package sudorequest

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/agent"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/module/wire"
	"pim-ssh/pam/system"
)

// Config holds a Server's dependencies.
type Config struct {
	Agent  *agent.Agent
	Report func(statement.Report) // queues a report for the brokers
	Clock  clock.Clock
	Random io.Reader
	Log    *slog.Logger
}

// Server answers pim-ssh sudo.
type Server struct {
	c     Config
	codes codes
}

// New returns a Server with no open requests.
func New(c Config) *Server {
	return &Server{c: c, codes: codes{Config: c, open: map[request]openCode{}, madeAt: map[uint32][]time.Duration{}}}
}

// request is one account's request to run a command on this host. It is a map key, so an identical request gets the
// same code.
type request struct {
	uid     uint32
	account statement.Account
	command string // as formatted by wire.CommandLine
	why     string
	statement.CommandRequest
}

// The maximum lengths of the command and of the user's justification. The two are combined into the reason of the
// access request, which approvers read, so together they must fit into that field.
const (
	maxAskedCommand = 600
	maxAskedWhy     = 300
)

// answer handles one query from pim-ssh sudo. It allows the command, refuses it with a reason, or returns a
// confirmation code. An empty answer tells a caller that already has a code to keep waiting for the grant.
//
// The caller's identity comes from the kernel, and the verified policy decides what they may request.
func (s *Server) answer(q *wire.Ask, p *system.Peer) wire.Answer {
	refuse := func(why error, hint string) wire.Answer { return wire.Answer{Text: agent.RefusalText(why, hint)} }
	if p.EffectiveUID != p.RealUID {
		return refuse(errors.New("a setuid program cannot request a command"), "")
	}

	now := s.c.Agent.Snapshot()
	uid, hint, err := s.c.Agent.CheckSudoCaller(q.User, p)
	switch {
	case uid != 0 && !s.c.Agent.IsEnforcing():
		return refuse(fmt.Errorf("%s is in observe mode, so sudo does not require a grant here", now.Host.Name), "sudo COMMAND")
	case err != nil:
		return refuse(err, hint)
	}

	r, err := readRequest(q, uid)
	if err != nil {
		return refuse(err, "")
	}

	allowed, err := s.c.Agent.MaySudo(r.account, r.uid, func(rules []policy.SudoRule) bool {
		return coverageOf(rules, r) != notCovered
	})
	switch {
	case err != nil:
		return refuse(err, "")
	case allowed || q.Code != "":
		return wire.Answer{Allow: allowed}
	}

	if hint, err := chooseRole(now, &r); err != nil {
		return refuse(err, hint)
	}
	code, left, err := s.codes.codeFor(r)
	if err != nil {
		return refuse(err, "")
	}
	return wire.Answer{Seconds: uint32(left / time.Second), Text: string(code) + " " + string(r.Role)}
}

// readRequest parses and validates a query. The role and the duration are optional.
func readRequest(q *wire.Ask, uid uint32) (r request, err error) {
	r = request{uid: uid, account: statement.Account(q.User), command: q.Command, why: q.Why}
	if r.As, err = statement.ParseAccount(q.As); err != nil {
		return r, err
	}
	if q.Role != "" {
		if r.Role, err = statement.ParseRoleName(q.Role); err != nil {
			return r, err
		}
	}
	if q.For != "" {
		seconds, err := strconv.ParseInt(q.For, 10, 32)
		if err != nil || seconds <= 0 {
			return r, fmt.Errorf("duration %.20q is not a positive number of seconds", q.For)
		}
		r.Duration = statement.Seconds(seconds)
	}

	if !filepath.IsAbs(r.command) {
		return r, fmt.Errorf("command %.40q: expected an absolute path", r.command)
	}
	if err := statement.CheckText(r.command, maxAskedCommand); err != nil {
		return r, fmt.Errorf("command: %w; approvers have to read it, so put it in a script", err)
	}
	if err := statement.CheckText(r.why, maxAskedWhy); err != nil {
		return r, fmt.Errorf("reason: %w", err)
	}
	return r, nil
}

// coverage is how closely sudo rules fit a command.
type coverage int

const (
	notCovered coverage = iota
	coveredByFullRoot
	coveredByAll
	coveredExactly
)

func coverageOf(rules []policy.SudoRule, r request) coverage {
	best := notCovered
	for _, rule := range rules {
		if !policy.RunsAs(rule, r.As) {
			continue
		}
		for _, command := range rule.Commands {
			switch {
			case policy.IsFullRoot(rule):
				best = max(best, coveredByFullRoot)
			case command == policy.All:
				best = max(best, coveredByAll)
			case string(command) == r.command || resolveDir(command) == r.command:
				best = coveredExactly
			}
		}
	}
	return best
}

// resolveDir resolves symlinks in the directory part of a sudo rule's command, so that /bin/ls may become /usr/bin/ls.
// sudo treats both as the same command, because it compares files rather than paths.
func resolveDir(command policy.Command) string {
	path, arguments, given := strings.Cut(string(command), " ")
	dir, err := filepath.EvalSymlinks(filepath.Dir(path))
	if err != nil {
		return string(command)
	}
	path = filepath.Join(dir, filepath.Base(path))
	if given {
		path += " " + arguments
	}
	return path
}

// chooseRole fills in the role and the duration if the request left them out. If it refuses the request, hint says what
// to type next.
func chooseRole(s ledger.Snapshot, r *request) (hint string, err error) {
	const listRoles = "pim-ssh roles, on your workstation"
	role, fits := roleFor(s, *r)
	if !fits {
		return listRoles, whyNoRole(s, *r)
	}

	rule := s.Chain.Current().Roles[role]
	r.Role = role
	if r.Duration == 0 {
		r.Duration = rule.Default
	}
	if r.Duration > rule.Longest {
		return "--for " + rule.Longest.Text(), fmt.Errorf("the role %s can be requested for at most %s", role, rule.Longest.Text())
	}

	if s.Stopped != nil {
		return "", fmt.Errorf("granting has stopped on this host: %w", s.Stopped)
	}
	g := broker.Scope{Role: role, Sudo: rule.Sudo}
	if err := cmp.Or(s.WhyWithheld(finding.Sudo, g), s.WhyRoleWithheld(g)); err != nil {
		return "", err
	}
	if s.Contact.CheckFresh(policy.Offline{Mode: policy.OfflineStrict}, s.Moment) != nil {
		return ledger.StaleHint, fmt.Errorf("%s cannot reach the brokers, so no approver would see the request", s.Host.Name)
	}
	return "", nil
}

// whyNoRole explains why roleFor found nothing. That does not mean that no role allows the command, because roleFor
// leaves out emergency roles, and cannot tell who is using a shared account.
func whyNoRole(s ledger.Snapshot, r request) error {
	doc := s.Chain.Current()
	person := ownerOf(doc, r.account)
	var allowing []string
	for name, role := range doc.Roles {
		if role.Hosts.Selects(s.Host.Name, s.Host.Labels) && coverageOf(role.Sudo, r) != notCovered &&
			cmp.Or(r.Role, name) == name && (person == "" || doc.Eligible(person, name)) {
			allowing = append(allowing, fmt.Sprintf("%s (sudo from %s)", name, cmp.Or(role.SudoFrom, "the user's own account")))
		}
	}
	slices.Sort(allowing)

	switch {
	case len(allowing) > 0:
		return fmt.Errorf("these roles allow that command, but you must request them on your workstation: %s",
			strings.Join(allowing, ", "))
	case r.Role != "":
		return fmt.Errorf("the role %s does not allow that command as %s on %s", r.Role, r.As, s.Host.Name)
	}
	return fmt.Errorf("none of the roles that you can request allows that command as %s on %s", r.As, s.Host.Name)
}

// roleFor picks the role to request for a command. It prefers the role whose sudo rules fit the command most closely,
// and breaks ties alphabetically. It picks an emergency role only if the user asked for that role by name, because such
// a role needs no approval and raises an alert.
func roleFor(s ledger.Snapshot, r request) (found statement.RoleName, fits bool) {
	doc := s.Chain.Current()
	person := ownerOf(doc, r.account)
	// An account that the policy does not list may belong to an SSO user. We cannot see such a user's groups without an
	// ID token, so assume that they are eligible. If they are not, their request is refused later.
	mayBeInDirectory := person == "" && !doc.AccountIsTaken(r.account) && !(system.Account{UID: r.uid}).IsSystem()

	best := notCovered
	for _, name := range lists.SortedKeys(doc.Roles) {
		role := doc.Roles[name]
		if (r.Role != name && (r.Role != "" || role.Emergency)) || !role.Hosts.Selects(s.Host.Name, s.Host.Labels) ||
			role.SudoFrom != "" || (!doc.Eligible(person, name) && !(mayBeInDirectory && agent.IsForDirectory(doc, role))) {
			continue
		}
		if fit := coverageOf(role.Sudo, r); fit > best {
			found = name
			best = fit
		}
	}
	return found, best != notCovered
}

// ownerOf returns the user who owns an account, or "" if there is none.
func ownerOf(doc *policy.Document, account statement.Account) statement.Person {
	for name, person := range doc.People {
		if person.Account == account && account != "" {
			return name
		}
	}
	return ""
}
