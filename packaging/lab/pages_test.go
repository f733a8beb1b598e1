//go:build lab && slow && browser

package lab

import (
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/hiddeco/sshsig"

	"pim-ssh/broker/statement"
	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/browser/browsertest"
	"pim-ssh/packaging/test/wait"
)

// pageMachine is the machine that runs the mobile approval server. No test user requests access to it.
const pageMachine = "web1"

// TestApproversDecideRequestsInABrowserOnDesktopAndPhone has bob answer on his own page at the desk, and then from a
// phone.
func TestApproversDecideRequestsInABrowserOnDesktopAndPhone(t *testing.T) {
	parallel(t)
	s := fullLab{labtest.Up(t)}
	s.pim(t, "alice", "login", "--setup", "--no-sso").Want(t, 0)
	web := s.startWeb(t, "bob")
	terminal := web.Session
	address := web.address
	desk := web.pid
	pageAddress := strings.Fields(s.Exec(t, "desk", "getent", "hosts", pageMachine).Want(t, 0).Out)[0]
	browser := browsertest.StartAs(t, s.uidOf(t, "bob"), desk, browsertest.Name{Host: pageHost, Address: pageAddress})

	t.Run("on the local page", func(t *testing.T) {
		id := s.ask(t, "alice", "db-admin@db1", "10m")
		tab := browser.Tab(t, browsertest.Desktop)
		tab.Open(address)
		press(tab, "#"+id+" .lead")
		tab.Click("#decide [value=approve]")
		terminal.Expect(t, "[y/N]", timeout)
		s.wantNoAccess(t, "alice", "db1", "postgres")
		terminal.Type(t, "y")
		tab.Wait(`document.querySelector("#done")`)
		s.pim(t, "alice", "access", "cert", grantOf(id)).Want(t, 0)
		s.awaitPostgres(t, "alice")
	})

	t.Run("another account with the whole address gets no answer", func(t *testing.T) {
		port, path, _ := strings.Cut(strings.TrimPrefix(address, "http://127.0.0.1:"), "/")
		get := "exec 3<>/dev/tcp/127.0.0.1/" + port + " && echo connected && " +
			`printf 'GET /` + path + `inbox HTTP/1.0\r\nHost: 127.0.0.1:` + port + `\r\n\r\n' >&3; cat <&3`
		if got := s.As(t, "bob", "bash", "-c", get).Out; !strings.Contains(got, "200 OK") {
			t.Errorf("bob got %q", got)
		}
		if got := s.As(t, "mallory", "bash", "-c", get).Out; got != "connected\n" {
			t.Errorf("mallory got %q", got)
		}
		for _, form := range []string{"decide", "end", "extend"} {
			post := strings.Replace(get, "GET /"+path+"inbox", "POST /"+path+form, 1)
			if got := s.As(t, "mallory", "bash", "-c", post).Out; got != "connected\n" {
				t.Errorf("mallory posted to %s, and got %q", form, got)
			}
		}
		tab := browsertest.StartAs(t, s.uidOf(t, "mallory"), desk).Tab(t, browsertest.Desktop)
		browsertest.Eval[string](tab, "location.href = "+strconv.Quote(address))
		tab.Wait(`/ERR_(EMPTY_RESPONSE|CONNECTION_RESET|SOCKET_NOT_CONNECTED)/.test(document.body.innerText)`)
	})

	t.Run("from a phone", func(t *testing.T) {
		s.revise(t, "\nroles:\n", "\npage: "+pageOrigin+"\nroles:\n")
		s.startPage(t, pageAddress)
		phone := browser.Tab(t, browsertest.Phone)
		passkey := s.enrolPasskey(t, "bob", phone)
		s.revise(t, "  bob: {", `  bob: {passkeys: ["`+passkey+`"], `, "    longest: 4h\n", "    longest: 4h\n    passkeys: 1\n")

		id := s.ask(t, "erin", "db-admin@db1", "10m")
		phone.Open(pageOrigin + "/r/" + id)
		if text := phone.Text(); strings.Contains(text, "erin") {
			t.Errorf("before a sign-in the page shows:\n%s", text)
		}
		phone.Click("#sign-in")
		phone.WaitText(t.Name())
		s.wantNoAccess(t, "erin", "db1", "postgres")
		phone.Click("[value=approve]")
		phone.WaitText("erin has access until")
		s.pim(t, "erin", "login", "--setup", "--no-sso").Want(t, 0)
		s.pim(t, "erin", "access", "cert", grantOf(id)).Want(t, 0)
		s.awaitPostgres(t, "erin")
		s.wantOpenSSHAccepts(t, id, passkey)

		session := s.Begin(t, "erin", sshLine("postgres@db1", "sleep 2828")...)
		s.awaitRunning(t, "db1", "sleep 2828")
		phone.Click("[value=revoke]")
		phone.WaitText("Revoked by")
		session.Wait(t, timeout).Refused(t)
		s.wantNoAccess(t, "erin", "db1", "postgres")
		if problems := phone.Problems(); problems != nil {
			t.Errorf("the phone's console: %q", problems)
		}
	})
}

