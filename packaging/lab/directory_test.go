//go:build lab && slow

package lab

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/statement"
	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// directoryLab is a lab with an identity provider. db1 is Debian 13 with sssd. web1 is Debian 12, and has no accounts
// from the directory.
type directoryLab struct{ fullLab }

// TestSSOUsersNotListedInPolicyGetAccessThroughTheirGroups follows people whom only the directory knows. Each chapter
// needs those before it.
func TestSSOUsersNotListedInPolicyGetAccessThroughTheirGroups(t *testing.T) {
	labtest.InstallTrees(t, "directory")
	parallelFirst(t)
	s := directoryLab{fullLab{labtest.Up(t, "--directory", "--system", "web1=bookworm")}}
	s.Put(t, "desk", "/usr/local/bin/type-password", 0o755, []byte("#!/bin/sh\necho $USER-password\n"))
	for _, chapter := range []struct {
		sentence string
		run      func(*testing.T)
	}{
		{"hosts have no route to the provider", s.noRoute},
		{"login --check finds the set-up sound, and names a missing claim", s.checkSetUp},
		{"somebody in no group signs in and gets nothing", s.noGroup},
		{"a member asks, a listed key approves, and ssh and sudo work", s.member},
		{"a joiner needs no revision, and a second factor where the role says so", s.joiner},
		{"groups approve and audit", s.approverAndAuditor},
		{"a listed person is the same person by sign-in", s.oneUserWithTwoKeys},
		{"no spelling of a role's account becomes somebody's own", s.spellings},
		{"a grant opens the holder's own account, and makes it where it is missing", s.ownAccount},
		{"where own accounts take listed keys only, the directory's password opens none", s.listedKeysOnly},
		{"a window outlasts its key's withdrawal, and a new sign-in works", s.rotation},
		{"with the provider down windows go on, listed keys work, and messages name it", s.providerDown},
		{"an operator's block ends a window at once", s.block},
		{"after an unblock only a new authentication counts", s.unblock},
		{"the hook of the guide ends the root shells of leavers", s.hook},
		{"a thief with the hook's key gains nothing, and a steward undoes the blocks", s.stolenHook},
		{"100 000 more people change neither the policy nor a host's memory", s.crowd},
		{"two users log in on the day before a night on call", s.dayBeforeOnCall},
		{"a leaver's window ends with her sign-in, also with the brokers dead", s.leaver},
		{"whoever is on call gets root with ssh alone, and others wait for a human", s.onCall},
		{"the record verifies", s.verify},
	} {
		if !t.Run(chapter.sentence, chapter.run) {
			return
		}
	}
}

// ssoSessionJSON is the SSO session in the JSON output of whoami and show.
type ssoSessionJSON struct {
	Person, Subject string
	At, Until       time.Time
}

// login logs a user in with SSO through the lab's browser, and returns the session that whoami shows.
func (s directoryLab) login(t *testing.T, user string, flags ...string) ssoSessionJSON {
	t.Helper()
	s.pim(t, user, append([]string{"login", "--setup", "--timeout", "1m"}, flags...)...).Want(t, 0)
	var who struct {
		SignIn ssoSessionJSON `json:"sign_in"`
	}
	got := s.pim(t, user, "account", "whoami", "-o", "json").Want(t, 0)
	if err := json.Unmarshal([]byte(got.Out), &who); err != nil || who.SignIn.At.IsZero() {
		t.Fatalf("whoami shows no sign-in: %v\n%s", err, got.Out)
	}
	return who.SignIn
}

// change changes the directory with `lab directory`. It then waits two seconds, because `login --fresh` lets the
// provider reuse an authentication that is that recent.
func (s directoryLab) change(t *testing.T, args ...string) {
	t.Helper()
	before := statement.TimeOf(time.Now())
	s.Do(t, append([]string{"directory"}, args...)...)
	until(before, 2*time.Second)
}

// wantProviderRefuses checks that the identity provider refuses a user's login. It then kills pim-ssh login, which would
// keep waiting.
func (s directoryLab) wantProviderRefuses(t *testing.T, user string, flags ...string) {
	t.Helper()
	login := s.BeginLab(t, append([]string{"as", user, "--", "pim-ssh", "login"}, flags...)...)
	defer login.End()
	login.Expect(t, "the provider refuses "+user, timeout)
}

