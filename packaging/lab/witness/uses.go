package witness

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"pim-ssh/packaging/test/wait"
)

type useKind string

const (
	byLogin      useKind = "login"
	byGroup      useKind = "login with a group"
	bySudo       useKind = "sudo run"
	byRootsSudo  useKind = "sudo run in a root login" // it needs no grant of its own, so hosts do not report its command
	byCommand    useKind = "approved command"
	byBreakglass useKind = "break-glass session"
)

// use is a login or sudo run on an enforcing host. Its accounts, group and certificate come from sshd's and sudo's logs.
type use struct {
	kind   useKind
	host   *host
	users  []string // the users or custodians whose keys the driver used
	at     period
	skew   time.Duration // how far the host's clock was off, for a break-glass session
	wasCut bool
	tier   string // the host's tier label at the time; empty if unknown

	caller, account, group string
	certificate            string // the ID of the grant in the certificate that sshd logged
	marker                 string // a unique word in the command, by which the driver finds it again
	status                 int    // the exit status of an approved command
	isSu                   bool   // sudo ran su, and the account is from su's log
}

func (u *use) String() string {
	return fmt.Sprintf("the %s %s by %s as %s:%s on %s at %s (skew %s)", u.kind, u.marker, u.users, u.account, u.group, u.host.name,
		timestamp(u.at.since), u.skew)
}

// ssh returns a command line that runs ssh without prompts. ssh writes to a separate pipe, because it can leave its
// output in non-blocking mode.
func ssh(args ...string) []string {
	return append([]string{"bash", "-o", "pipefail", "-c", `ssh -o BatchMode=yes -o ConnectTimeout=30 "$@" 2>&1 | cat`, "-"}, args...)
}

const suPrefix = "sudo -n su - "

// useGrant logs in to the host, and perhaps runs sudo, under one of its grants. Sometimes it tries sudo options that
// the grant does not allow.
func (d *driver) useGrant(h *host) {
	if d.grantOn(h) == nil {
		d.request(h)
	}
	g := d.grantOn(h)
	if g == nil {
		return
	}

	account := cmp.Or(g.login, g.user)
	sudo := ""
	anyOptions := pick(d, "", "-u postgres", "-u postgres", "--user=postgres", "-u deploy") + pick(d, "", " -i", " -g shadow")
	if g.name == "root" && d.happens(8) {
		anyOptions = `-u odd\$`
	}
	switch {
	case g.suTo != "":
		sudo = suPrefix + g.suTo
	case g.sudoAs != "" && (g.login == "" || d.happens(65)):
		account = cmp.Or(g.sudoFrom, g.user)
		sudo = "sudo -n " + pick(d, "-u "+g.sudoAs, "-iu "+g.sudoAs, anyOptions)
		if g.sudoAs == "root" {
			sudo = "sudo -n " + anyOptions
		}
	case g.login == "root" && d.happens(50):
		sudo = "sudo -n " + anyOptions
	}
	d.logIn(h, g.user, account, sudo)
}

// logIn runs a command over ssh, perhaps with sudo, and records the resulting uses. It reports whether the login
// succeeded.
func (d *driver) logIn(h *host, user, account, sudo string) bool {
	u := use{host: h, users: []string{user}, marker: d.newName("mark")}
	command := sudo + " echo " + u.marker
	if strings.HasPrefix(sudo, suPrefix) {
		command = "echo echo " + u.marker + " | " + sudo
	}
	u.at.since = time.Now()
	got := d.As(d.t, user, ssh(account+"@"+h.name, "id; "+command)...)
	u.at.until = time.Now()
	d.logf("%s: ssh %s@%s %s: exit code %d", user, account, h.name, command, got.Code)
	if sudo != "" {
		d.sudoAttempts = append(d.sudoAttempts, u)
	}
	if !d.noteLogin(&u, account, got.Out) {
		return false
	}

	// sudo logs a run before PAM can refuse it, so only the output shows that it really ran.
	switch {
	case sudo == "" || !strings.Contains(got.Out, "\n"+u.marker):
	case strings.HasPrefix(sudo, suPrefix):
		u.isSu = true
		u.caller = account
		u.account = find(`\(to (\w+)\)`, d.awaitLogLine(&u, "su", "(to "))
		u.group = ""
		d.recordUse(u, bySudo)
	default:
		ran := d.awaitLogLine(&u, "sudo", u.marker)
		u.caller = find(`(?:"submituser":"|^ *)(\w+)`, ran)
		u.account = find(`(?:"runuser":"|; USER=)([^" ]+)`, ran)
		u.group = find(`(?:"rungroup":"|; GROUP=)([^" ]+)`, ran)
		if u.caller == "root" {
			d.recordUse(u, byRootsSudo)
		} else {
			d.recordUse(u, bySudo)
		}
	}
	return true
}

