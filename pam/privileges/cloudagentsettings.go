package privileges

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/go-json-experiment/json"

	"pim-ssh/broker/yamlfile"
	"pim-ssh/pam/system"
)

// This file reads the settings with which each CloudAgent can be kept from giving root. A setting that is missing, or
// that we do not understand, leaves the agent on.

// readSettings joins the files that match the patterns, in order. No file needs to exist.
func (m Machine) readSettings(patterns ...string) (string, error) {
	var all []string
	for _, pattern := range patterns {
		paths, _ := filepath.Glob(m.path(pattern)) // the patterns are valid
		for _, path := range paths {
			text, _, err := m.readLimited(path)
			if err != nil {
				return "", err
			}
			all = append(all, string(text))
		}
	}
	return strings.Join(all, "\n"), nil
}

// valuesOf returns the values, in lower case, of all lines "KEY=VALUE" or "KEY: VALUE". key is a regular expression.
func valuesOf(settings, key string) (values []string) {
	line := regexp.MustCompile(`(?m)^(?:` + key + `)[ \t]*[=:][ \t"']*([^\s"'#]*)`)
	for _, match := range line.FindAllStringSubmatch(settings, -1) {
		values = append(values, strings.ToLower(match[1]))
	}
	return values
}

// lastValueOf returns the last of valuesOf, or "".
func lastValueOf(settings, key string) (last string) {
	for _, value := range valuesOf(settings, key) {
		last = value
	}
	return last
}

func azureExtensionsAreOff(_ context.Context, m Machine) (bool, error) {
	settings, err := m.readSettings("/etc/waagent.conf")
	return lastValueOf(settings, ` *Extensions\.Enabled`) == "n", err
}

// arcIsLockedDown requires that machine configuration is off as well as extensions, because both run scripts as root.
func arcIsLockedDown(_ context.Context, m Machine) (bool, error) {
	settings, err := m.readSettings("/var/opt/azcmagent/localconfig.json")
	var config map[string]any
	err = errors.Join(err, json.Unmarshal([]byte(cmp.Or(settings, "{}")), &config))
	return config["config.mode"] == "monitor" ||
		(isNo(config["extensions.enabled"]) && isNo(config["guestconfiguration.enabled"])), err
}

func isNo(value any) bool {
	return slices.Contains([]string{"false", "no", "n", "off", "0"}, strings.ToLower(fmt.Sprint(value)))
}

// tailscaleSSHIsOff goes by the current profile. No other profile accepts logins, and "tailscale set" changes no other.
func tailscaleSSHIsOff(ctx context.Context, m Machine) (bool, error) {
	// Ask the daemon first, because its state may be encrypted, or kept somewhere else.
	saved, err := system.Runner{Timeout: m.Limits.Stall}.Run(ctx, m.path("/usr/bin/tailscale"), "debug", "prefs")
	if err != nil {
		saved, err = m.savedTailscalePrefs()
	}
	var prefs struct{ RunSSH bool }
	err = errors.Join(err, json.Unmarshal(saved, &prefs))
	return !prefs.RunSSH, err
}

// savedTailscalePrefs returns the preferences with which tailscaled will start.
func (m Machine) savedTailscalePrefs() ([]byte, error) {
	settings, err := m.readSettings("/var/lib/tailscale/tailscaled.state")
	var state map[string][]byte
	if err := errors.Join(err, json.Unmarshal([]byte(settings), &state)); err != nil {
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
	err = errors.Join(err, yamlfile.Decode("teleport.yaml", []byte(settings), nil, &config))
	service, _ := config["ssh_service"].(map[string]any)
	return isNo(service["enabled"]), err
}

// saltGivesNoRoot reports whether the minion has no master, or runs as another user. That user's sudo rules, if any, are
// listed separately.
func saltGivesNoRoot(_ context.Context, m Machine) (bool, error) {
	settings, err := m.readSettings("/etc/salt/minion", "/etc/salt/minion.d/*.conf")
	return lastValueOf(settings, "master_type") == "disable" || cmp.Or(lastValueOf(settings, "user"), "root") != "root", err
}

// landscapeManagesNothing reports whether the client only monitors, or has no account to register with. Turning off
// scripts is not enough, because Landscape also installs packages from sources of its choice.
func landscapeManagesNothing(_ context.Context, m Machine) (bool, error) {
	settings, err := m.readSettings("/etc/landscape/client.conf")
	return lastValueOf(settings, "monitor_only") == "true" || lastValueOf(settings, "account_name") == "", err
}

// qemuBlocksRoot reports whether every command that gives root is blocked. RHEL blocks only the first two by default.
func qemuBlocksRoot(_ context.Context, m Machine) (bool, error) {
	settings, err := m.readSettings("/etc/qemu/qemu-ga.conf", "/etc/sysconfig/qemu-ga")
	list := func(key string) []string { return strings.Split(strings.Join(valuesOf(settings, key), ","), ",") }
	allowed := list(`(?:FILTER_RPC_ARGS="--)?allow-rpcs`)
	blocked := list(`(?:FILTER_RPC_ARGS="--)?block-rpcs|blacklist|BLACKLIST_RPC|BLOCK_RPCS`)
	for _, command := range []string{"guest-exec", "guest-file-open", "guest-set-user-password", "guest-ssh-add-authorized-keys"} {
		if (allowed[0] == "" || slices.Contains(allowed, command)) && !slices.Contains(blocked, command) {
			return false, err
		}
	}
	return true, err
}
