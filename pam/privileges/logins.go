package privileges

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/lib/filecheck"
	"pim-ssh/broker/protocol/hostprivileges"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/system"
	"pim-ssh/pam/system/sshd"
)

// sshdView pairs an sshd with one kind of connection, because Match blocks can give each kind different settings.
type sshdView struct {
	server sshd.Server
	from   sshd.Connection
}

// findSSHDs returns the pairs of an sshd and an example connection whose settings must be checked. The connections are
// chosen to trigger each Match block. The result is empty if sshd is not installed.
func (c *collector) findSSHDs(ctx context.Context) []sshdView {
	views := []sshdView{}
	if _, err := os.Stat(c.path(configfiles.SSHDConfig)); errors.Is(err, fs.ErrNotExist) {
		return views
	}

	servers := []sshd.Server{{SSH: c.Platform.SSH, Args: []string{"-f", c.path(configfiles.SSHDConfig)}}}
	if c.isThisMachine() {
		found := sshd.Find(ctx, c.Platform)
		servers = found.Servers
		c.failed = append(c.failed, found.ProcessesErr, found.ServicesErr)
		for _, other := range found.Others {
			c.failed = append(c.failed, fmt.Errorf("%s lets people in, and its settings were not read", other.Name))
		}
	}

	for _, server := range servers {
		config, err := sshd.ReadConfig(server.ConfigFile())
		c.failed = append(c.failed, err)
		from := config.Connections()
		if len(from) > 1 {
			from = append(from, config.Origins()...)
		}
		for _, connection := range from {
			if view := (sshdView{server, connection}); !slices.ContainsFunc(views, view.equal) {
				views = append(views, view)
			}
		}
	}
	return views
}

func (v sshdView) equal(other sshdView) bool {
	return v.from == other.from && slices.Equal(v.server.Args, other.server.Args)
}

// sshdSettings returns an account's effective sshd settings for each sshd and kind of connection.
func (c *collector) sshdSettings(ctx context.Context, a system.Account) []sshd.Settings {
	if c.sshds == nil {
		c.sshds = c.findSSHDs(ctx)
	}
	var all []sshd.Settings
	for _, view := range c.sshds {
		settings, err := view.server.Settings(ctx, a.Name, view.from)
		if err != nil {
			c.failed = append(c.failed, fmt.Errorf("cannot ask sshd for the key files of %s: %w", a.Name, err))
			break
		}
		all = append(all, settings)
	}
	return all
}

// value returns the value of an sshd setting, such as a file or a command. It returns "" if the setting is "none".
func value(s sshd.Settings, keyword string) string {
	if v := s.Get(keyword); !sshd.SameValue(v, "none") {
		return v
	}
	return ""
}

// filesOf returns the files that a setting names for an account.
func filesOf(s sshd.Settings, keyword string, a system.Account) []string {
	var files []string
	for _, pattern := range strings.Fields(value(s, keyword)) {
		path := strings.NewReplacer("%%", "%", "%h", a.Home, "%u", a.Name, "%U", fmt.Sprint(a.UID)).Replace(pattern)
		if !filepath.IsAbs(path) {
			path = filepath.Join(a.Home, path)
		}
		files = append(files, path)
	}
	return files
}

// linesOf returns the lines and modification time of a file that another user may control. A missing file is not an
// error.
func (c *collector) linesOf(file string) (lines []string, changed time.Time) {
	text, info, err := c.text(c.path(file))
	if err == nil {
		return strings.Split(string(text), "\n"), info.ModTime()
	}
	if !errors.Is(err, fs.ErrNotExist) {
		c.failed = append(c.failed, fmt.Errorf("%s: %w", file, err))
	}
	return nil, time.Time{}
}

