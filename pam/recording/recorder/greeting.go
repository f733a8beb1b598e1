package recorder

import (
	"fmt"
	"os"
	"path/filepath"

	"pim-ssh/broker/lib/filecheck"
)

// greet prints the message of the day, which sshd omits before a forced command, and a notice that the session is
// recorded. ~/.hushlogin suppresses only the message of the day.
func greet() {
	if !filecheck.Exists(filepath.Join(os.Getenv("HOME"), ".hushlogin")) {
		for _, path := range []string{"/run/motd.dynamic", "/etc/motd"} {
			text, _ := os.ReadFile(path)
			os.Stdout.Write(text)
		}
	}
	fmt.Println("pim-ssh: this session is recorded")
}
