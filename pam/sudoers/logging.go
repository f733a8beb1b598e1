package sudoers

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/filecheck"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// terminalOptions returns the sudoers settings that make sudo log terminal output for grant g. It returns nil if g is
// not recorded, or if sudo's I/O log cannot be used.
//
// Input is not logged, because it contains passwords. Output to pipes is not logged either where that can be avoided,
// because sudo loses the last bytes if the reader is slow. We set ignore_iolog_errors so that a full disk cannot make
// sudo fail or hang.
func (t Tools) terminalOptions(g broker.Grant) []Item {
	if g.Record == policy.RecordNone || t.TerminalLog == "" {
		return nil
	}
	options := []Item{{"log_output": true}, {"iolog_dir": t.TerminalLog}, {"iolog_file": "XXXXXX"},
		{"iolog_user": "root"}, {"iolog_flush": true}, {"compress_io": false}, {"ignore_iolog_errors": true}}
	if !t.LogsPipes {
		options = append(options, Item{"log_stdout": false}, Item{"log_stderr": false})
	}
	return options
}

// defaultsLine returns a Defaults line that sets options for one account. The values must have no special characters.
func defaultsLine(account statement.Account, options []Item) string {
	var words []string
	for _, option := range options {
		for name, value := range option {
			words = append(words, FormatSetting(name, value))
		}
	}
	return "Defaults:" + account.Sudoers() + " " + strings.Join(words, ", ") + "\n"
}

// FormatSetting writes one setting of a Defaults line, without quoting its value.
func FormatSetting(name string, value any) string {
	switch value {
	case true:
		return name
	case false:
		return "!" + name
	}
	return fmt.Sprintf("%s=%v", name, value)
}

// probeTerminalLog clears TerminalLog if it cannot be used. sudo writes only one I/O log per run, and one that an
// administrator configured takes precedence.
func (t Tools) probeTerminalLog(ctx context.Context) (_ Tools, err error) {
	usable := false
	if filecheck.Exists(t.Recorder) && !t.Basic {
		usable, err = t.lacksDefaults(ctx, t.isOthersIOLog)
	}
	if !usable {
		t.TerminalLog = ""
		return t, err
	}
	canLeaveOut, err := t.understands(ctx, "Defaults !log_stdout, !log_stderr\n")
	t.LogsPipes = !canLeaveOut
	return t, err
}

func (t Tools) isOthersIOLog(d Defaults) bool {
	isOurs := FormatItems(d.Binding) == string(policy.BreakglassAccount) ||
		slices.ContainsFunc(d.Options, func(o Item) bool { return o["iolog_dir"] == t.TerminalLog })
	return !isOurs && slices.ContainsFunc(d.Options, func(o Item) bool {
		return slices.ContainsFunc([]string{"log_input", "log_output", "log_stdin", "log_stdout", "log_stderr", "log_ttyin",
			"log_ttyout", "log_servers"}, func(name string) bool { return o[name] != nil && o[name] != false })
	})
}

// FormerLog is the path of sudo's log in releases up to 0.3.0. Grants' sudoers files still use it until a newer agent
// rewrites them.
const FormerLog = "/var/lib/pim-ssh/host/sudo.json"

// logDefaults returns a sudoers line that makes sudo write the account's commands to the log file at path, in JSON.
// sudo still logs to syslog too.
func logDefaults(account statement.Account, path string) string {
	return fmt.Sprintf("Defaults:%s log_format=json, logfile=%s, log_allowed, log_denied\n", account.Sudoers(), path)
}
