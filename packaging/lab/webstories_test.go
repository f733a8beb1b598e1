//go:build lab && slow && browser

package lab

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/browser/browsertest"
	"pim-ssh/packaging/test/wait"
)

// webUser is a user's running `pim-ssh web` on desk.
type webUser struct {
	*labtest.Session
	start, address string // the URL that it printed, and the prefix that all its pages share
	pid, answered  int
}

func (s fullLab) startWeb(t *testing.T, user string, args ...string) *webUser {
	w := &webUser{Session: s.Begin(t, user, append([]string{"pim-ssh", "web", "--no-browser"}, args...)...)}
	w.Expect(t, "Ctrl-C", timeout)
	printed := regexp.MustCompile(`(http://\S+/\w+/)\S*`).FindStringSubmatch(w.Output())
	w.start = printed[0]
	w.address = printed[1]
	w.pid = s.running(t, "desk", strings.Join(append([]string{"pim-ssh web --no-browser"}, args...), " "))[0]
	return w
}

// browse starts pim-ssh web as a user, and opens its URL in a browser that runs as the same user.
func (s fullLab) browse(t *testing.T, user string, args ...string) (*webUser, *browsertest.Tab) {
	w := s.startWeb(t, user, args...)
	tab := browsertest.StartAs(t, s.uidOf(t, user), w.pid).Tab(t, browsertest.Desktop)
	tab.Open(w.start)
	return w, tab
}

// sign clicks a button that signs something, and confirms that in the terminal.
func (w *webUser) sign(t *testing.T, tab *browsertest.Tab, button string) {
	t.Helper()
	press(tab, button)
	wait.Within(t, "a question about "+button, timeout, func() bool { return strings.Count(w.Output(), "[y/N]") > w.answered })
	w.answered++
	w.Type(t, "y")
	awaitElement(tab, "#done, #summary")
}

// press clicks an element by script, and waits for the next page. A real mouse click could miss, because the page may
// refresh at any moment.
func press(tab *browsertest.Tab, selector string) {
	awaitElement(tab, selector)
	browsertest.Eval[bool](tab, fmt.Sprintf("document.querySelector(%q).click(), window.isOld = true", selector))
	tab.Wait("!window.isOld")
}

// awaitElement waits until the page has an element. It also applies any update that the page is holding back because of
// where the pointer is.
func awaitElement(tab *browsertest.Tab, selector string) {
	tab.Wait(fmt.Sprintf(`(document.querySelector(".held #status a")?.click(), document.querySelector(%q))`, selector))
}

// TestWebUIRequestRevokeAndAuditFlowsWorkInABrowser follows users through pim-ssh web.
// TestApproversDecideRequestsInABrowserOnDesktopAndPhone has the phone.
func TestWebUIRequestRevokeAndAuditFlowsWorkInABrowser(t *testing.T) {
	parallel(t)
	s := fullLab{labtest.Up(t)}
	s.pim(t, "alice", "login", "--setup", "--no-sso").Want(t, 0)
	t.Run("request, denial, request again, approval, ssh, extend, cancel", s.requestersStory)
	t.Run("a revocation stays amber until the host confirms", s.revocationStory)
	t.Run("an auditor finds a command in a recording", s.auditorsStory)
}

