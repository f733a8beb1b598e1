package hostprivileges

import (
	"fmt"
	"slices"
	"strings"

	"pim-ssh/broker/policy"
)

// coveredByRestrict lists the authorized_keys options that "restrict" implies or overrides, without any leading "no-".
var coveredByRestrict = []string{"restrict", "pty", "port-forwarding", "agent-forwarding", "x11-forwarding", "user-rc",
	"permitopen", "permitlisten", "tunnel", "touch-required"}

// Exemption converts a line of authorized_keys to an entry for exempt_keys in host.yaml, which lets the key log in
// without a grant. The entry keeps the line's command= and from= restrictions.
func (k Key) Exemption(account string) (policy.ExemptKey, error) {
	values := map[string]string{}
	for _, option := range k.Options {
		name, quoted, _ := strings.Cut(option, "=")
		name = strings.ToLower(name)
		_, twice := values[name]
		isQuoted := len(quoted) > 2 && quoted[0] == '"' && quoted[len(quoted)-1] == '"'
		switch {
		case (name == "command" || name == "from") && isQuoted && !twice:
			values[name] = strings.ReplaceAll(quoted[1:len(quoted)-1], `\"`, `"`)
		case !slices.Contains(coveredByRestrict, strings.TrimPrefix(name, "no-")):
			return policy.ExemptKey{}, fmt.Errorf("neither a role nor an exemption can restrict it by %s", option)
		}
	}
	return policy.ParseExemptKey(account, k.Key, values["command"], values["from"], values["command"] == "")
}
