package privileges

import (
	"bytes"
	"os"
	"strings"
)

// addPolkitRules adds the administrator's polkit rules that can answer yes. They are programs, so whom they allow what
// is not known. systemd and other services obey them without asking PAM.
func (n *collector) addPolkitRules() {
	for _, dir := range []string{"/etc/polkit-1/rules.d/", "/run/polkit-1/rules.d/",
		"/usr/local/share/polkit-1/rules.d/"} {
		files, _ := os.ReadDir(n.path(dir)) // most machines have no polkit
		for _, file := range files {
			if !strings.HasSuffix(file.Name(), ".rules") {
				continue
			}
			text, info, err := n.text(n.path(dir + file.Name()))
			if err == nil && bytes.Contains(bytes.ToLower(text), []byte("yes")) {
				n.add(StandingPrivilege{What: "polkit rule", Subject: dir + file.Name(),
					Detail: "may answer yes without a password", Since: info.ModTime()})
			}
		}
	}
}
