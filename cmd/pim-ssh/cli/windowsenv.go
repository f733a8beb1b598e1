package cli

import "cmp"

// WindowsEnvironment returns a getenv function that maps Unix environment variables to their Windows equivalents.
func WindowsEnvironment(getenv func(string) string) func(string) string {
	return func(name string) string {
		switch name {
		case "HOME": // use the profile folder even if HOME is set, as OpenSSH for Windows does
			return getenv("USERPROFILE")
		case "XDG_CONFIG_HOME":
			return getenv("APPDATA")
		case "XDG_STATE_HOME":
			return getenv("LOCALAPPDATA")
		case "XDG_RUNTIME_DIR":
			return getenv("LOCALAPPDATA") + `\Temp`
		case "SSH_AUTH_SOCK":
			return cmp.Or(getenv(name), `\\.\pipe\openssh-ssh-agent`)
		case "TERM": // the legacy console, unlike Windows Terminal, prints colour codes as text
			if getenv("WT_SESSION") == "" {
				return "dumb"
			}
		}
		return getenv(name)
	}
}