// awaitLogin waits until a user can log in to destination, ACCOUNT@HOST, with plain ssh.
func (s directoryLab) awaitLogin(t *testing.T, user, destination string) {
	t.Helper()
	account, _, _ := strings.Cut(destination, "@")
	var got labtest.Result
	// Wait longer than usual, because a host contacts the identity provider at most once a minute.
	if !wait.Poll(2*timeout, func() bool {
		got = s.ssh(t, user, destination, "id -un")
		return got.Out == account+"\n"
	}) {
		t.Fatalf("%s does not get in as %s: exit code %d\n%s%s", user, destination, got.Code, got.Out, got.Err)
	}
}

// byPassword runs a shell command over ssh in a user's own account on db1. It logs in with the directory password, which
// sssd checks.
func (s directoryLab) byPassword(t *testing.T, user, line string) labtest.Result {
	t.Helper()
	return s.As(t, user, "env", "SSH_ASKPASS=type-password", "SSH_ASKPASS_REQUIRE=force", "ssh", "-F", "none",
		"-o", "PreferredAuthentications=password", "-o", "NumberOfPasswordPrompts=1", "db1", line)
}

// keepSession leaves `sleep SECONDS` running in a user's session as postgres on db1, and returns a function that reports
// whether it still runs.
func (s directoryLab) keepSession(t *testing.T, user, seconds string) (runs func() bool) {
	t.Helper()
	s.awaitLogin(t, user, "postgres@db1")
	s.BeginLab(t, append([]string{"as", user, "--"}, sshLine("postgres@db1", "sleep "+seconds+"; true")...)...)
	s.awaitRunning(t, "db1", "sleep "+seconds)
	return func() bool { return len(s.running(t, "db1", "sleep "+seconds)) > 0 }
}

func (s directoryLab) tryRequest(t *testing.T, user, target string) labtest.Result {
	t.Helper()
	return s.pim(t, user, "request", target, "--for", "20m", "--why", t.Name(), "--no-wait")
}

// wantSaid fails the test unless a command printed all these words, however it wrapped its lines.
func wantSaid(t *testing.T, got labtest.Result, words ...string) {
	t.Helper()
	said := strings.Join(strings.Fields(got.Out+" "+got.Err), " ")
	for _, want := range words {
		if !strings.Contains(said, want) {
			t.Errorf("%q is missing in:\n%s%s", want, got.Out, got.Err)
		}
	}
}

func (s directoryLab) noRoute(t *testing.T) {
	for machine, code := range map[string]int{"db1": 1, "web1": 1, "b1": 0} {
		s.Exec(t, machine, "nc", "-z", "idp", "443").Want(t, code)
	}
}

func (s directoryLab) checkSetUp(t *testing.T) {
	subject := strings.TrimSpace(s.Do(t, "directory", "subject", "zoe").Out)
	wantSaid(t, s.pim(t, "zoe", "login", "--check").Want(t, 0), "subject "+subject, "person zoe@corp", "groups corp:dba")
	wantSaid(t, s.pim(t, "zoe", "account", "whoami").Refused(t), "pim-ssh login")

	checkWith := func(right, wrong string) labtest.Result {
		changed := strings.Replace(string(s.Get(t, "desk", "/home/dave/policy.yaml")), right, wrong, 1)
		s.Put(t, "desk", "/srv/wrong.yaml", 0o644, []byte(changed))
		return s.pim(t, "zoe", "login", "--check", "/srv/wrong.yaml")
	}
	wantSaid(t, checkWith("name: preferred_username", "name: upn").Want(t, 0), "warning: name", "no upn claim")
	wantSaid(t, checkWith("groups: groups", "groups: teams").Want(t, 1), "problem: groups", "no teams claim")
}

func (s directoryLab) noGroup(t *testing.T) {
	s.login(t, "yann")
	wantSaid(t, s.tryRequest(t, "yann", "db-admin@db1").Want(t, 4), "not eligible", "corp:dba")
	s.wantNoAccess(t, "yann", "db1", "postgres")
}

