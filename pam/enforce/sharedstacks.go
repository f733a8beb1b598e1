package enforce

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"pim-ssh/pam/enforce/configfiles"
)

// sharedStacks returns the files that services include for their account and session phases.
func (h Host) sharedStacks() []string {
	pam := h.Platform.PAM
	var files []string
	for _, name := range []string{pam.AccountStack, pam.SessionStack, pam.NoninteractiveStack} {
		if file := filepath.Join(configfiles.PAMDir, name); !slices.Contains(files, file) {
			files = append(files, file)
		}
	}
	return files
}

// addModuleLines makes the shared PAM stacks call our module. If the inside argument is true, it also adds InsideLine,
// which keeps pam_systemd from moving a session out of its grant's unit.
//
// On Debian it first tries pam-auth-update. But that tool skips files that were edited by hand, and puts our lines
// after any that an administrator added. In those cases we edit the files directly, and place all our lines ourselves.
//
// A later run of pam-auth-update does not add our lines a second time. The tool finds none of them in the place where
// it would put them, and concludes that our profile is disabled.
func (h Host) addModuleLines(ctx context.Context, inside bool) error {
	if h.Platform.PAM.Tool == configfiles.Authselect {
		return h.addWithAuthselect(ctx, inside)
	}

	profiles := []string{h.Platform.PAM.ObserveProfile}
	if inside {
		profiles = append(profiles, h.Platform.PAM.EnforceProfile)
	}

	// Return early only if InsideLine is also present or absent as requested. The "calls" result does not require that
	// line on a host without pam_systemd. But we want it there too, in case pam_systemd is installed later.
	if calls, hasInside := h.callsModule(inside); calls && hasInside == inside {
		return nil
	}

	if err := h.enableProfiles(ctx, profiles...); err != nil {
		return err
	}
	if calls, _ := h.callsModule(inside); calls {
		return nil
	}
	return editStacks(h.sharedStacks(), func(text string) string { return configfiles.WithModuleLines(text, inside) })
}

func (h Host) callsModule(inside bool) (calls, hasInside bool) {
	for _, file := range h.sharedStacks() {
		text, err := os.ReadFile(file)
		if err != nil || !h.Platform.PAM.CallsModule(string(text), inside) {
			return false, false
		}
		hasInside = hasInside || configfiles.WithoutLines(string(text), configfiles.InsideLine) != string(text)
	}
	return true, hasInside
}

// removeModuleLines removes our lines from the system-wide PAM files. After running pam-auth-update it also edits the
// files directly, because that tool skips files that were edited by hand.
func (h Host) removeModuleLines(ctx context.Context) error {
	if h.Platform.PAM.Tool == configfiles.Authselect {
		return h.removeWithAuthselect(ctx)
	}
	return errors.Join(h.disableProfiles(ctx), editStacks(h.sharedStacks(), configfiles.WithoutModuleLines))
}

// editStacks applies edit to each of the PAM files that exists. For a symlink, it rewrites the target.
func editStacks(files []string, edit func(text string) string) error {
	for _, file := range files {
		file, err := filepath.EvalSymlinks(file)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if info, err := os.Stat(file); err == nil && !info.Mode().IsRegular() {
			continue
		}
		if err != nil {
			return err
		}

		text, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		if err := writeKeepingOwner(file, edit(string(text))); err != nil {
			return err
		}
	}
	return nil
}
