//go:build lab && slow

package lab

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// typedOnPage matches the lines of the printed page that custodians type.
var typedOnPage = regexp.MustCompile(`(?m)^      (\S.*)$`)

// Custodians test their keys on every host by one command. Then brokers, agents and name service are dead, and somebody
// who never used pim-ssh types the lines on the printed page: within a minute they are root. Once the brokers run
// again, the entry waits for a review.
func TestPrintedBreakGlassInstructionsGiveRootDuringOutage(t *testing.T) {
	parallel(t)
	l := labtest.Up(t, "--hosts", "2")
	l.Exec(t, "desk", "install", "-o", "dave", "-m", "600", "/root/custodians/c1", "/root/custodians/c3",
		"/home/dave").Want(t, 0)
	drill := []string{"pim-ssh", "breakglass", "drill", "--all", "--key", "c1", "--key", "c3"}
	if output := l.As(t, "dave", drill...).Want(t, 0).Out; output != "db1: passed\nweb1: passed\n" {
		t.Errorf("%s", output)
	}
	for _, host := range []string{"db1", "web1"} {
		l.Exec(t, host, "systemctl", "is-active", "pim-hostd").Want(t, 0)
		l.Exec(t, host, "sh", "-c", "! systemctl is-active pim-breakglass-drill.timer").Want(t, 0)
	}
	wantOneDrill(t, l)
	l.Exec(t, "web1", "sh", "-c", // one key is enough here, because of an earlier line in sshd's configuration
		"printf 'Match User breakglass\n\tAuthenticationMethods publickey\n' >/etc/ssh/sshd_config.d/00-mine.conf && "+
			"systemctl reload ssh").Want(t, 0)
	l.AwaitSSHD(t, "web1")
	output := l.As(t, "dave", "pim-ssh", "breakglass", "drill", "web1", "--key", "c1", "--key", "c3")
	if output.Code != 1 || !strings.HasPrefix(output.Out, "web1: ") {
		t.Errorf("a host that one key opens passed: exit %d, %s%s", output.Code, output.Out, output.Err)
	}
	wait.Within(t, "policy check to name that host", timeout, func() bool {
		output = l.As(t, "dave", "sh", "-c", "pim-ssh policy show -o yaml >p.yaml && pim-ssh policy check p.yaml")
		return strings.Contains(output.Err, "break-glass on web1: breakglass_")
	})
	l.As(t, "dave", "pim-ssh", "breakglass", "kit", "--dir", "/tmp/break-glass").Want(t, 0)
	page := string(l.Get(t, "desk", "/tmp/break-glass/page.txt"))

	for _, machine := range []string{"b1", "db1", "web1"} {
		l.Kill(t, machine)
	}
	l.Exec(t, "desk", "sh", "-c",
		"cp /etc/hosts /root/hosts; echo >/etc/hosts; echo nameserver 192.0.2.1 >/etc/resolv.conf").Want(t, 0)
	begun := time.Now()
	custodians := l.BeginLab(t, "exec", "desk", "-t", "--", "env", "HOME=/root", "PS1=desk> ", "bash", "--norc")
	custodians.Expect(t, "desk> ", timeout)
	_, steps, _ := strings.Cut(page, "WHAT TO TYPE")
	steps, _, _ = strings.Cut(steps, "IT WORKED IF")
	for _, line := range typedOnPage.FindAllStringSubmatch(steps, -1) {
		typed := strings.ReplaceAll(strings.ReplaceAll(line[1], "/media/…/break-glass", "/tmp/break-glass"),
			"/media/…/", "/root/custodians/")
		custodians.Type(t, typed)
		switch {
		case strings.HasPrefix(typed, "ssh "):
			custodians.Expect(t, `Authenticated using "publickey" with partial success.`, timeout)
			custodians.Expect(t, "breakglass@db1:/$", timeout)
		case strings.HasPrefix(typed, "sudo "):
			custodians.Expect(t, "root@db1", timeout)
			custodians.Type(t, "echo $(id -un) after $SECONDS s; exit")
			custodians.Expect(t, "root after", timeout)
			// otherwise sudo's terminal reads the next line
			wait.Within(t, "the shell to ask again", timeout, func() bool {
				return strings.Count(custodians.Output(), "breakglass@db1:/$") == 2
			})
			custodians.Type(t, "exit")
			custodians.Expect(t, "Transferred", timeout)
		}
	}
	t.Logf("root by the page alone, and out again, in %v", time.Since(begun).Round(time.Second))
	custodians.Type(t, "exit")
	custodians.Wait(t, timeout)
	l.Exec(t, "desk", "test", "!", "-e", "/root/bg").Want(t, 0)

	enterByOtherWays(t, l, page)

	l.Do(t, "start", "b1")
	l.Do(t, "start", "db1")
	l.Exec(t, "desk", "cp", "/root/hosts", "/etc/hosts").Want(t, 0)
	wait.Within(t, "the entry in frank's inbox", timeout, func() bool {
		return strings.Contains(l.As(t, "frank", "pim-ssh", "inbox").Out, "e-4@db1")
	})
}
