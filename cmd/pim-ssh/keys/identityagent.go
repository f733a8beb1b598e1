package keys

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
)

var (
	identityAgentLine = text.LazyRegexp(`(?im)^[ \t]*IdentityAgent[ \t=]+([^\r\n]+)`)
	includeLine       = text.LazyRegexp(`(?im)^[ \t]*Include[ \t=]`)
)

// IdentityAgents returns the sockets of all IdentityAgent lines in ~/.ssh/config, and of those in included files that
// apply to all hosts. It runs ssh to expand quotes, ~ and % tokens.
func IdentityAgents(getenv func(string) string) []string {
	path := filepath.Join(getenv("HOME"), ".ssh", "config")
	config, _ := os.ReadFile(path) // treat an unreadable file as empty
	var named []string
	if includeLine().Match(config) {
		named = append(named, identityAgentBy("-F", path))
	}
	for _, line := range identityAgentLine().FindAllSubmatch(config, -1) {
		named = append(named, identityAgentBy("-F", "none", "-o", "IdentityAgent "+string(line[1])))
	}

	var sockets []string
	nothingNew := []string{"", "none", "SSH_AUTH_SOCK", getenv("SSH_AUTH_SOCK")}
	for _, socket := range named {
		if variable, is := strings.CutPrefix(socket, "$"); is {
			socket = getenv(variable)
		}
		if !slices.Contains(nothingNew, socket) {
			sockets = lists.AppendNew(sockets, socket)
		}
	}
	return sockets
}

// identityAgentBy runs `ssh -G` with the given options, and returns the resulting IdentityAgent setting. It returns ""
// if there is none.
func identityAgentBy(options ...string) string {
	// Set a timeout, because a "Match exec" command in the user's ssh_config may hang.
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	ssh := exec.CommandContext(ctx, "ssh", append(options, "-T", "-G", "pim-ssh.invalid")...)
	ssh.WaitDelay = time.Second
	out, _ := ssh.Output() // ssh prints no settings when it fails
	if line := identityAgentLine().FindSubmatch(out); line != nil {
		return string(line[1])
	}
	return ""
}
