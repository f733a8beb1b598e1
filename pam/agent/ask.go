package agent

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/ledger"
	"pim-ssh/pam/system"
	"pim-ssh/pam/wire"
)

// request is what one account asks to run here, and why. The same words again are the same request.
type request struct {
	uid     uint32
	account statement.Account
	command string // in wire.CommandLine's words
	why     string
	statement.CommandRequest
}

// Bounds on what somebody may type. The reason of the request to the brokers has room for both, and approvers read it.
const (
	maxAskedCommand = 600
	maxAskedWhy     = 300
)

// ask answers pim-ssh sudo. The kernel says who asks, and the verified policy says what they may ask for.
func (a *Agent) ask(q *wire.Ask, p *system.Peer) wire.Answer {
	r, code := a.judgeAsk(q, p)
	switch {
	case r.allow:
		return wire.Answer{Allow: true}
	case r.why != nil:
		return wire.Answer{Text: refusalText(r)}
	default:
		return code
	}
}

// judgeAsk allows, refuses with a reason, or answers with a code. A question that only waits for its code is answered
// with nothing.
func (a *Agent) judgeAsk(q *wire.Ask, p *system.Peer) (verdict, wire.Answer) {
	if p.EffectiveUID != p.RealUID {
		return deny(errors.New("a program that runs as somebody else asks for nobody"), ""), wire.Answer{}
	}
	c, err := a.caller(q.User, p)
	if err != nil {
		return deny(err, ""), wire.Answer{}
	}
	s := a.Snapshot()
	if !a.isEnforcing() {
		return deny(fmt.Errorf("%s only observes: sudo is here as it was before", s.Host.Name), "sudo COMMAND"),
			wire.Answer{}
	}
	if r := a.judgeLoginBeforeBlock(statement.Account(q.User), p); r.why != nil {
		return r, wire.Answer{}
	}
	w, err := readRequest(q, c.uid)
	if err != nil {
		return deny(err, ""), wire.Answer{}
	}
	if allowed, why := a.mayRun(s, w); allowed || why != nil {
		return verdict{allow: allowed, why: why}, wire.Answer{}
	}
	if q.Code != "" {
		return verdict{}, wire.Answer{}
	}
	if r := a.chooseRole(s, &w); r.why != nil {
		return r, wire.Answer{}
	}
	made, left, err := a.codes.codeFor(w)
	if err != nil {
		return deny(err, ""), wire.Answer{}
	}
	return verdict{}, wire.Answer{Seconds: uint32(left / time.Second), Text: string(made) + " " + string(w.Role)}
}

// readRequest parses a question. It may leave out the role and the duration.
func readRequest(q *wire.Ask, uid uint32) (w request, err error) {
	w = request{uid: uid, account: statement.Account(q.User), command: q.Command, why: q.Why}
	if w.As, err = statement.ParseAccount(q.As); err != nil {
		return w, err
	}
	if q.Role != "" {
		if w.Role, err = statement.ParseRoleName(q.Role); err != nil {
			return w, err
		}
	}
	if q.For != "" {
		seconds, err := strconv.ParseInt(q.For, 10, 32)
		if err != nil || seconds <= 0 {
			return w, fmt.Errorf("%.20q is no number of seconds", q.For)
		}
		w.Duration = statement.Seconds(seconds)
	}
	if !filepath.IsAbs(w.command) {
		return w, fmt.Errorf("command %.40q: want a whole path", w.command)
	}
	if err := statement.CheckText(w.command, maxAskedCommand); err != nil {
		return w, fmt.Errorf("command: %w: approvers read it: put it into a script", err)
	}
	if err := statement.CheckText(w.why, maxAskedWhy); err != nil {
		return w, fmt.Errorf("reason: %w", err)
	}
	return w, nil
}

