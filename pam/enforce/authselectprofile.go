package enforce

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/lib/filecheck"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/pam/enforce/configfiles"
)

const (
	authselectDir = "/etc/authselect"
	// ourProfile is a copy of the profile that the administrator selected (the base profile), with our lines added.
	ourProfile    = "custom/pim-ssh"
	ourProfileDir = authselectDir + "/" + ourProfile
	// originFile is a file in our profile. It holds the base profile's name, and the digest of its templates when they
	// were copied.
	originFile = "based-on"
)

// profile is an authselect profile without our changes.
type profile struct {
	templates map[string]string // keyed by file name
	changedAt time.Time         // the newest modification time of any template
}

// readProfile looks for a profile where authselect does.
func readProfile(name string) (profile, error) {
	dir := filepath.Join(authselectDir, name)
	if !strings.HasPrefix(name, "custom/") {
		dir = "/usr/share/authselect/vendor/" + name
		if !filecheck.Exists(dir) {
			dir = "/usr/share/authselect/default/" + name
		}
	}

	files, err := os.ReadDir(dir)
	if err != nil {
		return profile{}, err
	}

	p := profile{templates: map[string]string{}}
	for _, file := range files {
		path := filepath.Join(dir, file.Name())
		info, err := os.Stat(path)
		if err != nil || !info.Mode().IsRegular() || file.Name() == originFile || file.Name()[0] == '.' {
			continue
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return profile{}, err
		}
		p.templates[file.Name()] = withoutOurChanges(string(text))
		if info.ModTime().After(p.changedAt) {
			p.changedAt = info.ModTime()
		}
	}
	return p, nil
}

func (p profile) digest() string {
	sum := sha256.New()
	for _, name := range lists.SortedKeys(p.templates) {
		fmt.Fprintf(sum, "%q %q\n", name, p.templates[name])
	}
	return fmt.Sprintf("%x", sum.Sum(nil))
}

// origin records which authselect profile ours was copied from, and a hash of that profile's templates at the time. It
// is stored in originFile.
type origin struct{ base, digest string }

// readOrigin returns which authselect profile ours was copied from, and the current contents of that base profile.
//
// It returns false if our copy is now the only place with the administrator's settings. That is so if the base profile
// is gone, or if somebody has edited our copy. Hardening scripts do that, because they edit whichever custom profile is
// selected.
func readOrigin() (origin, profile, bool) {
	text, _ := os.ReadFile(filepath.Join(ourProfileDir, originFile)) // if the file is missing, no digest matches
	var o origin
	o.base, o.digest, _ = strings.Cut(strings.TrimSpace(string(text)), "\n")
	ours, err := readProfile(ourProfile)
	if err != nil || ours.digest() != o.digest {
		return o, profile{}, false
	}
	base, err := readProfile(o.base)
	return o, base, err == nil
}

// writeOurProfile replaces our profile with a copy of p that has our changes.
func (h Host) writeOurProfile(p profile, inside bool) error {
	var errs []error
	for name, text := range p.templates {
		errs = append(errs, WriteFile(filepath.Join(ourProfileDir, name), h.withOurChanges(name, text, inside), 0o644))
	}
	files, err := os.ReadDir(ourProfileDir)
	for _, file := range files {
		if _, wanted := p.templates[file.Name()]; !wanted && file.Type().IsRegular() && file.Name() != originFile {
			errs = append(errs, atomicfile.RemoveNoSync(filepath.Join(ourProfileDir, file.Name())))
		}
	}
	return errors.Join(append(errs, err)...)
}

// removeOurProfile deletes our profile, unless another profile has symlinks to its templates. With dangling links,
// authselect would write empty stacks.
func removeOurProfile() error {
	for _, file := range customTemplates() {
		target, err := filepath.EvalSymlinks(file)
		if err == nil && filepath.Dir(file) != ourProfileDir && filepath.Dir(target) == ourProfileDir {
			return nil
		}
	}
	return os.RemoveAll(ourProfileDir)
}

func customTemplates() []string {
	files, _ := filepath.Glob(authselectDir + "/custom/*/*") // the pattern is valid
	return files
}

// sssLast matches the line "sudoers: files sss", which authselect's with-sudo feature writes to nsswitch.conf. sudo
// obeys the last matching rule, so in that order rules from SSSD would override our rule that denies everything. While
// the host enforces, we swap the two sources, so that our rule overrides SSSD's.
var sssLast = regexp.MustCompile(`(?m)^(sudoers:[ \t]+)files sss([ \t]*(\{.*)?)$`)

const sssFirst = "sss files # pim-ssh swapped: files sss"

// withOurChanges applies our changes to a template, or to the file generated from it. The "inside" argument is true if
// the host enforces.
func (h Host) withOurChanges(name, text string, inside bool) string {
	switch {
	case slices.Contains(h.Platform.PAM.Generated, name):
		return configfiles.WithModuleLines(text, inside)
	case name == filepath.Base(nsswitchFile) && inside:
		return sssLast.ReplaceAllString(text, "${1}"+sssFirst+"${2}")
	}
	return text
}

func withoutOurChanges(text string) string {
	return strings.ReplaceAll(configfiles.WithoutModuleLines(text), sssFirst, "files sss")
}
