//go:build lab && slow

package lab

import (
	"regexp"
	"strings"
	"testing"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// wantOneDrill checks that the four break-glass logins of a drill on two hosts raise a single alert and need a single
// review.
func wantOneDrill(t *testing.T, l *labtest.Lab) {
	t.Helper()
	wait.Within(t, "the entries of the drill", timeout, func() bool {
		return strings.Contains(l.As(t, "frank", "pim-ssh", "inbox").Out, "4 logins with break-glass keys")
	})
	alerts := l.As(t, "frank", "pim-ssh", "alerts", "-o", "json").Out
	if strings.Count(alerts, `"rule":"breakglass"`) != 1 || strings.Contains(alerts, `"severity":"critical"`) ||
		!strings.Contains(alerts, "drill, announced by dave") {
		t.Errorf("the drill rang %s", alerts)
	}
}

// commandUnder returns the first command after a heading of the printed page, with the lab's key files.
func commandUnder(page, heading string) string {
	_, section, _ := strings.Cut(strings.ReplaceAll(page, "\\\n      ", ""), heading)
	return strings.ReplaceAll(typedOnPage.FindStringSubmatch(section)[1], "~/bg/c", "/root/custodians/c")
}

// enterByOtherWays follows the printed page's instructions for a bastion, and for a host whose key is not in the
// break-glass kit.
func enterByOtherWays(t *testing.T, l *labtest.Lab, page string) {
	t.Helper()
	db1 := regexp.MustCompile(`(?m)^  db1 +(SHA256:\S+) +(\S+)`).FindStringSubmatch(page)
	fingerprint := db1[1]
	address := db1[2]
	web1 := regexp.MustCompile(`(?m)^  web1 +SHA256:\S+ +(\S+)`).FindStringSubmatch(page)[1]

	// web1 is the bastion. Jump through it first with an ordinary account, and then with the custodians' keys.
	l.Exec(t, "desk", "sh", "-c", "mkdir -p /root/.ssh && cd /root/.ssh && ssh-keygen -q -t ed25519 -N '' -f jump && "+
		`printf 'Host bastion\nHostName %s\nIdentityFile ~/.ssh/jump\nStrictHostKeyChecking accept-new\n' `+web1+
		" >config").Want(t, 0)
	l.Exec(t, "web1", "sh", "-c", "rm /etc/ssh/sshd_config.d/00-mine.conf && systemctl reload ssh && "+
		`useradd -m -p '*' jumper && mkdir ~jumper/.ssh && echo "$0" >~jumper/.ssh/authorized_keys`,
		string(l.Get(t, "desk", "/root/.ssh/jump.pub"))).Want(t, 0)
	l.AwaitSSHD(t, "web1")
	for _, bastion := range []string{"jumper@bastion", "web1"} {
		typed := strings.Replace(commandUnder(page, "THROUGH A BASTION"), "YOU@BASTION", bastion, 1)
		got := l.Exec(t, "desk", "sh", "-c", "cd /tmp/break-glass && "+typed+` 'sudo -n id -un; echo $SSH_CLIENT'`)
		if !strings.HasPrefix(got.Want(t, 0).Out, "root\n"+web1+" ") {
			t.Errorf("%s did not reach root through the bastion:\n%s%s", typed, got.Out, got.Err)
		}
	}

	got := l.As(t, "dave", "sh", "-c",
		`echo 'echo from $SSH_CLIENT' | pim-ssh breakglass open db1 --via web1 --key c1 --key c3`).Want(t, 0)
	if !strings.Contains(got.Out, "from "+web1+" ") {
		t.Errorf("breakglass open --via web1:\n%s%s", got.Out, got.Err)
	}

	custodians := l.BeginLab(t, "exec", "desk", "-t", "--", "env", "HOME=/root", "sh", "-c",
		strings.Replace(commandUnder(page, "IF THE SERVER IS NEWER"), "ADDRESS", address, 1)+
			" 'echo $(sudo -n id -un) is in'")
	custodians.Expect(t, "[fingerprint])?", timeout)
	custodians.Type(t, fingerprint)
	custodians.Expect(t, "root is in", timeout)
	custodians.Wait(t, timeout)
}