func (s directoryLab) member(t *testing.T) {
	zoe := s.login(t, "zoe")
	id := s.ask(t, "zoe", "db-admin@db1", "20m")
	s.wantNoAccess(t, "zoe", "db1", "postgres")
	wantSaid(t, s.pim(t, "carol", "inbox").Want(t, 0), "zoe@corp", "identified only by corp")
	wantSaid(t, s.pim(t, "carol", "approve", "--yes", id).Want(t, 0), zoe.Subject, "member of corp:dba",
		"identity provider corp only", "a compromised corp could request it as any member of corp:dba")
	s.awaitLogin(t, "zoe", "postgres@db1")
	s.awaitSuccess(t, "db1", "zoe", "sudo -n -u postgres true")
	got := s.byPassword(t, "zoe", "grep -c zoe /etc/passwd; sudo -n -u postgres id -un; sudo -n id").Want(t, 1)
	if got.Out != "0\npostgres\n" {
		t.Errorf("in her own account: %q\n%s", got.Out, got.Err)
	}
	s.wantNoAccess(t, "yann", "db1", "postgres")
	s.pim(t, "zoe", "cancel", grantOf(id)).Ended(t)
	s.wantNoAccess(t, "zoe", "db1", "postgres")
}

func (s directoryLab) joiner(t *testing.T) {
	s.wantProviderRefuses(t, "victor")
	s.Do(t, "directory", "add", "victor", "dba", "mfa")
	s.login(t, "victor")
	id := s.ask(t, "victor", "root@db1", "20m")
	wantSaid(t, s.pim(t, "carol", "approve", "--yes", id).Want(t, 0), ", with MFA")
	s.awaitLogin(t, "victor", "root@db1")
	s.pim(t, "victor", "cancel", grantOf(id)).Ended(t)
	wantSaid(t, s.pim(t, "victor", "account", "whoami").Want(t, 0), "policy revision 1,")
	wantSaid(t, s.tryRequest(t, "zoe", "root@db1").Want(t, 3), "requires an SSO login with MFA")
}

func (s directoryLab) approverAndAuditor(t *testing.T) {
	s.login(t, "xavier")
	s.login(t, "wanda")
	id := s.ask(t, "zoe", "web-deploy@web1", "20m")
	for _, other := range []string{"yann", "victor", "wanda", "carol"} {
		s.pim(t, other, "approve", "--yes", id).Refused(t)
	}
	wantSaid(t, s.pim(t, "xavier", "approve", "--yes", id).Want(t, 0), "a compromised corp could obtain this role alone")
	s.awaitLogin(t, "zoe", "deploy@web1")
	s.pim(t, "zoe", "cancel", grantOf(id)).Ended(t)
	wait.Within(t, "xavier's approval in what wanda reads", timeout, func() bool {
		return strings.Contains(s.pim(t, "wanda", "audit", "list").Want(t, 0).Out, "xavier@corp")
	})
	wantSaid(t, s.pim(t, "xavier", "audit", "list").Want(t, 3), "not an auditor")
}

// oneUserWithTwoKeys checks that one user cannot act as two. bob logs in with SSO from yann's desk account, and so with
// a key that the policy does not list. He must not be able to approve his own request with his listed key.
func (s directoryLab) oneUserWithTwoKeys(t *testing.T) {
	s.As(t, "yann", "env", "LAB_PERSON=bob", "pim-ssh", "login").Want(t, 0)
	id := s.ask(t, "yann", "db-admin@db1", "20m")
	wantSaid(t, s.pim(t, "bob", "approve", "--yes", id).Want(t, 3), "your own request")
	s.pim(t, "yann", "cancel", id).Want(t, 0)

	id = s.ask(t, "zoe", "db-admin@db1", "20m")
	s.pim(t, "yann", "approve", "--yes", id).Refused(t)
	s.pim(t, "bob", "deny", "--yes", id, "--why", "not now").Want(t, 0)
}