func (s fullLab) requestersStory(t *testing.T) {
	alice, hers := s.browse(t, "alice")
	submit := func(button string) (id string) {
		alice.sign(t, hers, button)
		press(hers, "#next a")
		awaitElement(hers, ".status-pending")
		return browsertest.Eval[string](hers, `new URLSearchParams(location.search).get("id")`)
	}
	press(hers, "main [href=ask]")
	press(hers, "#role-db-admin .lead")
	hers.WaitText("1 approval from bob, carol, gwen")
	hers.Type("[name=why]", "the replica is behind")
	first := submit("#submit")

	bob, his := s.browse(t, "bob", first)
	his.WaitText("alice wants a shell as postgres and 1 sudo command on db1")
	his.Type("#decide [name=why]", "open a ticket first")
	bob.sign(t, his, "[value=deny]")
	awaitElement(hers, ".status-denied")
	s.wantNoAccess(t, "alice", "db1", "postgres")

	approve := func(id string) {
		his.Open(bob.address + "inbox")
		press(his, "#"+id+" .lead")
		his.WaitText("INC-42")
		bob.sign(t, his, "[value=approve]")
	}
	press(hers, "nav [href=history]")
	hers.WaitText("open a ticket first")
	press(hers, "#"+first+" .again")
	hers.Type("[name=ticket]", "INC-42")
	second := submit("#submit")
	approve(second)

	awaitElement(hers, "#logins button")
	hers.Click("#logins button")
	hers.WaitText("Copied")
	command := hers.Clipboard()
	if command != "ssh postgres@db1" {
		t.Fatalf("the clipboard has %q", command)
	}
	s.awaitPostgres(t, "alice")
	session := s.Begin(t, "alice", append(strings.Fields(command), "sleep 3141")...)
	s.awaitRunning(t, "db1", "sleep 3141")

	extension := submit("#extend button")
	approve(extension)
	awaitElement(hers, ".status-scheduled")
	hers.WaitText(grantOf(second) + ", whose sessions stay open")

	hers.Open(alice.address + "request?id=" + second)
	alice.sign(t, hers, "#return")
	session.Wait(t, timeout).Refused(t)
	s.wantNoAccess(t, "alice", "db1", "postgres")
	hers.Open(alice.address + "history")
	awaitElement(hers, "#"+grantOf(second)+" .status-cancelled")
	hers.WaitText("You have no grants and no pending requests")
}

func (s fullLab) revocationStory(t *testing.T) {
	id := s.grant(t, "alice", "db-admin@db1", "30m", "carol")
	s.awaitPostgres(t, "alice")
	session := s.Begin(t, "alice", sshLine("postgres@db1", "sleep 2718")...)
	s.awaitRunning(t, "db1", "sleep 2718")
	s.CutTo(t, "db1", "b1")
	s.CutTo(t, "b1", "db1")

	dave, tab := s.browse(t, "dave", id)
	dave.sign(t, tab, "#revoke")
	awaitElement(tab, "#unconfirmed.warn")
	tab.Open(dave.address)
	press(tab, "#unconfirmed-"+id+".warn a")
	awaitElement(tab, ".status-unconfirmed")
	tab.WaitText("revoked, not yet confirmed by db1")
	if session.Ended() {
		t.Fatal("the host was not cut off")
	}

	s.Heal(t, "db1")
	s.Heal(t, "b1")
	session.Wait(t, 2*timeout).Refused(t)
	awaitElement(tab, "main:not(:has(#unconfirmed)) .status-revoked")
	tab.WaitText("by every host (db1)")
}

func (s fullLab) auditorsStory(t *testing.T) {
	id := s.grant(t, "alice", "recorded@web1", "10m", "carol")
	wait.Within(t, "alice's login", timeout, func() bool { return s.ssh(t, "alice", "root@web1", "true").Code == 0 })
	shell := s.Begin(t, "alice", "ssh", "root@web1")
	shell.Expect(t, "root@web1:", timeout)
	shell.Type(t, "rm -f /srv/ledger; echo gone-$((6*7))")
	shell.Expect(t, "gone-42", timeout)
	shell.Type(t, "sleep 1; echo after-$((6*7)); exit")
	shell.Wait(t, timeout).Want(t, 0)
	s.pim(t, "alice", "cancel", id, "--wait", "1m").Want(t, 0)
	wait.Within(t, "the whole recording", timeout, func() bool {
		return s.pim(t, "frank", "audit", "play", id, "--list", "--require-complete").Code == 0
	})

	_, tab := s.browse(t, "frank", "--identity", "recordings.key")
	press(tab, "nav [href=record]")
	press(tab, "#to-search")
	tab.Type("[name=search]", "/srv/ledger")
	press(tab, "#search button")
	press(tab, "#matches .match a")
	awaitElement(tab, "#verdict.good")
	const screen = `document.querySelector("#screen").textContent`
	tab.Wait(screen + `.includes("rm -f /srv/ledger") && !` + screen + `.includes("after-42")`)
	tab.Click("#play")
	tab.Wait(screen + `.includes("after-42")`)
}
