package sudoers

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/system"
)

// Rule is one line of a grant's sudoers file. Before the file is written, cvtsudoers parses its text, and the result
// must equal the original rules.
type Rule struct {
	Account  statement.Account // who runs sudo
	As       statement.Account
	NotAfter string // YYYYMMDDHHMMSSZ
	Command  policy.Command
}

func (r Rule) isFullRoot() bool {
	return policy.IsFullRoot(policy.SudoRule{As: r.As, Commands: []policy.Command{r.Command}})
}

// anyUserAndGroup is the sudoers run-as list for a rule that gives unrestricted root. It lets the caller choose any
// user and any group.
const anyUserAndGroup = "ALL:ALL"

// NotAfter returns the sudoers NOTAFTER value for a grant that ends at until. sudo still obeys a rule during the
// NOTAFTER second, so the value is one second earlier. For a grant that ends at 12:00:00, it is 11:59:59.
func NotAfter(until statement.Time) string {
	return (until - 1).Std().Format("20060102150405Z")
}

// RulesOf returns the rules that a grant's file must have: one for each account and command, in the order of the
// role.
func RulesOf(g broker.Grant) []Rule {
	var rules []Rule
	for _, rule := range g.Sudo {
		for _, command := range rule.Commands {
			rules = append(rules, Rule{g.SudoCaller(), rule.As, NotAfter(g.Until), command})
		}
	}
	return rules
}

// render formats the rules as a sudoers file. Each rule has an expiry time (NOTAFTER) but no start time. A sudoers file
// can give root access, so every value is validated again here, to keep anyone from injecting sudoers syntax.
//
// sudo-rs (t.Basic) does not support NOTAFTER. With sudo-rs, access ends because systemd timers remove the file, and
// because our PAM module refuses expired grants. sudo-rs may skip PAM for sudoedit, so we exclude sudoedit from ALL.
// Otherwise the editor would run outside the grant's unit, and could save its file after the grant has ended.
func (t Tools) render(stem broker.Stem, rules []Rule) ([]byte, error) {
	var b bytes.Buffer
	fmt.Fprintf(&b, "# pim-ssh grant %s; written by pim-hostd, removed when its window ends\n", stem.Grant())
	for _, r := range rules {
		if err := r.check(); err != nil {
			return nil, err
		}

		end := "NOTAFTER=" + r.NotAfter + " "
		command := r.Command.Sudoers()
		if t.Basic {
			end = ""
			if r.Command == policy.All {
				command += ", !sudoedit"
			}
		}

		as := r.As.Sudoers()
		if r.isFullRoot() {
			as = anyUserAndGroup
		}
		fmt.Fprintf(&b, "%s ALL=(%s) %sNOPASSWD: %s\n", r.Account.Sudoers(), as, end, command)
	}
	return b.Bytes(), nil
}

func (r Rule) check() error {
	_, errAccount := statement.ParseAccount(string(r.Account))
	_, errAs := statement.ParseAccount(string(r.As))
	_, errCommand := policy.ParseCommand(string(r.Command))
	_, errTime := time.Parse("20060102150405Z", r.NotAfter)
	if err := errors.Join(errAccount, errAs, errCommand, errTime); err != nil {
		return fmt.Errorf("invalid sudo rule: %w", err)
	}
	return nil
}

// readBack converts the JSON of cvtsudoers back to rules. It accepts only what we write ourselves, which is a grant's
// rules and the Defaults lines for logging. Anything else is an error, even an unknown JSON field.
func readBack(data []byte, log string, terminal []Item) ([]Rule, error) {
	var file File
	if err := statement.DecodeStrict(data, &file); err != nil {
		return nil, err
	}

	var rules []Rule
	for _, spec := range file.Specs {
		rule, err := spec.rule()
		if err != nil {
			return nil, err
		}
		rules = append(rules, rule)
	}

	var want []Defaults
	if len(rules) > 0 && log != "" {
		want = []Defaults{{
			Binding: []Item{{"username": string(rules[0].Account)}},
			Options: []Item{{"log_format": "json"}, {"logfile": log}, {"log_allowed": true}, {"log_denied": true}},
		}}
	}
	if len(rules) > 0 && terminal != nil {
		want = append(want, Defaults{Binding: []Item{{"username": string(rules[0].Account)}}, Options: terminal})
	}
	if !slices.EqualFunc(file.Defaults, want, func(a, b Defaults) bool { return reflect.DeepEqual(a, b) }) {
		return nil, fmt.Errorf("unexpected Defaults %+v", file.Defaults)
	}
	return rules, nil
}