// mayRun reports whether sudo would allow the command now; or why not, though an open grant covers it.
func (a *Agent) mayRun(s ledger.Snapshot, w request) (allowed bool, why error) {
	covers := func(g broker.Grant) bool {
		return coverageOf(g.Sudo, w) != notCovered && ledger.NotForHost(g, s.Host) == nil
	}
	for _, v := range a.Ledger.Filter(slices.Values(a.openings.ForSudo(w.account, w.uid)), covers) {
		if _, why = a.timeLeft(s, v, finding.Sudo); why == nil {
			return true, nil
		}
	}
	return false, why
}

// coverage is how closely sudo rules fit a command.
type coverage int

const (
	notCovered coverage = iota
	coveredByAll
	coveredExactly
)

func coverageOf(rules []policy.SudoRule, w request) coverage {
	best := notCovered
	for _, rule := range rules {
		if rule.As != w.As {
			continue
		}
		for _, command := range rule.Commands {
			switch {
			case command == policy.All:
				best = max(best, coveredByAll)
			case string(command) == w.command || resolveDir(command) == w.command:
				best = coveredExactly
			}
		}
	}
	return best
}

// resolveDir is a rule's command with its directory as it is on this machine: sudo compares files, and /bin may be
// /usr/bin.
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

// chooseRole fills in the role and the duration that the question left out, or refuses.
func (a *Agent) chooseRole(s ledger.Snapshot, w *request) verdict {
	role, fits := roleFor(s, *w)
	switch {
	case !fits && w.Role != "":
		return deny(fmt.Errorf("%s does not let you run that as %s on %s", w.Role, w.As, s.Host.Name),
			"pim-ssh roles, on your workstation")
	case !fits:
		return deny(fmt.Errorf("no role that you may ask for lets you run that as %s on %s", w.As, s.Host.Name),
			"pim-ssh roles, on your workstation")
	}
	rule := s.Chain.Current().Roles[role]
	w.Role = role
	if w.Duration == 0 {
		w.Duration = rule.Default
	}
	switch {
	case w.Duration > rule.Longest:
		return deny(fmt.Errorf("%s is for %s at most", role, formatDuration(rule.Longest)), "--for "+
			formatDuration(rule.Longest))
	case s.Halt != nil:
		return deny(fmt.Errorf("granting has stopped on this host: %w", s.Halt), "")
	case s.WhyWithheld(finding.Sudo, broker.Grant{Sudo: rule.Sudo}) != nil:
		return deny(s.WhyWithheld(finding.Sudo, broker.Grant{Sudo: rule.Sudo}), "")
	case s.WhyRoleWithheld(broker.Grant{Role: w.Role}) != nil:
		return deny(s.WhyRoleWithheld(broker.Grant{Role: w.Role}), "")
	case s.Contact.CheckFresh(policy.Offline{Mode: policy.OfflineStrict}, s.Moment) != nil:
		return deny(fmt.Errorf("%s is cut off from the brokers: no approver would see the request", s.Host.Name),
			ledger.StaleHint)
	}
	return verdict{}
}

// formatDuration is a duration as --for takes it.
func formatDuration(d statement.Seconds) string {
	if d%60 == 0 {
		return fmt.Sprintf("%dm", d/60)
	}
	return fmt.Sprintf("%ds", d)
}

// roleFor finds the role that fits best: one that names the command before one that allows all, then by name. It never
// chooses an emergency role, which opens without approval and raises an alarm.
func roleFor(s ledger.Snapshot, w request) (found statement.RoleName, fits bool) {
	doc := s.Chain.Current()
	person := ownerOf(doc, w.account)
	best := notCovered
	for _, name := range slices.Sorted(maps.Keys(doc.Roles)) {
		role := doc.Roles[name]
		if w.Role != name && (w.Role != "" || role.Emergency) || !role.Hosts.Selects(s.Host.Name, s.Host.Labels) ||
			!doc.Eligible(person, name) || role.SudoFrom != "" {
			continue
		}
		if fit := coverageOf(role.Sudo, w); fit > best {
			found, best = name, fit
		}
	}
	return found, best != notCovered
}

// ownerOf is the person whose account it is; "" when it is nobody's.
func ownerOf(doc *policy.Document, account statement.Account) statement.Person {
	for name, entry := range doc.People {
		if entry.Account == account {
			return name
		}
	}
	return ""
}
