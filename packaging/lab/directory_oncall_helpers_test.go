//go:build lab && slow

package lab

import (
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/lab/pagerdutytest"
	"pim-ssh/packaging/test/wait"
)

// dayBeforeOnCall creates the users olga and nick, and logs them in with SSO from the desk accounts of yann and wanda.
// Their sessions expire when the leaver test shortens the session length.
func (s directoryLab) dayBeforeOnCall(t *testing.T) {
	for desk, user := range map[string]string{"yann": "olga", "wanda": "nick"} {
		s.Do(t, "directory", "add", user, "dba", "mfa")
		s.As(t, desk, "env", "LAB_PERSON="+user, "pim-ssh", "login", "--setup").Want(t, 0)
	}
}

// onCall checks the example on-call bot. olga and nick both request root, and the bot approves only olga, who is on call
// at the first level.
func (s directoryLab) onCall(t *testing.T) {
	shiftEnd := time.Now().Add(20 * time.Minute)
	pagerDuty := &pagerdutytest.Mock{OnCalls: append(pagerdutytest.Crowd("PABC123"),
		pagerdutytest.OnCall{Email: "olga@corp.example", Policy: "PABC123", Level: 1, End: shiftEnd},
		pagerdutytest.OnCall{Email: "nick@corp.example", Policy: "PABC123", Level: 2})}
	warnings := func() int {
		got := s.As(t, "dave", "sh", "-c", "pim-ssh policy check policy.yaml 2>&1; pim-ssh doctor 2>&1").Out
		return len(regexp.MustCompile(`(?m)warning:|^\d+\. `).FindAllString(got, -1))
	}
	// Wait for the host to reconnect, because the broker has just started.
	s.awaitSuccess(t, "db1", "root", "pim-hostd doctor")
	before := warnings()
	s.setUpOnCallBot(t, pagerDuty)
	if after := warnings(); after > before {
		t.Errorf("policy check and doctor had %d warnings, and have %d with the bot", before, after)
	}

	sshAsRoot := func(desk, user string) *labtest.Session {
		wantSaid(t, s.tryRequest(t, desk, "root@db1").Refused(t), "pim-ssh login") // the SSO session has expired
		session := s.Begin(t, desk, "env", "LAB_PERSON="+user, "ssh", "root@db1")
		session.Expect(t, "enter a reason", timeout)
		session.Type(t, "INC-66 the database is down")
		return session
	}
	wantRoot := func(session *labtest.Session) {
		session.Expect(t, "root@db1:~#", timeout)
		session.Type(t, "id; exit")
		wantSaid(t, session.Wait(t, timeout).Want(t, 0), "uid=0(root)")
		t.Log(session.Output())
	}

	olga := sshAsRoot("yann", "olga")
	typed := time.Now()
	wantRoot(olga)
	t.Logf("from the reason to a root shell: %s", time.Since(typed))
	if alerts := s.pim(t, "dave", "alerts", "--all", "--json").Want(t, 0).Out; strings.Contains(alerts, "pim-ssh-oncall approved") {
		t.Errorf("the bot's approval raised an alert:\n%s", alerts)
	}

	nick := sshAsRoot("wanda", "nick")
	notOnCall := regexp.MustCompile(`(r-\w+): not approved: nick@corp is not on call`)
	var logged []string
	wait.Within(t, "the bot to leave nick's request", timeout, func() bool {
		logged = notOnCall.FindStringSubmatch(s.Journal(t, "desk", "pim-ssh-oncall"))
		return logged != nil
	})
	if state := s.showJSON(t, "carol", logged[1])["state"]; state != "pending" || nick.Ended() {
		t.Fatalf("nick's request is %s:\n%s", state, nick.Output())
	}
	s.approve(t, logged[1], "carol")
	wantRoot(nick)
	t.Log(s.Journal(t, "desk", "pim-ssh-oncall"))

	s.Exec(t, "desk", "systemctl", "disable", "--now", "pim-ssh-oncall").Want(t, 0)
}

// setUpOnCallBot starts the PagerDuty mock, and installs the bot on desk with the commands of integrate/on-call.md.
func (s directoryLab) setUpOnCallBot(t *testing.T, pagerDuty http.Handler) {
	var listener net.Listener
	s.Inside(t, func() (err error) {
		listener, err = net.Listen("tcp", labtest.Gateway+":0")
		return err
	})
	server := &http.Server{Handler: pagerDuty}
	go server.Serve(listener)
	t.Cleanup(func() { server.Close() })

	read := func(path string) []byte {
		data, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return data
	}
	program := filepath.Join(t.TempDir(), "bot")
	tool(t, "sh", "-c", `cd ../examples/oncall && CGO_ENABLED=0 go build -o "$0" *.go`, program)
	s.Put(t, "desk", "/root/pim-ssh-oncall", 0o755, read(program))
	s.Put(t, "desk", "/root/pim-ssh-oncall.service", 0o644, read("../examples/oncall/pim-ssh-oncall.service"))

	blocks := fencedBlock.FindAllStringSubmatch(string(read("../doc/integrate/on-call.md")), -1)
	key := s.Exec(t, "desk", "sh", "-ec", "cd /root\n"+blocks[0][2]).Want(t, 0).Out
	forSteward := strings.NewReplacer("ssh-ed25519 AAAA...", strings.TrimSpace(key), "policy edit", "policy edit --yes")
	s.As(t, "dave", "sh", "-ec", forSteward.Replace(blocks[1][2])).Want(t, 0)
	config := strings.NewReplacer("https://api.pagerduty.com", "http://"+listener.Addr().String(),
		"zoe", "olga", `"bob"`, `"nick@corp"`, "bob", "nick").Replace(blocks[2][2])
	s.Put(t, "desk", "/etc/pim-ssh-oncall/config.json", 0o644, []byte(config))
	s.Put(t, "desk", "/etc/pim-ssh-oncall/token", 0o644, []byte(pagerdutytest.Token+"\n"))
	s.Exec(t, "desk", "sh", "-ec", "cd /root; cp ~dave/chain .\n"+blocks[3][2]).Want(t, 0)
}
