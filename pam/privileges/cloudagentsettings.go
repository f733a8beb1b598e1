package privileges

import (
	"cmp"
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"pim-ssh/broker/lib/yamlfile"
	"pim-ssh/pam/system"
)

// This file reads the settings that keep a CloudAgent from giving root. A setting that is missing, or that we do not
// understand, leaves the agent on. Three agents are always on: a Salt minion's files can include others, and its user
// may have sudo; the keys that QEMU's agent obeys depend on its version and its unit; and we do not know how Azure Arc
// stores its settings.

// readSettings returns the content of a file, or nothing if it does not exist.
func (m Machine) readSettings(path string) ([]byte, error) {
	text, _, err := m.readLimited(m.path(path))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return text, err
}

// hasSetting reports whether the last line "key=value # comment" for key in a file has the value want, in any case.
func (m Machine) hasSetting(path, key, want string) (bool, error) {
	settings, err := m.readSettings(path)
	var last string
	for line := range strings.Lines(string(settings)) {
		name, value, ok := strings.Cut(line, "=")
		if ok && strings.TrimSpace(name) == key {
			last, _, _ = strings.Cut(value, "#")
		}
	}
	return strings.EqualFold(strings.TrimSpace(last), want), err
}

// azureExtensionsAreOff reports whether Run Command is off. Azure can still have the agent create an account with a sudo
// rule, but that account goes through PAM and sudo like any other.
func azureExtensionsAreOff(_ context.Context, m Machine) (bool, error) {
	return m.hasSetting("/etc/waagent.conf", "Extensions.Enabled", "n")
}

// landscapeOnlyMonitors reports whether the client runs without its manager, the daemon that acts as root. Turning off
// scripts is not enough, because the manager also installs packages from sources of Landscape's choice.
func landscapeOnlyMonitors(_ context.Context, m Machine) (bool, error) {
	return m.hasSetting("/etc/landscape/client.conf", "monitor_only", "true")
}

// tailscaleSSHIsOff goes by the current profile. No other profile accepts logins, and "tailscale set" changes no other.
func tailscaleSSHIsOff(ctx context.Context, m Machine) (bool, error) {
	// Ask the daemon first, because its state may be encrypted, or kept somewhere else.
	saved, err := system.Runner{Timeout: m.Limits.Stall}.Run(ctx, m.path("/usr/bin/tailscale"), "debug", "prefs")
	if err != nil {
		saved, err = m.savedTailscalePrefs()
	}
	var prefs struct{ RunSSH, RemoteConfig bool } // RemoteConfig lets the tailnet's admins turn SSH on at any time
	err = errors.Join(err, json.Unmarshal(saved, &prefs))
	return !prefs.RunSSH && !prefs.RemoteConfig, err
}

// savedTailscalePrefs returns the preferences with which tailscaled will start.
func (m Machine) savedTailscalePrefs() ([]byte, error) {
	settings, err := m.readSettings("/var/lib/tailscale/tailscaled.state")
	var state map[string][]byte
	if err := errors.Join(err, json.Unmarshal(settings, &state)); err != nil {
		return nil, err
	}

	// Releases that had no profiles used the key "_daemon".
	profile := cmp.Or(string(state["_current-profile"]), "_daemon")
	if state[profile] == nil && (len(state) == 0 || state["_machinekey"] != nil) {
		return []byte("{}"), nil // the state is not encrypted, and nobody has logged in
	}
	return state[profile], nil
}

func teleportSSHIsOff(_ context.Context, m Machine) (bool, error) {
	settings, err := m.readSettings("/etc/teleport.yaml")
	var config map[string]any
	err = errors.Join(err, yamlfile.Decode("teleport.yaml", settings, nil, &config))
	service, _ := config["ssh_service"].(map[string]any)
	enabled := strings.ToLower(fmt.Sprint(service["enabled"]))
	return slices.Contains([]string{"false", "no", "n", "off", "0"}, enabled), err
}
