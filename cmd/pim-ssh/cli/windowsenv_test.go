package cli_test

import (
	"testing"

	"pim-ssh/cmd/pim-ssh/cli"
)

func TestWindowsProfileFoldersMapToHomeAndXDGVariables(t *testing.T) {
	set := map[string]string{"USERPROFILE": `C:\Users\Al`, "APPDATA": `C:\Users\Al\AppData\Roaming`,
		"LOCALAPPDATA": `C:\Users\Al\AppData\Local`, "HOME": "/c/Users/Al", "XDG_RUNTIME_DIR": `C:\Public`,
		"NO_COLOR": "1"}
	getenv := cli.WindowsEnvironment(func(name string) string { return set[name] })
	for name, want := range map[string]string{
		"HOME":            `C:\Users\Al`,
		"XDG_CONFIG_HOME": `C:\Users\Al\AppData\Roaming`,
		"XDG_STATE_HOME":  `C:\Users\Al\AppData\Local`,
		"XDG_RUNTIME_DIR": `C:\Users\Al\AppData\Local\Temp`,
		"SSH_AUTH_SOCK":   `\\.\pipe\openssh-ssh-agent`,
		"TERM":            "dumb",
		"NO_COLOR":        "1",
	} {
		if got := getenv(name); got != want {
			t.Errorf("%s is %q, want %q", name, got, want)
		}
	}
	set["SSH_AUTH_SOCK"] = `\\.\pipe\pageant`
	set["WT_SESSION"] = "1"
	if socket, term := getenv("SSH_AUTH_SOCK"), getenv("TERM"); socket != `\\.\pipe\pageant` || term != "" {
		t.Errorf("with another agent in Windows Terminal: %q, %q", socket, term)
	}
}
