package witness

import (
	"slices"
	"strings"
	"time"

	"pim-ssh/packaging/test/wait"
)

// role describes what one of the roles in policy.yaml allows.
type role struct {
	name     string
	login    string // the account that the holder may log in to
	sudoAs   string // the account that the holder may sudo to; with root, any account and group
	sudoFrom string // the account from which sudo is allowed, if it is not the holder's own
	group    string

	suTo        string // the account that the holder may become with sudo su -
	isEmergency bool
}

var roles = []role{
	{name: "root", sudoAs: "root"},
	{name: "postgres", login: "postgres", sudoAs: "postgres"},
	{name: "root-login", login: "root"},
	{name: "recorded", login: "root", sudoAs: "root"},
	{name: "deploy", login: "deploy", sudoAs: "postgres", sudoFrom: "deploy"},
	{name: "logs", group: "adm"},
	{name: "su", suTo: "postgres"},
	{name: "fire", login: "root", isEmergency: true},
}

// leavers are the users whom the driver may block or remove. It never does that to alice.
var leavers = []string{"erin", "mallory"}

// grant is the driver's record of an approved request.
type grant struct {
	role
	id, user string
	hosts    []string // for a request by label, all hosts
	window   period   // from just before the request until the latest possible expiry
	isEnded  bool     // it was cancelled or revoked, though a disconnected host may not know that
	command  string   // set if the grant allows only this command
	input    string   // that command's standard input
}

// work lists the ordinary actions from which each round picks its steps, each with its probability in percent.
var work = []step{
	{5, (*driver).request},
	{44, (*driver).useGrant},
	{8, (*driver).runCommand},
	{21, (*driver).breakGlass},
	{3, (*driver).endInExtension},
	{4, (*driver).extend},
	{5, (*driver).endEarly},
	{5, (*driver).changeLeaver},
	{5, (*driver).idle},
}

// request obtains a grant for a random role and user, on h or sometimes on several hosts.
func (d *driver) request(h *host) {
	r := pick(d, roles[0], roles[1], pick(d, roles[2:]...), pick(d, roles[2:]...))
	g := &grant{role: r, user: pick(d, "alice", "alice", "alice", pick(d, leavers...)), hosts: []string{h.name}}
	target := "@" + h.name
	switch {
	case d.happens(15):
		g.hosts = Hosts
		target = "@tier=" + pick(d, "db", "web")
	case d.happens(15):
		g.hosts = Hosts
		target = "@" + strings.Join(Hosts, ",")
	}
	d.obtain(g, "request "+r.name+target, pick[time.Duration](d, 8, 40, 40, 60)*time.Second, time.Time{})
}

// obtain files a request with the given command, has it approved, and fetches the grant's certificate. For an
// extension, start is the latest time at which the grant may begin.
func (d *driver) obtain(g *grant, command string, length time.Duration, start time.Time) {
	g.window.since = time.Now()
	r := &request{role: g.role, user: g.user}
	if !d.file(r, command+" --for "+length.String()) || (!g.isEmergency && !d.approve(r)) {
		return
	}

	r.isGranted = true
	g.id = "g-" + strings.TrimPrefix(r.id, "r-")
	g.window.until = time.Now().Add(max(0, time.Until(start)) + length + time.Second)
	d.grants = append(d.grants, g)
	if g.login != "" && start.IsZero() {
		d.act(g.user, "access cert %s", g.id)
	}
}

// grantOn returns a random grant that the host may currently accept, or nil if there is none.
func (d *driver) grantOn(h *host) *grant {
	open := slices.DeleteFunc(slices.Clone(d.grants), func(g *grant) bool {
		return !slices.Contains(g.hosts, h.name) || !g.window.has(time.Now()) || (g.isEnded && !h.isCut) || g.command != ""
	})
	if len(open) == 0 {
		return nil
	}
	return open[max(d.random.IntN(len(open)), d.random.IntN(len(open)))] // favour recent grants
}

func (d *driver) extend(h *host) {
	if g := d.grantOn(h); g != nil {
		d.obtain(&grant{role: g.role, user: g.user, hosts: g.hosts}, "extend "+g.id, 20*time.Second, d.lastExpiry())
	}
}

// endInExtension keeps a recorded session open until its grant has expired, and then ends the grant's extension.
func (d *driver) endInExtension(h *host) {
	first := &grant{role: roles[3], user: "alice", hosts: []string{h.name}}
	if d.obtain(first, "request recorded@"+h.name, 15*time.Second, time.Time{}); first.id == "" {
		return
	}
	u := use{host: h, users: []string{first.user}, marker: d.newName("mark")}
	u.at.since = time.Now()
	session := d.Begin(d.t, first.user, ssh("root@"+h.name, "id; sleep 40")...)
	defer session.End()
	wait.Poll(waitLimit, func() bool { return session.Ended() || strings.Contains(session.Output(), "uid=") })
	u.at.until = time.Now()
	if d.noteLogin(&u, "root", session.Output()) {
		extension := &grant{role: first.role, user: first.user, hosts: first.hosts}
		if d.obtain(extension, "extend "+first.id, 20*time.Second, d.lastExpiry()); extension.id != "" {
			time.Sleep(time.Until(first.window.until))
			d.end(extension)
			d.counts["sessions ended in an extension"]++
		}
	}
	session.Wait(d.t, waitLimit)
}

func (d *driver) lastExpiry() (last time.Time) {
	for _, g := range d.grants {
		if g.window.until.After(last) {
			last = g.window.until
		}
	}
	return last
}

func (d *driver) endEarly(h *host) {
	if g := d.grantOn(h); g != nil {
		d.end(g)
	}
}

// endAll cancels or revokes every active grant. A disconnected host continues to accept them.
func (d *driver) endAll(*host) {
	for _, g := range d.grants {
		if !g.isEnded && g.window.has(time.Now()) {
			d.end(g)
		}
	}
}

func (d *driver) end(g *grant) {
	g.isEnded = true
	if d.happens(50) {
		d.act(g.user, "cancel %s --yes --no-wait", g.id)
	} else {
		d.act("dave", "revoke %s --why done --no-wait", g.id)
	}
}

// changeLeaver blocks, unblocks or removes one of the leavers.
func (d *driver) changeLeaver(*host) {
	const block = "block %s --why left"
	d.act("dave", pick(d, block, block, "unblock %s --why back", "user remove %s --yes"), pick(d, leavers...))
}

// idle waits two seconds, so that a question's period can include one step without its neighbours.
func (d *driver) idle(*host) { time.Sleep(2 * time.Second) }

// allows reports whether this grant could have allowed the login or sudo run u.
func (g *grant) allows(u *use) bool {
	if !slices.Contains(u.users, g.user) || !slices.Contains(g.hosts, u.host.name) || !g.window.overlaps(u.at) {
		return false
	}
	switch u.kind {
	case bySudo:
		if u.isSu && g.suTo != "" {
			return true
		}
		isCaller := u.caller == g.sudoFrom || (u.caller == g.user && g.sudoFrom == "")
		return isCaller && (g.sudoAs == "root" || (g.sudoAs == u.account && u.group == "" && !u.isSu))
	case byGroup:
		return g.group == u.group
	}
	return g.id == u.certificate
}
