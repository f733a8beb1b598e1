package enforce

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"pim-ssh/broker/atomicfile"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Apply makes the host enforce the plan. It is idempotent: the agent calls it again when the policy changes. The tool
// that reads a file checks it first, and the whole is verified last. If a first enforcement fails, Apply undoes
// everything, so that no host is left half enforced. The order keeps every moment safe: the module knows the grant-only
// accounts before sshd and sudo ask it. Apply returns the findings that it may not repair.
func Apply(ctx context.Context, p Plan) ([]*Problem, error) {
	passwd, err := os.ReadFile("/etc/passwd")
	if err != nil {
		return nil, err
	}
	p = p.withAliases(string(passwd)).withoutTakenAccount(string(passwd))
	first := !Enforcing()
	if !first {
		p, _ = p.withoutRefusedExemptions() // Findings reports the refused ones
		err := p.write(ctx, string(passwd), false)
		left, wrong := remaining(ctx, p, false)
		if err = errors.Join(err, wrong); err == nil {
			err = removeModuleNames(p.moduleNames())
		}
		return left, err
	}
	if refused := p.refusalsBeforeWriting(ctx); len(refused) > 0 {
		return nil, refused[0]
	}
	if err := p.write(ctx, string(passwd), true); err != nil {
		return nil, errors.Join(err, Undo(context.WithoutCancel(ctx)))
	}
	left, err := remaining(ctx, p, true)
	if err != nil {
		err = errors.Join(err, Undo(context.WithoutCancel(ctx)))
	}
	return left, err
}

// refusalsBeforeWriting returns the reasons against a first enforcement that are known before anything is changed.
func (p Plan) refusalsBeforeWriting(ctx context.Context) []error {
	var errs []error
	_, exemptions := p.withoutRefusedExemptions()
	for _, refused := range slices.Concat(exemptions, p.UserServices()) {
		if !refused.Accepted {
			errs = append(errs, refused)
		}
	}
	if err := checkAgent(ctx); err != nil {
		errs = append(errs, err)
	}
	return errs
}

// write writes all files in /etc. The first time it stops at the first error. Later it does as much as it can: an error
// in somebody's sshd_config must not keep the sudo rules from being repaired.
func (p Plan) write(ctx context.Context, passwd string, first bool) error {
	_, p.CAFileShared, _ = p.readSSHDConfigs(ctx)
	var errs []error
	for _, step := range p.steps(ctx, passwd, first) {
		err := step()
		if errs = append(errs, err); err != nil && first {
			break
		}
	}
	return errors.Join(errs...)
}

// steps returns the changes in their order. Trial runs them too: so a step writes only below trialDirs, and changes
// what runs only through systemctl.
func (p Plan) steps(ctx context.Context, passwd string, first bool) []func() error {
	reload := prepareReload(ctx, first || !p.Unattended)
	return []func() error{
		func() error { return addModuleNames(p.moduleNames()) },
		p.openConsole,
		func() error { return p.writeBreakglass(ctx) },
		func() error { return p.lockSchedulers(ctx, passwd) },
		writeNeedrestart,
		writePenalties,
		func() error { return writeSSHD(ctx, p) },
		func() error { return writeSudoers(ctx, p) },
		func() error { return enableProfiles(ctx, "pim-ssh", "systemd+pim-ssh") },
		addInsideLines,
		func() error { return setCustodianLines(p.Breakglass != nil) },
		reload,
		func() error { return p.endManagers(ctx, passwd) },
	}
}

// checkAgent refuses a first enforcement unless the agent runs and starts at boot: without it nobody but root could use
// sudo.
func checkAgent(ctx context.Context) error {
	for _, ask := range [][]string{{"is-active", "pim-hostd.socket"}, {"is-active", "pim-hostd.service"},
		{"is-enabled", "pim-hostd.socket"}, {"is-enabled", "pim-hostd.service"}} {
		if _, err := run(ctx, "systemctl", ask...); err != nil {
			return problem("without the agent nobody but root could use sudo here: "+err.Error(),
				"systemctl enable --now pim-hostd.socket pim-hostd.service")
		}
	}
	return nil
}

// Enforcing reports whether this host enforces grants or only observes. Like the module, it counts a state directory
// that it cannot read as present.
func Enforcing() bool {
	_, err := os.Lstat(enforcingDir)
	return !errors.Is(err, fs.ErrNotExist)
}

// consoleRefused is a name in enforcingDir that makes the module refuse root at the machine's own console.
const consoleRefused = ".console-refused"