func (s directoryLab) spellings(t *testing.T) {
	for _, spelling := range []string{"POSTGRES", "postgres@corp"} {
		if uid := s.Exec(t, "db1", "id", "-u", spelling).Out; uid != "900\n" {
			t.Fatalf("sssd gives %s the uid %q, want that of postgres", spelling, uid)
		}
	}
	s.change(t, "account", "victor", "POSTGRES")
	s.login(t, "victor", "--fresh")
	wantSaid(t, s.tryRequest(t, "victor", "db-admin@db1").Refused(t), "names none that is usable")

	s.change(t, "account", "victor", "postgres@corp") // only a host can know that this name resolves to postgres
	s.login(t, "victor", "--fresh")
	id := s.grant(t, "victor", "db-admin@db1", "20m", "carol")
	s.awaitSuccess(t, "db1", "root", "journalctl -q -o cat -u pim-hostd | grep -q 'account refused.*"+id+"'")
	s.awaitLogin(t, "victor", "postgres@db1")
	s.ExecAs(t, "db1", "postgres", "sudo", "-n", "systemctl", "restart", "postgresql").Want(t, 1)
	s.pim(t, "victor", "cancel", id).Ended(t)
	s.change(t, "account", "victor", "victor")
}

func (s directoryLab) ownAccount(t *testing.T) {
	s.revise(t, "accounts: [postgres]\n", "accounts: [postgres]\n    own_account: open\n",
		"accounts: [deploy]\n", "accounts: [deploy]\n    own_account: create\n    sudo: [{as: deploy, commands: [ALL]}]\n")
	s.Exec(t, "web1", "id", "zoe").Refused(t)
	for _, way := range []struct{ role, host, approver, account string }{
		{"db-admin", "db1", "carol", "postgres"}, {"web-deploy", "web1", "xavier", "deploy"},
	} {
		own := "zoe@" + way.host
		s.ssh(t, "zoe", own, "true").Want(t, 255)
		id := s.grant(t, "zoe", way.role+"@"+way.host, "20m", way.approver)
		s.awaitLogin(t, "zoe", own)
		wait.Within(t, "sudo from "+own, timeout, func() bool {
			return s.ssh(t, "zoe", own, "sudo -n -u "+way.account+" id -un").Out == way.account+"\n"
		})
		s.ssh(t, "zoe", "yann@"+way.host, "true").Want(t, 255)
		s.pim(t, "zoe", "cancel", id).Ended(t)
		s.ssh(t, "zoe", own, "true").Want(t, 255)
	}
	s.Exec(t, "db1", "grep", "-q", "^zoe:", "/etc/passwd").Want(t, 1)
}

func (s directoryLab) listedKeysOnly(t *testing.T) {
	const line = "listed_keys_only: {hosts: any}\n"
	awaitPassword := func() {
		t.Helper()
		wait.Within(t, "zoe's password to open her account", timeout, func() bool {
			return s.byPassword(t, "zoe", "echo in").Out == "in\n"
		})
	}
	awaitPassword()
	s.revise(t, "roles:\n", line+"roles:\n")
	wait.Within(t, "the PAM module to refuse zoe's password", timeout, func() bool { // ssh also fails while sshd reloads
		return s.byPassword(t, "zoe", "echo in").Out != "in\n" &&
			s.Exec(t, "db1", "sh", "-c", "journalctl -q -o cat | grep -q 'pam_pim.*refused zoe'").Code == 0
	})
	id := s.grant(t, "zoe", "db-admin@db1", "20m", "carol")
	s.awaitLogin(t, "zoe", "zoe@db1")
	s.pim(t, "zoe", "cancel", id).Ended(t)
	s.revise(t, line, "")
	awaitPassword()
}

// rotation checks that zoe's open grant survives a rotation of the identity provider's signing key. It leaves that grant
// open.
func (s directoryLab) rotation(t *testing.T) {
	s.grant(t, "zoe", "db-admin@db1", "20m", "carol")
	runs := s.keepSession(t, "zoe", "7931")
	s.Do(t, "directory", "rotate")

	s.login(t, "victor", "--fresh")
	id := s.grant(t, "victor", "db-admin@db1", "20m", "carol")
	s.awaitLogin(t, "victor", "postgres@db1") // this shows that the broker and the host have replaced the old key
	s.pim(t, "victor", "cancel", id).Ended(t)
	wantSaid(t, s.tryRequest(t, "zoe", "web-deploy@web1").Want(t, 3), "pim-ssh login")

	s.ssh(t, "zoe", "postgres@db1", "true").Want(t, 0)
	s.Kill(t, "db1")
	s.Start(t, "db1")
	s.awaitLogin(t, "zoe", "postgres@db1")
	s.awaitSuccess(t, "db1", "zoe", "sudo -n -u postgres true")
	if !runs() {
		t.Error("zoe's session has ended")
	}
}