func (s fullLab) uidOf(t *testing.T, user string) int {
	uid, err := strconv.Atoi(strings.TrimSpace(s.Exec(t, "desk", "id", "-u", user).Want(t, 0).Out))
	if err != nil {
		t.Fatal(err)
	}
	return uid
}

func (s fullLab) awaitPostgres(t *testing.T, user string) {
	t.Helper()
	wait.Within(t, user+"'s login", timeout, func() bool { return s.ssh(t, user, "postgres@db1", "id -un").Out == "postgres\n" })
}

// startPage starts the mobile approval server with the package's systemd unit. Its TLS certificate is copied to
// /srv/page.crt on desk.
func (s fullLab) startPage(t *testing.T, address string) {
	certificate, key := browsertest.Certificate(t, pageHost)
	s.Put(t, "desk", "/srv/page.crt", 0o644, certificate)
	s.Exec(t, "desk", "sh", "-c", "echo "+address+" "+pageHost+" >>/etc/hosts").Want(t, 0)
	s.Put(t, pageMachine, "/etc/pim-ssh/page.crt", 0o644, certificate)
	s.Put(t, pageMachine, "/etc/pim-ssh/page.key", 0o640, key)
	s.Put(t, pageMachine, "/etc/pim-ssh/page.chain", 0o644, s.Get(t, "desk", "/srv/chain"))
	s.Put(t, pageMachine, "/etc/pim-ssh/page.yaml", 0o644,
		[]byte("certificate: /etc/pim-ssh/page.crt\nkey: /etc/pim-ssh/page.key\nchain: /etc/pim-ssh/page.chain\n"))
	s.Exec(t, pageMachine, "sh", "-ec", `useradd --system --user-group pim-ssh-page
		chgrp pim-ssh-page /etc/pim-ssh/page.key
		systemctl enable --now pim-ssh-page`).Want(t, 0)
	s.awaitJournal(t, pageMachine, "pim-ssh-page", "msg=serving")
}

// enrolPasskey runs pim-ssh account passkey add as a user, opens its link on the phone, and returns the new key.
func (s fullLab) enrolPasskey(t *testing.T, user string, phone *browsertest.Tab) string {
	phone.Authenticator()
	add := s.Begin(t, user, "env", "SSL_CERT_FILE=/srv/page.crt", "pim-ssh", "account", "passkey", "add")
	var link []string
	if !wait.Poll(timeout, func() bool {
		link = regexp.MustCompile(`(https://\S+/enrol/[\w-]+)\s`).FindStringSubmatch(add.Output())
		return link != nil || add.Ended()
	}) || link == nil {
		t.Fatalf("no link:\n%s", add.Output())
	}
	phone.Open(link[1])
	phone.Click("#enrol")
	key := regexp.MustCompile(`sk-ecdsa\S+ [\w+/=]+`).FindString(add.Wait(t, timeout).Want(t, 0).Out)
	phone.WaitText(statement.Key(key).Fingerprint())
	return key
}

// wantOpenSSHAccepts checks that ssh-keygen verifies a request's passkey approval from the audit log, and rejects it
// once the message is altered.
func (s fullLab) wantOpenSSHAccepts(t *testing.T, id, passkey string) {
	for _, proof := range s.proofs(t, id) {
		signature, err := sshsig.ParseSignature(proof.Signatures[0])
		if err != nil || signature.Namespace != statement.KindDecision.Namespace() {
			continue
		}
		s.Put(t, "desk", "/srv/signers", 0o644, []byte("bob "+passkey+"\n"))
		s.Put(t, "desk", "/srv/approval", 0o644, proof.Payload)
		s.Put(t, "desk", "/srv/approval.sig", 0o644, sshsig.Armor(signature))
		verify := " | ssh-keygen -Y verify -f /srv/signers -I bob -s /srv/approval.sig -n " + signature.Namespace
		t.Log(s.As(t, "frank", "sh", "-c", "cat /srv/approval"+verify).Want(t, 0).Out)
		s.As(t, "frank", "sh", "-c", "sed s/approve/deny/ /srv/approval"+verify).Refused(t)
		return
	}
	t.Errorf("the record has no decision on %s", id)
}
