package ssh

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hosts"
	"pim-ssh/cmd/pim-ssh/keys"
)

// loginFile is the ssh_config of one destination. Match exec can only say yes or no, but ssh reads an Include below it
// after the command has run. So pim-ssh match answers by writing this file.
type loginFile struct {
	destination
	path string
	now  time.Time
}

// loginsDir returns the directory of all loginFiles. It is not the runtime directory: that may be in /tmp, and ssh
// refuses every host if somebody else's file is included.
func loginsDir(env *cli.Env) (string, error) {
	state, err := env.StateDir()
	return filepath.Join(state, "logins"), err
}

var hostAndPort = regexp.MustCompile(`^[A-Za-z0-9.:-]+_[0-9]+$`)

// loginFileOf refuses a destination that cannot be written into a file's name or a Match line. It may come from a
// stranger, in the URL of a git submodule.
func loginFileOf(env *cli.Env, d destination) (loginFile, error) {
	place := d.host + "_" + d.port
	if _, err := statement.ParseAccount(string(d.account)); err != nil || !hostAndPort.MatchString(place) {
		return loginFile{}, fmt.Errorf("%q on %q is no login to an enrolled host", d.account, d.host)
	}
	dir, err := loginsDir(env)
	name := keys.LoginName(d.account, strings.ReplaceAll(place, ":", "+")) + ".conf"
	return loginFile{d, filepath.Join(dir, name), env.Now()}, err
}

// loginFileLife is how long a file is used before it is written again. It is removed after twice as long, because every
// ssh reads all of them.
const loginFileLife = time.Hour

var identityFile = regexp.MustCompile(`(?m)^\tIdentityFile "(.*)"$`)

// hasValidCertificate reports whether the file can stay as it is. It verifies no policy and no signature, so its time
// does not depend on the size of the deployment: they were verified when it was written.
func (f loginFile) hasValidCertificate() bool {
	text, err := os.ReadFile(f.path)
	key := identityFile.FindSubmatch(text)
	if err != nil || key == nil || f.isOlder(f.path, loginFileLife) {
		return false
	}
	certificate, err := keys.ReadCertificate(string(key[1]))
	return err == nil && uint64(f.now.Unix()) < certificate.ValidBefore
}

func (f loginFile) isOlder(path string, than time.Duration) bool {
	info, err := os.Stat(path)
	return err == nil && f.now.Sub(info.ModTime()) > than
}

func (f loginFile) write(host client.Host, id identity) error {
	options := id.options()
	if f.hostName() == host.Token.Name {
		address, port := hosts.Address(host)
		options = append(options, "HostKeyAlias "+string(host.Token.Name), "HostName "+address)
		if port != "" {
			options = append(options, "Port "+port)
		}
	}
	others, _ := filepath.Glob(filepath.Join(filepath.Dir(f.path), "*.conf")) // none, if the path is no pattern
	for _, other := range others {
		if f.isOlder(other, 2*loginFileLife) {
			os.Remove(other)
		}
	}
	criteria := fmt.Sprintf(`host %s user "%s"`, f.host, f.account)
	return cli.WriteFile(f.path, []byte(matchBlock(criteria, options)), 0o600)
}

// forgetLogins makes the next logins choose among the grants again.
func forgetLogins(env *cli.Env) {
	dir, err := loginsDir(env)
	if err != nil {
		return
	}
	files, _ := os.ReadDir(dir) // none before the first login
	for _, file := range files {
		// An ssh may be about to read the file, so it stays.
		os.Chtimes(filepath.Join(dir, file.Name()), time.Time{}, env.Now().Add(-loginFileLife))
	}
}

func matchBlock(criteria string, options []string) string {
	return strings.Join(append([]string{"Match " + criteria}, options...), "\n\t") + "\n"
}