// providerDown checks what works while the identity provider is down. It deletes db1's copy of the provider's keys, as a
// reboot would. The provider hangs at first, so that the test can inspect the process that fetches the keys.
func (s directoryLab) providerDown(t *testing.T) {
	s.Exec(t, "idp", "systemctl", "kill", "--signal=STOP", "lab-provider").Want(t, 0)
	s.Kill(t, "db1")
	s.Exec(t, "db1", "rm", "/run/pim-ssh/provider-keys.json").Want(t, 0)
	s.Start(t, "db1")
	s.grant(t, "victor", "db-admin@db1", "20m", "carol")
	uidOf := func(program string) string {
		return strings.TrimSpace(s.Exec(t, "db1", "ps", "-o", "uid=", "-C", program).Out)
	}
	var fetcher string
	wait.Within(t, "pim-keyfetch on db1", 2*timeout, func() bool {
		fetcher = uidOf("pim-keyfetch")
		return fetcher != ""
	})
	if uplink := uidOf("pim-uplink"); slices.Contains([]string{"0", uplink}, fetcher) || uplink == "" {
		t.Errorf("pim-keyfetch has the uid %s, and pim-uplink %q", fetcher, uplink)
	}
	s.Kill(t, "idp")

	wantSaid(t, s.pim(t, "xavier", "login").Want(t, 69), "identity provider corp at https://idp is down")
	wait.Within(t, "host list to name the provider", 2*timeout, func() bool {
		return strings.Contains(s.pim(t, "dave", "host", "list").Err, "cannot fetch the keys of the identity provider corp")
	})
	var refused labtest.Result
	wait.Poll(timeout, func() bool { // retry, because ssh does not wait for the reason when brokers are slow
		refused = s.pim(t, "victor", "access", "ssh", "postgres@db1", "true").Want(t, 255)
		return strings.Contains(refused.Err, "the identity provider corp")
	})
	wantSaid(t, refused, "the identity provider corp")
	s.awaitLogin(t, "zoe", "postgres@db1")
	s.awaitSuccess(t, "db1", "zoe", "sudo -n -u postgres true")
	id := s.grant(t, "alice", "db-admin@db1", "20m", "carol")
	s.awaitLogin(t, "alice", "postgres@db1")
	s.pim(t, "alice", "cancel", id).Ended(t)

	s.Start(t, "idp")
	s.awaitLogin(t, "victor", "postgres@db1")
}

func (s directoryLab) block(t *testing.T) {
	runs := s.keepSession(t, "victor", "7932")
	s.pim(t, "carol", "block", "victor@corp", "--why", "no operator").Refused(t)
	s.pim(t, "dave", "block", "victor@corp", "--why", "INC-53").Want(t, 0)
	wait.Within(t, "the end of victor's session", timeout, func() bool { return !runs() })
	s.wantNoAccess(t, "victor", "db1", "postgres")
	s.pim(t, "victor", "login", "--fresh")
	wantSaid(t, s.tryRequest(t, "victor", "db-admin@db1").Refused(t), "blocked")
	s.ssh(t, "zoe", "postgres@db1", "true").Want(t, 0)
}

