package cli

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker/lib/text"
)

const (
	// ProfileVariable is the environment variable that selects the profile for plain ssh, and when --profile is not
	// given.
	ProfileVariable = "PIM_SSH_PROFILE"
	// DefaultProfile is the profile of a user who names none.
	DefaultProfile = "default"
)

// profileName matches valid profile names. They need no quotes in a shell or in ssh_config, and are short enough for a
// socket's path. They are lower case, because folder names on macOS and Windows are case-insensitive.
var profileName = text.LazyRegexp(`^[a-z0-9][a-z0-9_-]{0,15}$`)

// ProfileFlag adds --profile, which every command takes.
func ProfileFlag(root *cobra.Command, env *Env) {
	root.PersistentFlags().StringVar(&env.Profile, "profile", env.Getenv(ProfileVariable),
		"use the deployment that you joined as profile `NAME`")
	_ = root.RegisterFlagCompletionFunc("profile",
		func(*cobra.Command, []string, string) ([]cobra.Completion, cobra.ShellCompDirective) {
			return env.Profiles(), cobra.ShellCompDirectiveNoFileComp
		})
}

// ProfileName returns the name of the profile in use.
func (e *Env) ProfileName() string { return cmp.Or(e.Profile, DefaultProfile) }

// CheckProfile returns an error if the profile name is not valid.
func (e *Env) CheckProfile() error {
	if e.Profile != "" && !profileName().MatchString(e.Profile) {
		return Usage(e.profileHint(), "%q is not a profile name: use up to 16 lower-case letters, digits, - and _", e.Profile)
	}
	return nil
}

// SuggestProfiles warns if the selected profile does not exist, and lists those that do. It prints nothing if there are
// no profiles at all.
func (e *Env) SuggestProfiles() {
	if names := e.Profiles(); len(names) > 0 && !slices.Contains(names, e.ProfileName()) {
		e.Term.Warn("  there is no profile %s; %s", e.ProfileName(), e.profileHint())
	}
}

func (e *Env) profileHint() string {
	return "choose one with --profile NAME; this computer has: " + cmp.Or(strings.Join(e.Profiles(), ", "), "none")
}

// profileDir returns the current profile's version of a directory, such as ~/.config/pim-ssh-work for
// ~/.config/pim-ssh. Profiles' directories are not nested, so that each can be moved or deleted on its own.
func (e *Env) profileDir(dir string) string {
	if e.ProfileName() == DefaultProfile {
		return dir
	}
	return filepath.Clean(dir) + "-" + e.Profile
}

// Profiles returns the profiles that have a state directory.
func (e *Env) Profiles() (names []string) {
	state, err := (&Env{Getenv: e.Getenv, UID: e.UID}).StateDir()
	if err != nil {
		return nil
	}
	entries, _ := os.ReadDir(filepath.Dir(state)) // the directory may not exist before the first join
	for _, entry := range entries {
		name, isNamed := strings.CutPrefix(entry.Name(), programDir+"-")
		if entry.Name() == programDir {
			names = append(names, DefaultProfile)
		} else if isNamed && profileName().MatchString(name) {
			names = append(names, name)
		}
	}
	return names
}

// commandStart finds the places in a message where InProfile adds --profile. It matches "pim-ssh" followed by a
// subcommand, including the old subcommand names that brokers send. `pim-ssh sudo` is left out, because it runs on a
// host.
//
// It also matches whole quoted strings, such as reasons, so that InProfile can leave text from users unchanged.
var commandStart = text.LazyRegexp(`"(\\.|[^"\\])*"|--why '[^']*'|` +
	`\bpim-ssh (access|account|alerts|approve|audit|block|breakglass|cancel|cluster|` +
	`confirm|deny|doctor|explain|extend|host|inbox|init|login|policy|request|revoke|roles|run|show|status|unblock|user|web|` +
	`cert|join|key|notify|renew|return|review|setup|subject|totp|whoami|withdraw)\b`)

// InProfile adds --profile to the pim-ssh commands in a message. It does so even if PIM_SSH_PROFILE chose the profile,
// because the variable may have been set for one command only.
func (e *Env) InProfile(message string) string {
	if e.Profile == "" || e.CheckProfile() != nil {
		return message
	}
	return commandStart().ReplaceAllStringFunc(message, func(found string) string {
		if command, isCommand := strings.CutPrefix(found, "pim-ssh"); isCommand {
			return "pim-ssh --profile " + e.Profile + command
		}
		return found
	})
}