// noteLogin records an attempt to log in that ran id and printed output. It reports whether the login succeeded.
func (d *driver) noteLogin(u *use, account, output string) bool {
	d.loginAttempts = append(d.loginAttempts, *u)
	if !strings.Contains(output, "uid=") {
		return false
	}

	accepted := d.awaitLogLine(u, "sshd", "Accepted publickey for "+account)
	u.account = find(` for (\S+) from `, accepted)
	u.certificate = find(` ID \S*(g-[a-z2-7]{26})`, accepted)
	u.group = find(`\((adm)\)`, output)
	if u.certificate != "" {
		d.recordUse(*u, byLogin)
	} else if u.group != "" {
		d.recordUse(*u, byGroup)
	}
	return true
}

func (d *driver) breakGlass(h *host) {
	const key = "-i/root/custodians/"
	u := use{host: h, users: pick(d, []string{"c1", "c2"}, []string{"c1", "c3"}, []string{"c2", "c3"}), skew: h.skew,
		marker: d.newName("mark")}
	u.at.since = time.Now()
	got := d.Exec(d.t, "desk", ssh(key+u.users[0], key+u.users[1], "breakglass@"+h.name, "sudo -n echo "+u.marker)...)
	u.at.until = time.Now()
	d.logf("%s: break-glass on %s, %s: exit code %d", u.users, h.name, u.marker, got.Code)
	if strings.Contains(got.Out, u.marker) {
		u.account = find(` for (\S+) from `, d.awaitLogLine(&u, "sshd", "Accepted publickey for breakglass"))
		d.recordUse(u, byBreakglass)
	}
}

// recordUse adds u to the uses that answers must contain, unless its host is in observe mode. It fails the test if a
// use other than break-glass had no grant that allowed it.
func (d *driver) recordUse(u use, kind useKind) {
	if u.host.isObserving {
		return
	}
	u.kind = kind
	u.wasCut = u.host.isCut
	u.tier = u.host.tier
	d.uses = append(d.uses, &u)
	d.counts["uses: "+string(kind)]++
	if kind != byBreakglass && !slices.ContainsFunc(d.grants, func(g *grant) bool { return g.allows(&u) }) {
		d.fail("no grant allowed a use", "%s", &u)
	}
}

// awaitLogLine waits until program has logged a line that contains text, on u's host and since u began. It returns the
// last such line.
func (d *driver) awaitLogLine(u *use, program, text string) (line string) {
	since := fmt.Sprintf("@%.3f", float64(u.at.since.UnixMilli())/1000)
	wait.Within(d.t, program+" to log "+text, waitLimit, func() bool {
		line = d.root(u.host.name, fmt.Sprintf("journalctl -qa -o cat -t %s --since %s | grep -F '%s' | tail -n 1", program, since, text))
		return line != ""
	})
	return line
}

// find returns the text that the pattern's first group captures, or "" if the pattern does not match.
func find(pattern, text string) string {
	if found := regexp.MustCompile(pattern).FindStringSubmatch(text); found != nil {
		return found[1]
	}
	return ""
}