// crowd checks that 100 000 more users in the directory do not enlarge the policy or the agent. The last of them logs in
// from wanda's desk account.
func (s directoryLab) crowd(t *testing.T) {
	// In KiB: the garbage collector's normal variation, and about the size of the users' names and subjects alone.
	const most = 5 << 10
	measure := func() (policy, standing string, memory int) {
		s.awaitSuccess(t, "db1", "root", "pim-hostd doctor")
		standing = s.Exec(t, "db1", "pim-hostd", "standing").Want(t, 0).Out
		status := s.Exec(t, "db1", "sh", "-c", "grep RssAnon /proc/$(systemctl show -P MainPID pim-hostd)/status").Want(t, 0)
		if _, err := fmt.Sscanf(status.Out, "RssAnon: %d kB", &memory); err != nil {
			t.Fatalf("cannot parse the agent's memory use: %v: %s", err, status.Out)
		}
		return s.Exec(t, "db1", "sh", "-c", "cat /var/lib/pim-ssh/host/policy/*").Want(t, 0).Out, standing, memory
	}
	policy, standing, before := measure()
	s.Do(t, "directory", "crowd", "100000")
	s.As(t, "wanda", "env", "LAB_PERSON=p100000", "pim-ssh", "login").Want(t, 0)
	id := s.grant(t, "wanda", "db-admin@db1", "20m", "carol")
	s.awaitLogin(t, "wanda", "p100000@db1")
	s.ssh(t, "wanda", "p100000@db1", "sudo -n -u postgres true").Want(t, 0)
	policyAfter, standingAfter, after := measure()
	t.Logf("the policy's chain has %d bytes before and %d after; the agent has %d KiB before and %d after",
		len(policy), len(policyAfter), before, after)
	if policyAfter != policy || after-before > most {
		t.Error("the policy has changed, or the agent has grown")
	}
	if standingAfter != standing {
		t.Errorf("the standing privileges were\n%sand are\n%s", standing, standingAfter)
	}
	s.pim(t, "wanda", "cancel", id).Ended(t)
}

func (s directoryLab) leaver(t *testing.T) {
	last := s.login(t, "zoe", "--fresh")
	s.change(t, "remove", "zoe")
	wait.Within(t, "sssd to forget zoe", timeout, func() bool { return s.Exec(t, "db1", "id", "zoe").Code != 0 })
	s.byPassword(t, "zoe", "true").Want(t, 255)

	// The provider gives her browser's session a new token with her old group, but with the original time of her login.
	if again := s.login(t, "zoe"); !again.Until.Equal(last.Until) {
		t.Errorf("her browser's session moves the end of her sign-in from %s to %s", last.Until, again.Until)
	}
	id := s.grant(t, "zoe", "db-admin@db1", "2h", "carol")
	s.wantProviderRefuses(t, "zoe", "--fresh")

	runs := s.keepSession(t, "zoe", "7933")
	lasts := (time.Since(last.At) + timeout + 15*time.Second).Truncate(time.Second)
	end := last.At.Add(lasts)
	s.revise(t, "lasts: 8h", fmt.Sprintf("lasts: %ds", lasts/time.Second))
	s.awaitSuccess(t, "db1", "root", fmt.Sprintf("systemctl show -P NextElapseUSecRealtime pim-%s-end.timer | grep -q '%s'",
		id, end.UTC().Format(time.DateTime)))
	// Fetch a new certificate, because hosts refuse one that outlasts the shortened grant.
	s.pim(t, "zoe", "access", "cert", id).Want(t, 0)
	s.Kill(t, "b1")
	got := s.ssh(t, "zoe", "postgres@db1", "true")
	if wasRunning := runs(); (got.Code != 0 || !wasRunning) && time.Now().Before(end.Add(-endsBy)) {
		t.Errorf("before its end, with the broker dead: her session runs: %v; ssh exits %d\n%s", wasRunning, got.Code, got.Err)
	}
	s.pim(t, "carol", "inbox").Want(t, 69)

	until(statement.TimeOf(end), endsBy)
	if runs() {
		t.Errorf("her session outlives her sign-in, which ended at %s", end)
	}
	s.ssh(t, "zoe", "postgres@db1", "true").Want(t, 255)
	s.Start(t, "b1")
	s.wantProviderRefuses(t, "zoe")
	wantSaid(t, s.tryRequest(t, "zoe", "db-admin@db1").Refused(t), "pim-ssh login")
}

func (s directoryLab) verify(t *testing.T) {
	var got labtest.Result
	wait.Poll(timeout, func() bool { // retry, because the broker has just started
		got = s.pim(t, "frank", "audit", "verify")
		return got.Code != 69
	})
	// The four refused messages are the request in spellings and the three blocks in stolenHook.
	wantSaid(t, got.Want(t, 0), "b1: verified", "shows 4 signed messages that the brokers refused")
}