// rule converts a parsed sudoers line back to the Rule that it was written from. It fails unless the line has one
// account and one command, and applies to all hosts.
func (s Spec) rule() (r Rule, err error) {
	account, errAccount := single(s.Users, "username")
	host, errHost := single(s.Hosts, "hostname")
	if err := errors.Join(errAccount, errHost); err != nil {
		return r, err
	}
	if host != "ALL" || len(s.Commands) != 1 {
		return r, fmt.Errorf("unexpected rule %+v", s)
	}

	c := s.Commands[0]
	as, errAs := single(c.Users, "username")
	command, errCommand := single(c.Commands, "command")
	if err := errors.Join(errAs, errCommand); err != nil {
		return r, err
	}

	r = Rule{Account: statement.Account(account), As: statement.Account(as), Command: policy.Command(command)}
	if c.Groups != nil {
		r.As = "root"
		group, _ := single(c.Groups, "usergroup")
		if as+":"+group != anyUserAndGroup || !r.isFullRoot() {
			return r, fmt.Errorf("unexpected rule %+v", s)
		}
	}

	if path, bare := strings.CutSuffix(command, ` ""`); bare {
		r.Command = policy.Command(path)
	} else if r.Command != policy.All && !strings.Contains(command, " ") {
		return r, fmt.Errorf("%q would allow any arguments", command)
	}
	r.NotAfter, err = notAfterOf(c.Options, r.Command == policy.All)
	return r, err
}

// single expects a list with exactly one item, whose only key is kind, and returns that key's value. For example, it
// returns "alice" for [{"username": "alice"}].
func single(items []Item, kind string) (string, error) {
	if len(items) == 1 && len(items[0]) == 1 {
		if value, is := items[0][kind].(string); is {
			return value, nil
		}
	}
	return "", fmt.Errorf("got %v, expected one %s", items, kind)
}

// notAfterOf returns the expiry time (NOTAFTER) from a parsed command's options. It fails on any option that we did not
// write, which is anything but NOTAFTER and NOPASSWD. If the command is ALL, it also accepts setenv, which sudo adds by
// itself.
func notAfterOf(options []Item, all bool) (notAfter string, err error) {
	set := Item{}
	for _, option := range options {
		maps.Copy(set, option)
	}

	password := true
	for name, value := range set {
		switch name {
		case "notafter":
			notAfter, _ = value.(string)
		case "authenticate":
			password = value != false
		case "setenv":
			if value != all {
				return "", errors.New("unexpected value of the option setenv")
			}
		default:
			return "", fmt.Errorf("unexpected option %s", name)
		}
	}

	if password {
		return "", errors.New("the rule would ask for a password")
	}
	return notAfter, nil
}

// verify has sudo's own parsers read the text, and compares the result with the intended rules. sudo-rs (t.Basic)
// cannot print what it parsed. For it, verify checks only that visudo accepts the text and the account names.
func (t Tools) verify(ctx context.Context, text []byte, want []Rule, terminal []Item) error {
	if err := t.check(ctx, string(text)); err != nil {
		return err
	}

	if t.Basic {
		var names []statement.Account
		for _, r := range want {
			names = append(names, r.Account, r.As)
		}
		return t.CheckNames(ctx, lists.SortedSet(names)...)
	}

	runner := system.Runner{Stdin: text, Timeout: toolTimeout}
	parsed, err := runner.Run(ctx, t.Cvtsudoers, "-c", "/dev/null", "-f", "json", "-")
	if err != nil {
		return err
	}

	got, err := readBack(parsed, t.Log, terminal)
	if err != nil {
		return fmt.Errorf("%s does not read the generated rules as intended: %w", t.Cvtsudoers, err)
	}
	if !slices.Equal(got, want) {
		return fmt.Errorf("%s reads the generated rules as %v, expected %v", t.Cvtsudoers, got, want)
	}
	return nil
}

// sudoersMode is the mode that sudo requires of files that it includes.
const sudoersMode = 0o440

// WriteRules writes a grant's file into dir, after sudo's own parsers have read the text as intended. A grant without
// sudo rules has no file.
func (t Tools) WriteRules(ctx context.Context, dir string, g broker.Grant) error {
	rules := RulesOf(g)
	if len(rules) == 0 {
		return nil
	}

	text, err := t.render(g.Stem, rules)
	if err != nil {
		return err
	}
	if t.Log != "" {
		text = append([]byte(logDefaults(g.SudoCaller(), t.Log)), text...)
	}
	terminal := t.terminalOptions(g)
	if terminal != nil {
		text = append(text, defaultsLine(g.SudoCaller(), terminal)...)
	}

	if err := t.verify(ctx, text, rules, terminal); err != nil {
		return fmt.Errorf("cannot write the sudo rules of %s: %w", g.ID, err)
	}
	return atomicfile.Write(dir+"/"+g.Stem.SudoersFile(), text, sudoersMode)
}