// keysIn returns the keys in the files that an sshd keyword names in any of the given settings, in the order in which
// sshd reads them.
func (c *collector) keysIn(views []sshd.Settings, keyword string, a system.Account) []keyLine {
	var keys []keyLine
	read := map[string]bool{}
	for _, s := range views {
		for _, file := range filesOf(s, keyword, a) {
			if read[file] {
				continue
			}
			read[file] = true
			lines, changed := c.linesOf(file)
			for _, line := range lines {
				if k, isKey := parseKeyLine(line); isKey {
					k.File = file
					k.changed = changed
					keys = append(keys, k)
				}
			}
		}
	}
	return keys
}

// addLogins adds the ways to log in to a privileged account through sshd, other than by password. The argument "by"
// says what makes the account privileged, for example "sudo".
func (c *collector) addLogins(ctx context.Context, a system.Account, by string) {
	views := c.sshdSettings(ctx, a)
	for _, k := range c.keysIn(views, "AuthorizedKeysFile", a) {
		kind := hostprivileges.KindKey
		comment := k.Comment
		if filepath.Dir(k.File) == configfiles.ExemptKeysDir {
			kind = hostprivileges.KindExempt
			comment = strings.Join(k.Options, ",")
			if !strings.Contains(comment, "command=") {
				comment = "any command, " + comment
			}
		}
		c.addKey(kind, a, k, comment, by)
	}

	for _, s := range views {
		if a.UID == 0 && s.Get("PermitRootLogin") == "no" {
			continue
		}
		if principals := c.principals(s, a); principals != "" {
			for _, k := range c.keysIn([]sshd.Settings{s}, "TrustedUserCAKeys", a) {
				c.addKey(hostprivileges.KindCA, a, k, principals, by)
			}
		}
		for _, how := range c.delegations(s) {
			c.add(hostprivileges.Privilege{Kind: hostprivileges.KindLogin, Subject: a.Name, Detail: how + "; " + by})
		}
	}
}

func (c *collector) addKey(kind hostprivileges.Kind, a system.Account, k keyLine, comment, by string) {
	i := hostprivileges.KeyPrivilege(a.Name, k.public.Type(), ssh.FingerprintSHA256(k.public), comment, k.File, by)
	i.Kind = kind
	i.Since = k.changed
	c.add(i)
}

// principals describes which certificates from a trusted CA can log in to an account. It returns "" if no certificate
// can, apart from those that pim-ssh issues for grants.
func (c *collector) principals(s sshd.Settings, a system.Account) string {
	command := value(s, "AuthorizedPrincipalsCommand")
	files := filesOf(s, "AuthorizedPrincipalsFile", a)
	if command == "" && files == nil {
		return "signs for the principal " + a.Name
	}

	var sources []string
	for _, file := range files {
		lines, _ := c.linesOf(file)
		for _, line := range lines {
			line, _, _ = strings.Cut(line, "#")
			if words := strings.Fields(line); len(words) > 0 {
				sources = append(sources, words[len(words)-1]) // the principal comes last, after any options
			}
		}
	}
	if command != "" && !strings.HasPrefix(command, c.Platform.PrincipalsProgram()+" ") {
		sources = append(sources, "those that "+command+" prints")
	}

	if sources == nil {
		return ""
	}
	return "signs for the principals " + strings.Join(sources, ", ")
}

// delegations describes the sshd settings that leave the login decision to something that we cannot inspect.
func (c *collector) delegations(s sshd.Settings) []string {
	var all []string
	if command := value(s, "AuthorizedKeysCommand"); command != "" {
		all = append(all, "AuthorizedKeysCommand: the keys that "+command+" prints")
	}
	if s.Get("HostbasedAuthentication") == "yes" {
		all = append(all, "HostbasedAuthentication: the users of hosts in shosts.equiv or .shosts")
	}
	if filecheck.Exists(c.path("/etc/krb5.keytab")) && s.Get("GSSAPIAuthentication") == "yes" {
		all = append(all, "GSSAPIAuthentication: its Kerberos principal, or those in .k5login")
	}
	return all
}
