package recorder

import (
	"fmt"
	"os"
	"path/filepath"
)

// greet shows the message of the day, which sshd leaves out before a forced command, and says that the session is
// recorded. ~/.hushlogin silences only the first.
func greet() {
	if _, err := os.Stat(filepath.Join(os.Getenv("HOME"), ".hushlogin")); err != nil {
		for _, path := range []string{"/run/motd.dynamic", "/etc/motd"} {
			text, _ := os.ReadFile(path)
			os.Stdout.Write(text)
		}
	}
	fmt.Println("pim-ssh: this session is recorded")
}
