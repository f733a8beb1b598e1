package browser

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestBrowserCommandIsChosenByOSAndEnvironment(t *testing.T) {
	for _, test := range []struct{ system, installed, variables, want string }{
		{"linux", "", "DISPLAY=:0", "xdg-open|URL"},
		{"linux", "", "WAYLAND_DISPLAY=wayland-0", "xdg-open|URL"},
		{"linux", "", "", ""},
		{"darwin", "", "", "open|URL"},
		{"darwin", "", "SSH_CONNECTION=1", ""},
		{"windows", "", "", "rundll32|url.dll,FileProtocolHandler|URL"},
		{"darwin", "fox", "BROWSER=fox", "fox|URL"},
		{"linux", "fox", "BROWSER=not-installed:fox --new %s -x:other", "fox|--new|URL|-x"},
		{"linux", "o'neil fox", "BROWSER=o'neil fox", "o'neil fox|URL"},
		{"linux", "o'neil", `BROWSER="o'neil" -x`, "o'neil|-x|URL"},
		{"linux", "red fox", `BROWSER="red fox" --profile='My Work' "%s" ''`, "red fox|--profile=My Work|URL|"},
		{"linux", "red fox", `BROWSER=red\ fox "C:\Users\zoe" "a\"b" 'c\'`, `red fox|C:\Users\zoe|a"b|c\|URL`},
		{"windows", `C:\red fox`, `BROWSER=none;"C:\red fox" \\dir`, `C:\red fox|\\dir|URL`},
		// https://github.com/cli/cli/issues/826
		{"linux", "wslview", "WSL_DISTRO_NAME=Ubuntu", "wslview|URL"},
		// https://github.com/git-ecosystem/git-credential-manager/issues/1490
		{"linux", "rundll32.exe", "WSL_DISTRO_NAME=Arch,DISPLAY=:0", "rundll32.exe|url.dll,FileProtocolHandler|URL"},
		{"linux", "", "WSL_DISTRO_NAME=Arch,DISPLAY=:0", "xdg-open|URL"},
		{"linux", "wslview", "WSL_DISTRO_NAME=Ubuntu,SSH_CONNECTION=1", ""},
	} {
		dir := t.TempDir()
		t.Setenv("PATH", dir)
		if test.installed != "" {
			if err := os.WriteFile(filepath.Join(dir, test.installed), nil, 0o700); err != nil {
				t.Fatal(err)
			}
		}
		getenv := func(name string) string {
			for variable := range strings.SplitSeq(test.variables, ",") {
				if value, isSet := strings.CutPrefix(variable, name+"="); isSet {
					return value
				}
			}
			return ""
		}
		if got := strings.Join(Command(getenv, test.system, "URL"), "|"); got != test.want {
			t.Errorf("%+v: got %q", test, got)
		}
	}
}
