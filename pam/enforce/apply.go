package enforce

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"pim-ssh/broker/atomicfile"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/accounts"
	"pim-ssh/pam/doctor/finding"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/system/sshd"
)

// Apply makes the host enforce the plan. It is idempotent, and the agent calls it again when the policy changes. Each
// file is validated by the tool that reads it, and the check function examines the whole host at the end.
//
// If the first enforcement fails or leaves a finding, Apply undoes everything, so that no host is left half enforced.
// On a host that already enforces, Apply returns the remaining findings, and fails only if our own files are wrong.
func (h Host) Apply(ctx context.Context, check Check) ([]finding.Finding, error) {
	h, err := h.WithAccounts()
	if err != nil {
		return nil, err
	}

	if Enforcing() {
		h.Plan, _ = h.WithoutRefusedExemptions() // doctor reports the refused exemptions
		err := h.write(ctx, false)
		left := h.unaccepted(ctx, check)
		if i := slices.IndexFunc(left, finding.Finding.IsRepairable); i >= 0 {
			err = errors.Join(err, &Error{left[i]})
		}
		if err == nil {
			err = removeModuleNames(h.ModuleNames())
		}
		return left, err
	}

	if refused := h.refusalsBeforeWriting(ctx); len(refused) > 0 {
		return nil, refused[0]
	}

	if err := h.write(ctx, true); err != nil {
		return nil, errors.Join(err, h.undo(context.WithoutCancel(ctx)))
	}
	if left := h.unaccepted(ctx, check); len(left) > 0 {
		return nil, errors.Join(&Error{left[0]}, h.undo(context.WithoutCancel(ctx)))
	}
	return nil, nil
}

func (h Host) unaccepted(ctx context.Context, check Check) []finding.Finding {
	return slices.DeleteFunc(check(ctx, h), h.Accepts)
}

// refusalsBeforeWriting returns the reasons not to start enforcing that can be found without changing anything.
func (h Host) refusalsBeforeWriting(ctx context.Context) []error {
	var errs []error
	_, exemptions := h.WithoutRefusedExemptions()
	for _, refused := range slices.Concat(MissingMechanisms(ctx), exemptions, h.userServices(), h.VerifySELinux()) {
		if !h.Accepts(refused) {
			errs = append(errs, &Error{refused})
		}
	}
	if err := h.checkAgent(ctx); err != nil && !h.BeforeAgent {
		errs = append(errs, err)
	}
	return errs
}

// write writes all files in /etc. The first time it stops at the first error. Later it does as much as it can: an error
// in somebody's sshd_config must not keep the sudo rules from being repaired.
func (h Host) write(ctx context.Context, first bool) error {
	h = h.WithServers(sshd.Find(ctx, h.Platform).Servers)
	var errs []error
	for _, step := range h.steps(ctx, first) {
		err := step()
		if errs = append(errs, err); err != nil && first {
			break
		}
	}
	return errors.Join(errs...)
}

// steps returns the changes in an order that is safe at every point: the module learns the grant-only accounts before
// sshd and sudo call it. Trial runs the same steps, so a step must write only below trialDirs, and must affect running
// services only through systemctl.
func (h Host) steps(ctx context.Context, first bool) []func() error {
	reload := h.prepareReload(ctx, first || !h.Unattended)
	var sshdErr error
	return []func() error{
		func() error { return addModuleNames(h.ModuleNames()) },
		h.openConsole,
		func() error { return h.writeBreakglass(ctx) },
		func() error { return h.lockSchedulers(ctx) },
		writeNeedrestart,
		writeAptHook,
		h.writePenalties,
		h.exemptKeys().write,
		h.ownKeys().add,
		func() error { sshdErr = h.writeSSHD(ctx); return sshdErr },
		func() error { return h.writeSudoers(ctx, first) },
		func() error { return h.addModuleLines(ctx, true) },
		h.addInsideLines,
		addNoPasswordLines,
		addRunuserLine,
		h.setUserReadenv,
		func() error { return h.setCustodianLines(h.Breakglass != nil) },
		func() error {
			if sshdErr != nil {
				return reload() // keep the key files, because sshd may still use our old drop-in
			}
			return h.ownKeys().pruneAfter(reload())
		},
		func() error { return h.endManagers(ctx) },
		func() error { return accounts.Machine.Unexpire(ctx, h.run) },
	}
}

// checkAgent refuses a first enforcement unless the agent runs and starts at boot: without it nobody but root could use
// sudo.
func (h Host) checkAgent(ctx context.Context) error {
	for _, ask := range [][]string{{"is-active", "pim-hostd.socket"}, {"is-active", "pim-hostd.service"},
		{"is-enabled", "pim-hostd.socket"}, {"is-enabled", "pim-hostd.service"}} {
		if _, err := h.run(ctx, "systemctl", ask...); err != nil {
			return withHint("the agent must be running and enabled first, or only root could use sudo: "+err.Error(),
				"systemctl enable --now pim-hostd.socket pim-hostd.service")
		}
	}
	return nil
}

