package browser

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/shell"

	"pim-ssh/broker/lib/text"
	"pim-ssh/cmd/pim-ssh/cli"
)

// Command returns the command that opens a URL, or nil if the user would not see the browser.
func Command(getenv func(string) string, system, address string) []string {
	// Under WSL, the user's sessions and security keys are in the Windows browser, which xdg-open often does not reach.
	wsl := getenv("WSL_DISTRO_NAME") != "" && getenv("SSH_CONNECTION") == ""
	switch chosen := strings.TrimSpace(getenv("BROWSER")); {
	case chosen != "":
		return withAddress(chosenBrowser(chosen, system, getenv), address)
	case wsl && isProgram("rundll32.exe"):
		return []string{"rundll32.exe", "url.dll,FileProtocolHandler", address}
	case wsl && isProgram("wslview"):
		return []string{"wslview", address}
	case system != "darwin" && system != "windows" && getenv("DISPLAY")+getenv("WAYLAND_DISPLAY") != "":
		return []string{"xdg-open", address}
	case getenv("SSH_CONNECTION") != "":
		return nil
	case system == "darwin":
		return []string{"open", address}
	case system == "windows": // Avoid cmd.exe's "start" command, which would split the URL at each &.
		return []string{"rundll32", "url.dll,FileProtocolHandler", address}
	}
	return nil
}

// chosenBrowser returns the first command in $BROWSER whose program exists. Each is a path, or a command line. The whole
// value is tried last, because the separator may be inside quotes.
func chosenBrowser(list, system string, getenv func(string) string) []string {
	separator := ":"
	if system == "windows" {
		separator = ";"
	}
	for _, command := range append(strings.Split(list, separator), list) {
		if isProgram(command) {
			return []string{command}
		}
		if system == "windows" {
			command = strings.ReplaceAll(command, `\`, `\\`) // there, a backslash escapes nothing
		}
		if words, _ := shell.Fields(command, getenv); len(words) > 0 && isProgram(words[0]) {
			return words
		}
	}
	return []string{list}
}

func isProgram(name string) bool {
	_, err := exec.LookPath(name)
	return err == nil
}

func withAddress(words []string, address string) []string {
	if at := slices.Index(words, "%s"); at > 0 {
		return slices.Replace(words, at, at+1, address)
	}
	return append(words, address)
}

// maxComplaint is how much of a failed browser's stderr is shown.
const maxComplaint = 500

// Start runs the command in the background. The channel receives a value only if it fails. The browser's stderr
// goes to an unlinked file, because the browser may outlive this program, and a pipe would then break.
func Start(words []string) <-chan error {
	failed := make(chan error, 1)
	cmd := exec.Command(words[0], words[1:]...)
	detach(cmd)
	stderr, err := unnamedFile()
	if err == nil {
		cmd.Stderr = stderr
	}
	go func() { // This goroutine runs until the browser or pim-ssh exits.
		defer stderr.Close()
		if err := cmd.Run(); err != nil {
			failed <- fmt.Errorf("the browser %s failed: %w%s", words[0], err, complaint(stderr))
		}
	}()
	return failed
}

func complaint(stderr *os.File) string {
	said, _ := io.ReadAll(io.NewSectionReader(stderr, 0, 4*maxComplaint)) // on error, only the exit status is shown
	if words := strings.Fields(string(said)); len(words) > 0 {
		return ": " + text.Shorten(strings.Join(words, " "), maxComplaint)
	}
	return ""
}

// Open opens a URL in the user's browser, and reports whether a browser is available. It warns if the browser
// fails.
func Open(env *cli.Env, address string) bool {
	command := Command(env.Getenv, runtime.GOOS, address)
	if command == nil {
		return false
	}
	// Unless the browser fails, this goroutine stays blocked until pim-ssh exits.
	go func() { env.Term.Warn("%s", <-Start(command)) }()
	return true
}
