package enforce

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"

	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/lib/filecheck"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/accounts"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/finding"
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
	for _, refused := range slices.Concat(MissingMechanisms(ctx), exemptions, h.userServices(), h.VerifySELinux(),
		h.verifyCustodiansSudo(ctx)) {
		if !h.Accepts(refused) {
			errs = append(errs, &Error{refused})
		}
	}
	if err := h.checkAgent(ctx); err != nil && !h.BeforeAgent {
		errs = append(errs, err)
	}
	return errs
}

// write writes all our files in /etc. If the host is enforcing for the first time, it stops at the first error.
// Otherwise it runs all steps despite errors, so that a mistake in sshd_config, for example, does not keep the sudo
// rules from being repaired.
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

// steps returns the steps that configure the host. Their order keeps the host safe in between. In particular, the PAM
// module is told which accounts require a grant before sshd and sudo are made to call it.
//
// A dry run (Host.Trial) runs the same steps. So a step must write only below trialDirs, and must affect running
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

// checkAgent returns an error unless the agent is running and enabled at boot. That is required before a host starts
// enforcing, because without the agent nobody but root could use sudo.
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
	return !filecheck.IsMissing(configfiles.EnforcingDir)
}

// addModuleNames tells the PAM module which accounts require a grant, by creating an empty file for each name in
// EnforcingDir. Call it before sshd and sudo are configured to ask the module about those accounts.
//
// The host enforces as soon as that directory exists. So the first time, the directory is filled under a temporary name
// and then renamed, and is never seen empty.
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

// openConsole removes the ConsoleRefused marker file if the policy lets root log in at the console.
//
// This cannot be left to removeModuleNames, which removes other stale markers. That function runs only after our files
// have passed verification, and a stale ConsoleRefused would make them fail.
func (h Host) openConsole() error {
	if h.Console == policy.ConsoleRefuses {
		return nil
	}
	return atomicfile.RemoveNoSync(filepath.Join(configfiles.EnforcingDir, configfiles.ConsoleRefused))
}

// removeModuleNames removes all files from EnforcingDir except those named in keep, so the PAM module stops requiring a
// grant for the other accounts. It must run last, after sshd has been reconfigured for those accounts.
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

// Observe puts the host into observe mode. It removes all configuration for enforcement, and installs only the PAM
// lines that call our module. In this mode the module allows everything.
func Observe(ctx context.Context, platform configfiles.Platform) error {
	h := Host{Platform: platform}
	if err := h.undo(ctx); err != nil {
		return err
	}
	return h.addModuleLines(ctx, false)
}

// undo removes from /etc everything that enforce wrote. It removes EnforcingDir first, which makes the PAM module allow
// everything, so that nobody is locked out during the other steps.
func (h Host) undo(ctx context.Context) error {
	return errors.Join(
		os.RemoveAll(configfiles.EnforcingDir),
		// Remove accounts from their grants' Unix groups now. From here on, new logins are not moved into a grant's
		// unit and do not end with it, so they must not get those groups.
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
	h := Host{Platform: platform}
	if err := h.undo(ctx); err != nil {
		return err
	}
	return h.verifyReleased()
}