// Enforcing reports whether this host enforces grants, which is the case while EnforcingDir exists. Like the PAM
// module, it fails closed: if it cannot tell whether the directory exists, it returns true.
func Enforcing() bool {
	_, err := os.Lstat(configfiles.EnforcingDir)
	return !errors.Is(err, fs.ErrNotExist)
}

// addModuleNames creates a file in EnforcingDir for each name, before anything asks the PAM module about them. The
// first time, the directory is filled and then renamed into place, so that a host never enforces with an empty list.
func addModuleNames(names []statement.Account) error {
	dir := configfiles.EnforcingDir
	if !Enforcing() {
		dir += ".new"
		if err := os.RemoveAll(dir); err != nil {
			return err
		}
	}

	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for _, a := range names {
		if err := WriteFile(filepath.Join(dir, string(a)), "", 0o644); err != nil {
			return err
		}
	}

	if dir == configfiles.EnforcingDir {
		return nil
	}
	return os.Rename(dir, configfiles.EnforcingDir)
}

// openConsole removes the ConsoleRefused marker if the policy lets root log in at the console. removeModuleNames would
// remove it too, but runs only after all of enforce's files have passed their check, which the stale marker would fail.
func (h Host) openConsole() error {
	if h.Console == policy.ConsoleRefuses {
		return nil
	}
	return atomicfile.RemoveNoSync(filepath.Join(configfiles.EnforcingDir, configfiles.ConsoleRefused))
}

// removeModuleNames removes the accounts that the policy no longer has. It runs last, when sshd no longer asks about
// them.
func removeModuleNames(keep []statement.Account) error {
	entries, err := os.ReadDir(configfiles.EnforcingDir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if slices.Contains(keep, statement.Account(e.Name())) {
			continue
		}
		if err := atomicfile.RemoveNoSync(filepath.Join(configfiles.EnforcingDir, e.Name())); err != nil {
			return err
		}
	}
	return nil
}

func (h Host) writeSSHD(ctx context.Context) error {
	if _, err := os.Stat(configfiles.SSHDConfig); err != nil {
		return withHint("sshd is not installed on this host: "+err.Error(), h.Platform.Packages.Install(h.Platform.Packages.SSHD))
	}
	if err := WriteFile(configfiles.CAFile, h.CAKeys(), 0o644); err != nil {
		return err
	}
	if err := WriteFile(configfiles.SSHDDropIn, h.SSHD(), dropInMode()); err != nil {
		return err
	}
	return h.checkSSHD(ctx)
}

func (h Host) checkSSHD(ctx context.Context) error {
	if err := (sshd.Server{SSH: h.Platform.SSH}).Check(ctx); err != nil {
		return withHint(err.Error(), "sshd rejects its configuration; run: sshd -t")
	}
	return nil
}

// Observe installs only the PAM lines, which always succeed while the host does not enforce, and undoes everything
// else.
func Observe(ctx context.Context, platform configfiles.Platform) error {
	h := Host{Plan: configfiles.Plan{Platform: platform}}
	if err := h.undo(ctx); err != nil {
		return err
	}
	return h.addModuleLines(ctx, false)
}

// undo removes everything that enforce wrote from /etc. The module stops refusing first, so that nobody is locked out
// meanwhile.
func (h Host) undo(ctx context.Context) error {
	return errors.Join(
		os.RemoveAll(configfiles.EnforcingDir),
		// End the groups now. New logins are no longer moved into a grant's unit, so they must not get a grant's
		// groups.
		endGroupMemberships(),
		accounts.Machine.Expire(ctx, h.run),
		h.removeModuleLines(ctx),
		h.removeOurLines(),
		h.removeBreakglass(ctx),
		atomicfile.RemoveNoSync(configfiles.SudoersDropIn),
		atomicfile.RemoveNoSync(configfiles.SSHDDropIn),
		atomicfile.RemoveNoSync(configfiles.CAFile),
		os.RemoveAll(configfiles.ExemptKeysDir),
		atomicfile.RemoveNoSync(configfiles.PenaltiesDropIn),
		removeNeedrestart(),
		atomicfile.RemoveNoSync(configfiles.AptHookFile),
		h.unlockSchedulers(ctx),
		keyDir{path: configfiles.OwnKeysDir}.pruneAfter(h.reloadSSH(ctx)),
	)
}

// Release undoes everything, for a host that pim-ssh is removed from. It also checks that no PAM stack still names our
// module, because a stack with a missing module refuses everybody. It is idempotent. Active grants continue until
// systemd's timers end them.
func Release(ctx context.Context, platform configfiles.Platform) error {
	h := Host{Plan: configfiles.Plan{Platform: platform}}
	if err := h.undo(ctx); err != nil {
		return err
	}
	return h.verifyReleased()
}
