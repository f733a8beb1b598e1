package enforce

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"pim-ssh/pam/enforce/configfiles"
)

// enableProfiles runs pam-auth-update to enable our profiles, which adds our lines to the system-wide PAM files.
func (h Host) enableProfiles(ctx context.Context, names ...string) error {
	pam := h.Platform.PAM
	packages := h.Platform.Packages
	if err := checkMergedUsr(); err != nil {
		return err
	}
	for _, name := range names {
		if _, err := os.Stat(filepath.Join(pam.ProfileDir, name)); err != nil {
			return withHint("the PAM profile "+name+" is missing: "+err.Error(), packages.Reinstall(packages.Host))
		}
	}
	if _, err := h.run(ctx, pam.Tool, slices.Concat(pam.Enable, names)...); err != nil {
		return withHint(err.Error(), pam.Tool+" --help")
	}
	return nil
}

func (h Host) disableProfiles(ctx context.Context) error {
	pam := h.Platform.PAM
	_, err := h.run(ctx, pam.Tool, slices.Concat(pam.Disable, []string{pam.ObserveProfile, pam.EnforceProfile})...)
	return err
}

// callsOurModule matches a PAM file that names our module outside of a comment.
var callsOurModule = regexp.MustCompile(`(?m)^[^#\n]*pam_pim\.so`)

// verifyReleased checks that no PAM service calls our module. Lines that somebody else wrote are reported, not removed.
func (h Host) verifyReleased() error {
	files, _ := filepath.Glob(configfiles.PAMDir + "/*") // the pattern is valid
	var calling []string
	for _, path := range files {
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		if callsOurModule.Match(text) {
			calling = append(calling, path)
		}
	}

	if len(calling) == 0 {
		return nil
	}
	all := strings.Join(calling, " ")
	return withHint(all+" still call pam_pim.so, in lines that pim-hostd did not write", "sed -i /pam_pim.so/d "+all)
}
