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

// addModuleLines makes the shared stacks call our module, and with inside also keeps pam_systemd from moving sessions.
// The system's tool does that where it can. But it skips files that were edited, and puts our lines behind those of an
// administrator. Then all our lines are placed here: the tool takes a profile of which it finds no line as turned off,
// and does not add it a second time.
func (h Host) addModuleLines(ctx context.Context, inside bool) error {
	if h.Platform.PAM.Tool == configfiles.Authselect {
		return h.addWithAuthselect(ctx, inside)
	}
	profiles := []string{h.Platform.PAM.ObserveProfile}
	if inside {
		profiles = append(profiles, h.Platform.PAM.EnforceProfile)
	}
	// Without pam_systemd the tool adds the inside line all the same, for the day on which that is installed.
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

// removeModuleLines also removes the lines that the tool leaves, in files that were edited before or since.
func (h Host) removeModuleLines(ctx context.Context) error {
	if h.Platform.PAM.Tool == configfiles.Authselect {
		return h.removeWithAuthselect(ctx)
	}
	return errors.Join(h.disableProfiles(ctx), editStacks(h.sharedStacks(), configfiles.WithoutModuleLines))
}

// editStacks rewrites those of the PAM files that exist. A link stays, and its target changes.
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