// moduleNames returns the names in enforcingDir, which the module reads: the grant-only accounts, the break-glass
// account, and consoleRefused. The module refuses the break-glass account unless custodians log in with their keys.
func (p Plan) moduleNames() []statement.Account {
	marks := slices.Clone(p.GrantOnly)
	if p.Breakglass != nil {
		marks = append(marks, policy.BreakglassAccount)
	}
	if p.Console == policy.ConsoleRefuses {
		marks = append(marks, consoleRefused)
	}
	return marks
}

// addModuleNames adds names before anything asks the module about them. The directory appears by a rename, so that a
// host never enforces without names.
func addModuleNames(accounts []statement.Account) error {
	dir := enforcingDir
	if !Enforcing() {
		dir += ".new"
		if err := os.RemoveAll(dir); err != nil {
			return err
		}
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for _, a := range accounts {
		if err := WriteFile(filepath.Join(dir, string(a)), "", 0o644); err != nil {
			return err
		}
	}
	if dir == enforcingDir {
		return nil
	}
	return os.Rename(dir, enforcingDir)
}

// openConsole removes the name if the policy lets root log in at the console. It does not wait for removeModuleNames,
// which runs only if nothing that enforce wrote is wrong, this name included.
func (p Plan) openConsole() error {
	if p.Console == policy.ConsoleRefuses {
		return nil
	}
	return atomicfile.RemoveNoSync(filepath.Join(enforcingDir, consoleRefused))
}

// removeModuleNames removes the accounts that the policy no longer has. It runs last, when sshd no longer asks about
// them.
func removeModuleNames(keep []statement.Account) error {
	entries, err := os.ReadDir(enforcingDir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if slices.Contains(keep, statement.Account(e.Name())) {
			continue
		}
		if err := atomicfile.RemoveNoSync(filepath.Join(enforcingDir, e.Name())); err != nil {
			return err
		}
	}
	return nil
}

func writeSSHD(ctx context.Context, p Plan) error {
	if _, err := os.Stat("/etc/ssh/sshd_config"); err != nil {
		return problem("this host has no sshd: "+err.Error(), "apt install openssh-server")
	}
	if err := WriteFile(caFile, p.CAFile(), 0o644); err != nil {
		return err
	}
	if err := WriteFile(sshdDropIn, p.SSHD(), 0o644); err != nil {
		return err
	}
	if _, err := run(ctx, "sshd", "-t"); err != nil {
		return problem(err.Error(), "sshd refuses its configuration; run: sshd -t")
	}
	return nil
}

// writeSudoers lets visudo check the new text before sudo reads it, and the whole configuration afterwards.
func writeSudoers(ctx context.Context, p Plan) error {
	scratch, err := os.MkdirTemp("", "pim-ssh-sudoers-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch)
	trial := filepath.Join(scratch, "trial")
	if err := os.WriteFile(trial, []byte(p.Sudoers()), 0o440); err != nil {
		return err
	}
	if err := readable(ctx, trial); err != nil {
		return fmt.Errorf("generated sudoers: %w", err)
	}
	if err := WriteFile(sudoersDropIn, p.Sudoers(), 0o440); err != nil {
		return err
	}
	if err := readable(ctx, sudoersFile); err != nil {
		return problem(err.Error(), "sudoers has an error outside pim-ssh; run: visudo -c")
	}
	return nil
}

// Observe installs only the PAM lines, which always succeed while the host does not enforce, and undoes everything
// else.
func Observe(ctx context.Context) error {
	if err := Undo(ctx); err != nil {
		return err
	}
	return enableProfiles(ctx, "pim-ssh")
}

// Undo removes everything that enforce wrote from /etc. The module stops refusing first, so that nobody is locked out
// meanwhile.
func Undo(ctx context.Context) error {
	return errors.Join(
		os.RemoveAll(enforcingDir),
		endGroupMemberships(), // from now on the module no longer moves sessions whose groups a grant gives
		disableProfiles(ctx),
		removeOurLines(),
		removeBreakglass(ctx),
		atomicfile.RemoveNoSync(sudoersDropIn),
		atomicfile.RemoveNoSync(sshdDropIn),
		atomicfile.RemoveNoSync(caFile),
		atomicfile.RemoveNoSync(penaltiesDropIn),
		removeNeedrestart(),
		unlockSchedulers(ctx),
		reloadSSH(ctx),
	)
}

// Release is Undo for a host that pim-ssh is removed from. It also checks that no PAM stack still names our module,
// because a stack with a missing module refuses everybody. It is idempotent. Open windows run to their end, because
// systemd ends them.
func Release(ctx context.Context) error {
	if err := Undo(ctx); err != nil {
		return err
	}
	return verifyReleased()
}
