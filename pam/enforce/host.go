package enforce

import (
	"context"
	"slices"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/accounts"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/system"
)

// Host is this machine, with the plan that it must enforce.
type Host struct {
	configfiles.Plan
	Unattended   bool // the agent is applying the plan, so sshd is reloaded only if our sshd files change
	StopServices bool // root asked to stop the user services of grant-only accounts
	BeforeAgent  bool // skip the check that the agent is running; for a dry run before the agent has been started

	passwd         system.Passwd
	uids           map[statement.Account]uint32
	accountTaken   bool   // somebody else owns the breakglass account, so break-glass is off
	keylessMethods string // the location of an AuthenticationMethods setting that excludes public keys, or ""
	trial          bool   // this is a dry run: files are written to an overlay, and systemd is not contacted
}

// A Check returns all findings about a host after a plan has been written to it. doctor.Findings is an example.
type Check func(context.Context, Host) []finding.Finding

// WithAccounts reads the machine's current accounts and adapts the plan to them. Call it before any Verify method.
func (h Host) WithAccounts() (Host, error) {
	passwd, err := system.ReadPasswd(system.PasswdFile)
	if err != nil {
		return h, err
	}
	h = h.withPasswd(passwd)
	h.Plan = h.WithMadeAccounts(accounts.Machine.MadeNames())
	return h, nil
}

func (h Host) withPasswd(passwd system.Passwd) Host {
	h.passwd = passwd
	h.uids = map[statement.Account]uint32{}
	for _, a := range passwd {
		if name, err := statement.ParseAccount(a.Name); err == nil { // an invalid name cannot appear in a policy or a Match block
			h.uids[name] = a.UID
		}
	}
	h.Plan = h.WithAliases(h.uids)
	return h.withoutTakenAccount()
}

// OtherAccounts returns the local accounts that do not require a grant, sorted.
func (h Host) OtherAccounts() []statement.Account {
	return slices.DeleteFunc(lists.SortedKeys(h.uids), func(a statement.Account) bool {
		return slices.Contains(h.GrantOnly, a)
	})
}

// run runs a tool that may change the machine.
func (h Host) run(ctx context.Context, tool string, args ...string) ([]byte, error) {
	runner := system.Runner{Env: h.Platform.PAM.Env}
	if h.trial { // with SYSTEMD_OFFLINE, systemctl only changes files and sends nothing to PID 1
		runner.Env = append(slices.Clone(runner.Env), "SYSTEMD_OFFLINE=1")
	}
	h.touchByTool(tool, args)
	return runner.Run(ctx, tool, args...)
}

// Error is a finding that stops enforce.
type Error struct{ finding.Finding }

func (e *Error) Error() string { return e.What }

// withHint returns an error that says what to do next.
func withHint(what, next string) error {
	return &Error{finding.New(finding.EnforceRefuses, "enforce", what, next)}
}
