package sudoers

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"pim-ssh/broker/lib/filecheck"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/system"
)

// Tools holds the paths of sudo's programs and logs. They must be absolute and have no special characters.
type Tools struct {
	Sudo       string // optional; used to find the visudo and cvtsudoers that belong to this sudo
	Visudo     string
	Cvtsudoers string
	Sudoers    string // the main sudoers file; required if Log is set
	// Log is the file in which sudo logs the commands that run under grants, or empty for no such log. It is in /run,
	// so that sudo never waits for a disk.
	Log string

	// TerminalLog is the directory in which sudo logs the terminal output of recorded sessions. Recorder is the path of
	// pim-record, which reads that log. Probe clears TerminalLog if this sudo cannot write such a log, if an
	// administrator has configured a different I/O log, or if pim-record is missing.
	TerminalLog, Recorder string
	LogsPipes             bool // set by Probe if this sudo cannot log terminal output without also logging output to pipes

	// Basic is set by Probe for a sudo with fewer features, such as sudo-rs. Such a sudo does not support expiry times
	// (NOTAFTER) in rules. It has its own parser, so cvtsudoers cannot show how it reads a file. And it cannot be made
	// to ask PAM for sudoedit.
	Basic bool
}

// Sample rules that Probe passes to visudo. A host cannot enforce unless its sudo accepts neededSyntax.
const (
	neededSyntax  = "ALL, !#0 ALL=(ALL:ALL) !ALL\nnobody ALL=(root) NOPASSWD: /bin/true \"\", ALL, !sudoedit\n"
	classicSyntax = "Defaults pam_acct_mgmt, pam_session\nnobody ALL=(root) NOTAFTER=20300101000000Z ALL\n"
)

// toolTimeout is how long one run of visudo or cvtsudoers may take, on a machine that is busy or paging.
const toolTimeout = 10 * time.Second

// ErrNoAnswer means that visudo does not work just now, for example during an upgrade.
var ErrNoAnswer = errors.New("cannot check which features sudo supports")

// Probe detects the features of this machine's sudo, and returns a copy of t that is adjusted to them. It returns an
// error if that sudo cannot enforce grants.
//
// It runs visudo, which comes from the same build as sudo. It cannot run sudo itself, because the agent is not allowed
// to change its uid, and sudo refuses to start in that case.
func (t Tools) Probe(ctx context.Context) (Tools, error) {
	t.Visudo = t.ofSudo(t.Visudo)
	t.Cvtsudoers = t.ofSudo(t.Cvtsudoers)
	if err := t.check(ctx, neededSyntax); err != nil {
		if !isRefusal(err) || t.check(ctx, "") != nil {
			return t, fmt.Errorf("%w: %w", ErrNoAnswer, err)
		}
		return t, fmt.Errorf("this version of sudo does not support the rules that pim-ssh requires: %w", err)
	}

	classic, err := t.understands(ctx, classicSyntax)
	t.Basic = !classic
	if err != nil {
		return t, err
	}

	if t.Log != "" {
		free, err := t.isLogFree(ctx)
		if err != nil {
			return t, err
		}
		if !free {
			t.Log = ""
		}
	}
	if t.TerminalLog != "" {
		return t.probeTerminalLog(ctx)
	}
	return t, nil
}

// ofSudo returns the path of the variant of a tool, such as visudo, that matches the active sudo. A host can have
// several implementations of sudo, selected by symlinks. The sudo link and the visudo link may then point to different
// implementations.
//
// For example, if sudo links to sudo.ws, the result is visudo.ws. If the link's target has no extension, the result is
// the visudo in the target's directory.
func (t Tools) ofSudo(tool string) string {
	target, err := filepath.EvalSymlinks(t.Sudo)
	if err != nil || t.Sudo == "" || target == t.Sudo {
		return tool
	}
	own := filepath.Join(filepath.Dir(target), filepath.Base(tool))
	if extension := filepath.Ext(target); extension != "" {
		own = tool + extension
	}
	if !filecheck.Exists(own) {
		return tool
	}
	return own
}

// isLogFree reports whether sudo can write our log without overriding an administrator's settings. sudo has only one
// log file, and one format for both that file and syslog. If sudoers cannot be read, it might set either, so the result
// is false.
func (t Tools) isLogFree(ctx context.Context) (bool, error) {
	if can, err := t.understands(ctx, logDefaults("nobody", t.Log)); !can || t.Basic {
		return false, err
	}
	return t.lacksDefaults(ctx, func(d Defaults) bool {
		isOurs := slices.ContainsFunc(d.Options, func(o Item) bool { return o["logfile"] == t.Log || o["logfile"] == FormerLog })
		return !isOurs && slices.ContainsFunc(d.Options, func(o Item) bool {
			return (o["logfile"] != nil && o["logfile"] != false) || o["log_format"] != nil
		})
	})
}

// lacksDefaults reports whether sudoers can be read and has no Defaults line that matches the predicate.
func (t Tools) lacksDefaults(ctx context.Context, fits func(Defaults) bool) (bool, error) {
	out, err := system.Runner{Timeout: toolTimeout}.Run(ctx, t.Cvtsudoers, "-c", "/dev/null", "-f", "json",
		"-s", "aliases,privileges", t.Sudoers)
	if err != nil && !isRefusal(err) {
		return false, fmt.Errorf("%w: %w", ErrNoAnswer, err)
	}
	if err == nil && len(out) == 0 { // cvtsudoers prints nothing if there are no Defaults lines
		return true, nil
	}
	all, unread := Parse(out)
	return err == nil && unread == nil && !slices.ContainsFunc(all.Defaults, fits), nil
}

// CheckNames returns an error if sudo-rs would misread any of the account names. In a quoted name, it silently stops at
// a character that it does not know, and so reads "o'brien" as the account o. In an unquoted name, the same character
// is a syntax error. So CheckNames passes each name to visudo without quotes.
func (t Tools) CheckNames(ctx context.Context, names ...statement.Account) error {
	for _, name := range names {
		if !t.Basic || name.IsPlain() {
			continue
		}
		// Prefix the name with "x", so that an upper-case name is not read as a sudoers alias.
		known, err := t.understands(ctx, "x"+strings.ReplaceAll(string(name), `\`, `\\`)+" ALL=(root) ALL\n")
		if err != nil {
			return err
		}
		if !known {
			return fmt.Errorf("this version of sudo would confuse the account %s with a different account", name)
		}
	}
	return nil
}

// understands reports whether visudo accepts text. A rejection counts only if visudo then accepts empty input, so that
// a broken visudo is not mistaken for one that lacks the feature.
func (t Tools) understands(ctx context.Context, text string) (bool, error) {
	err := t.check(ctx, text)
	known := err == nil
	if isRefusal(err) {
		err = t.check(ctx, "")
	}
	if err != nil {
		return false, fmt.Errorf("%w: %w", ErrNoAnswer, err)
	}
	return known, nil
}

// check runs visudo on text. It uses /dev/stdin, because some versions of sudo-rs do not accept "-".
func (t Tools) check(ctx context.Context, text string) error {
	_, err := system.Runner{Stdin: []byte(text), Timeout: toolTimeout}.Run(ctx, t.Visudo, "-c", "-s", "-f", "/dev/stdin")
	return err
}

// isRefusal reports whether a tool ran normally and rejected its input.
func isRefusal(err error) bool {
	exit := new(exec.ExitError)
	return errors.As(err, &exit) && exit.ExitCode() == 1
}
