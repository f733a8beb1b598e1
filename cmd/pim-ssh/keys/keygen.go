package keys

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"pim-ssh/broker/lib/text"
	"pim-ssh/cmd/pim-ssh/term"
)

// Keygen runs ssh-keygen and returns its output. If mayAsk is set, ssh-keygen asks for a PIN or a passphrase on the
// terminal, or through an askpass program where there is no terminal.
func (f Finder) Keygen(ctx context.Context, mayAsk bool, input []byte, args ...string) ([]byte, error) {
	var complaint strings.Builder
	cmd := exec.CommandContext(ctx, "ssh-keygen", args...)
	cmd.Stdin = bytes.NewReader(input)
	cmd.Stderr = &complaint
	cmd.Env = append(os.Environ(), "SSH_AUTH_SOCK=") // Hide the ssh-agent from ssh-keygen, because the caller has already tried it.

	// If ssh-keygen cannot prompt on a terminal, it takes the first line of its standard input as the PIN. That would
	// use up one of the security key's PIN attempts. SSH_ASKPASS_REQUIRE=force makes it use an askpass program instead,
	// and send no PIN if that program fails or is missing.
	switch {
	case !mayAsk || f.NoInput:
		cmd.SysProcAttr = withoutTerminal() // Also detach from the terminal, because OpenSSH before 8.4 ignores SSH_ASKPASS_REQUIRE.
		cmd.Env = append(cmd.Env, "SSH_ASKPASS_REQUIRE=force", "SSH_ASKPASS=false")
	case !term.HasTTY():
		cmd.Env = append(cmd.Env, "SSH_ASKPASS_REQUIRE=force")
	// Make ssh-keygen prompt on the terminal. If there is a display, it would otherwise try an askpass program, even if
	// none is installed.
	case os.Getenv("SSH_ASKPASS_REQUIRE") == "":
		cmd.Env = append(cmd.Env, "SSH_ASKPASS_REQUIRE=never")
	}

	output, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%v: %s", err, strings.Join(strings.Fields(complaint.String()), " "))
	}
	return output, nil
}

var noProvider = text.LazyRegexp(`No FIDO SecurityKeyProvider|security key support not enabled|dlopen failed`)

// KeygenHint returns the next step to suggest after Keygen fails. It matches the error text, because ssh-keygen uses
// one exit code for all causes.
func KeygenHint(err error, otherwise string) string {
	switch {
	case noProvider().MatchString(err.Error()):
		return "install an OpenSSH that supports security keys, or set SSH_SK_PROVIDER. On macOS, make " +
			"\"IgnoreUnknown UseKeychain\" the first line of ~/.ssh/config, and then run: brew install openssh"
	case lacksSecret(err):
		return "run the command in a terminal, and enter the correct PIN or passphrase; too many wrong PINs lock a security key"
	}
	return otherwise
}

// lacksSecret reports whether ssh-keygen failed because a PIN or a passphrase was missing or wrong.
func lacksSecret(err error) bool {
	return err != nil && strings.Contains(err.Error(), "incorrect passphrase")
}
