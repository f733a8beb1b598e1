package doctor

import (
	"context"
	"errors"

	"pim-ssh/pam/finding"
)

// CheckModule has libpam load our module, without involving /etc/pam.d. With the argument "inside", the module returns
// PAM_IGNORE at once, so the stack fails only if the module cannot be loaded.
func CheckModule(_ context.Context, p HostState) []Finding {
	err := p.TryStack("account required pam_pim.so inside\naccount required pam_permit.so\n", "root", "")
	if err == nil {
		return nil
	}
	if !errors.Is(err, ErrPAMRefuses) {
		return []Finding{finding.New(finding.PAMModuleUnloadable, "pam_pim.so",
			"cannot test whether PAM can load pam_pim.so: "+err.Error(), "fix that; then: pim-hostd check")}
	}
	f := finding.New(finding.PAMModuleUnloadable, "pam_pim.so",
		"PAM cannot load pam_pim.so, and refuses every login once it calls that module",
		"look for noexec in: findmnt -T "+p.Platform.PAM.ModuleDir+"/pam_pim.so; otherwise: "+
			p.Platform.Packages.Reinstall(p.Platform.Packages.Host))
	f.Fails = finding.EveryPart
	return []Finding{f}
}
