package enforce

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/system/units"
)

// writeBreakglass sets up the account, directories, key file and systemd unit for break-glass logins. If the policy has
// no custodians, it calls removeBreakglass instead. Other steps write the settings for sshd and sudo.
func (h Host) writeBreakglass(ctx context.Context) error {
	if h.Breakglass == nil {
		return h.removeBreakglass(ctx)
	}
	err := h.makeAccount(ctx)
	for _, dir := range []string{configfiles.BreakglassDir, configfiles.RecordingsDir} {
		err = errors.Join(err, os.MkdirAll(dir, 0o700))
	}
	// World-readable, because sshd reads the file as the breakglass account.
	err = errors.Join(err, WriteFile(configfiles.CustodianKeysFile, h.CustodianKeys(), 0o644))

	if have, _ := os.ReadFile(configfiles.BreakglassUnitFile); string(have) == h.BreakglassUnit() {
		return err
	}
	return errors.Join(err, WriteFile(configfiles.BreakglassUnitFile, h.BreakglassUnit(), 0o644), h.reloadUnits(ctx))
}

// removeBreakglass removes the break-glass configuration. It keeps the session logs and recordings.
func (h Host) removeBreakglass(ctx context.Context) error {
	errs := []error{atomicfile.RemoveNoSync(configfiles.CustodianKeysFile), h.removeAccount(ctx)}
	text, err := os.ReadFile(configfiles.BreakglassUnitFile)
	if err != nil {
		return errors.Join(errs...)
	}

	v2, _ := filepath.Glob("/sys/fs/cgroup/system.slice/pim-breakglass@*")
	hybrid, _ := filepath.Glob("/sys/fs/cgroup/*/system.slice/pim-breakglass@*")
	if len(v2)+len(hybrid) > 0 { // keep the unit in /run, so that open sessions still expire
		errs = append(errs, WriteFile("/run/systemd/system/"+filepath.Base(configfiles.BreakglassUnitFile), string(text), 0o644))
	}
	return errors.Join(append(errs, atomicfile.RemoveNoSync(configfiles.BreakglassUnitFile), h.reloadUnits(ctx))...)
}

func (h Host) reloadUnits(ctx context.Context) error {
	if !units.SystemdRuns() {
		return nil
	}
	_, err := h.run(ctx, "systemctl", "daemon-reload")
	return err
}
