package privileges

import (
	"bytes"
	"os"
	"strings"

	"pim-ssh/broker/protocol/hostprivileges"
)

// addPolkitRules adds the administrator's polkit rules that can answer yes. The rules are programs, so we cannot tell
// what they allow or for whom. systemd and other services obey them without asking PAM.
func (c *collector) addPolkitRules() {
	for _, dir := range []string{"/etc/polkit-1/rules.d/", "/run/polkit-1/rules.d/",
		"/usr/local/share/polkit-1/rules.d/"} {
		files, _ := os.ReadDir(c.path(dir)) // most machines have no polkit
		for _, file := range files {
			if !strings.HasSuffix(file.Name(), ".rules") {
				continue
			}
			text, info, err := c.text(c.path(dir + file.Name()))
			if err == nil && bytes.Contains(bytes.ToLower(text), []byte("yes")) {
				c.add(hostprivileges.Privilege{Kind: hostprivileges.KindPolkitRule, Subject: dir + file.Name(),
					Detail: "may answer yes without a password", Since: info.ModTime()})
			}
		}
	}
}
