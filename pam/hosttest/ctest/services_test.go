//go:build root

package ctest

import (
	"encoding/base64"
	"strings"
	"testing"
)

const (
	all     = " account open close"
	passes  = "ok; ok; ok"
	refused = "ask A; denied"
	member  = " /run/pim-ssh/members/alice/ "
)

// certificate is the part of a script for a login with a certificate that names a grant.
var certificate = " keys=publickey%20cert%20" + base64.StdEncoding.EncodeToString([]byte("for "+principal)) + " "

func TestLoginsToRoleAccountsOrWithGrantCertificateNeedGrant(t *testing.T) {
	const expected = " /run/pim-ssh/logins/alice= /run/pim-ssh/logins/postgres= "
	run(t, "", []scenario{
		{"an ordinary account", all, passes},
		{"a role's account", "user=postgres account close open", refused + "; ask C; ok; ask O; exit 1"},
		{"with a grant", "user=postgres answer=allow" + all, "ask A; ok; ask O; ok; ask C; ok"},
		{"on a host that observes", observing + all, "ask A; ok; ask O; ok; ask C; ok"},
		{"a grant's certificate for any account", certificate + all, "ok; ask O+keys; exit 1"},
		{"the same through a renamed sshd", "service=sshd2" + certificate + all, "ok; ask O+keys; exit 1"},
		{"su inside such a login", "service=su uid=61001" + certificate + all, passes},
		{"keys are sent only with the session", "user=postgres" + certificate + "account", refused},
		{"keys that cannot be checked", "keys=x fail=strdup open", "log refused:; exit 1"},
		{"only sshd checks for blocked keys", "service=su keys=x fail=strdup open", "ok"},
		{"a password for a role's account", "service=ftp user=postgres" + all, refused + "; ok; ok"},
		{"a password for another account", "service=ftp" + all, passes},
		{"a password on a host that observes", "service=ftp user=postgres" + observing + all, passes},
		{"an expected login is refused", expected + "user=postgres account", refused},
		{"an expected login needs no grant", expected + "account", "ask A; ok"},
		{"only sshd expects logins", expected + "service=ftp account", "ok"},
		{"an unknown argument", "arg=debug user=postgres" + all, "denied; denied; ok"},
		{"an unknown argument beside a known one", "arg=inside arg2=debug" + all, "denied; denied; ok"},
		{"another state directory", "arg=state=/s /s/alice= account", refused},
		{"another directory of members", "arg=members=/m /m/alice/ account", refused},
	})
}

func TestSudoDoasAndPkexecAreCheckedAgainstGrants(t *testing.T) {
	const user = " uid=61001 "
	run(t, "", []scenario{
		{"sudo", sudo + all, refused + "; ask O; denied; ask C; ok"},
		{"sudo by root", "service=sudo" + all, passes},
		{"sudo that is root only by open_session", sudo + "account uid=0 open", refused + "; ask O; denied"},
		{"sudo asks for no password", sudo + "auth", "error pim-ssh: no grant; maxtries"},
		{"unless the host observes", sudo + observing + "auth", "ignored"},
		{"other services do", "auth", "ignored"},
		{"doas", "service=doas" + user + all, refused + "; ok; ok"},
		{"doas by root", "service=doas" + all, passes},
		{"pkexec", "service=polkit-1" + user + all, refused + "; ask O; denied; ok"},
		{"pkexec by root", "service=polkit-1 user=root" + all, refused + "; ok; ok"},
		{"pkexec as a role's account", "service=polkit-1 started_by=61001 user=postgres open", "ask O; denied"},
		{"pkexec by root as a role's account", "service=polkit-1 user=postgres open", "ok"},
		{"pkexec as another account", "service=polkit-1 started_by=61001 open", "ok"},
		{"run0", "service=systemd-run0 user=root sudo_uid=61001" + all, refused + "; ok; ok"},
		{"run0 by nobody known", "service=systemd-run0 user=root account", refused},
		{"run0 by root", "service=systemd-run0 user=root sudo_uid=0" + all, passes},
		{"run0's shell", "service=systemd-ptybroker-shell user=root sudo_uid=61001" + all, refused + "; ok; ok"},
		{"run0's shell by root", "service=systemd-ptybroker-shell user=root sudo_uid=0" + all, passes},
		{"run0 as another account", "service=systemd-run0" + all, passes},
		{"run0 on a host that observes", "service=systemd-run0" + observing + "account", "ask A; ok"},
		{"su to a role's account", "service=su user=postgres" + user + all, refused + "; ok; ok"},
		{"su by root", "service=su user=postgres" + all, passes},
		{"su to another account", "service=su" + user + all, passes},
		{"a job of a role's account", "service=cron user=postgres" + all, passes},
		{"a job with a grant's group", "service=cron" + member + all, refused + "; ok; ok"},
		{"the same on a host that observes", "service=cron" + member + observing + all, passes},
		{"a job of custodians", "service=cron user=breakglass" + all, refused + "; ok; ok"},
		{"that on a host that observes", "service=cron user=breakglass" + observing + all, passes},
	})
}

func TestSudoPromptsForPasswordOnlyIfAccountKeepsItsSudoersRules(t *testing.T) {
	const (
		keeps      = state + "/.keeps-sudoers-"
		noPassword = "error pim-ssh: no grant; maxtries"
	)
	longest := strings.Repeat("a", 255-len(keeps))
	run(t, sudo, []scenario{
		{"an account that keeps them", keeps + "alice= auth", "ignored"},
		{"another caller", keeps + "alice= ruser=postgres auth", noPassword},
		{"the longest name", keeps + longest + "= ruser=" + longest + " auth", "ignored"},
		{"a longer name that begins with it", keeps + longest + "= ruser=" + longest + "a auth", noPassword},
	})
}

func TestLoginsWaitBrieflyForTheGroupsOfANewGrant(t *testing.T) {
	const marker = "/run/pim-ssh/joining/alice"
	writtenAt := func(second string) string { return "written=" + second + ":" + marker + " " }
	run(t, marker+"=", []scenario{
		{"until the agent removes its marker", writtenAt("0") + "fail=lstat:11:ENOENT account", "ok; waited 200 ms"},
		{"until the marker is ten seconds old", writtenAt("-9") + "account", "ok; waited 1000 ms"},
		{"ten seconds at most after the clock was set back", writtenAt("5") + "account", "ok; waited 10000 ms"},
		{"not for an old marker", writtenAt("-10") + "account", "ok"},
		{"not for one far in the future", writtenAt("10") + "account", "ok"},
		{"not in another service", writtenAt("0") + "service=ftp account", "ok"},
	})
}

func TestAccountThatNeedsAGrantIsRecognisedByItsNameOrItsUID(t *testing.T) {
	longest := strings.Repeat("a", 128)
	known := func(name string) string {
		return " /etc/directory=" + name + ":x:7000:7000::/:/bin/sh%0a user=" + name + " "
	}
	tooLong := strings.Repeat("/.", 2044) // with a name behind it
	run(t, "", []scenario{
		{"another name of its uid", "user=pg2 account", refused},
		{"a second name that is listed itself", state + "/ali= user=ali account", refused},
		{"another name of uid 0", "user=toor account", refused},
		{"uid 0 unless root is listed", "-" + state + "/root user=toor account", "ok"},
		{"an unknown name", "user=ghost account", refused},
		{"an unknown uid", "fail=getpwuid account", refused},
		{"no name", known("") + "account", refused},
		{"the longest name", known(longest) + "account", "ok"},
		{"a longer name", known(longest+"a") + "account", refused},
		{"a leading dot", known(".a") + "account", refused},
		{"a slash", known("a/b") + "account", refused},
		{"a state directory that is a file", observing + state + "= account", refused},
		{"one that is a dangling link", observing + state + ">/nowhere account", refused},
		{"one behind a loop", "/loop>/loop arg=state=/loop/x account", refused},
		{"an entry that cannot be read", "service=ftp fail=lstat:5 account", refused},
		{"a directory that then cannot be read", "service=ftp fail=lstat:6 account", refused},
		{"a path that is too long", "arg=state=" + tooLong + "/s /s/ account", refused},
		{"a path that just does not fit", "arg=state=" + tooLong[2:] + "/run account", refused},

		{"a member of a grant's group", member + "account", refused},
		{"a member by another spelling", "/run/pim-ssh/members/ali/ user=ALI service=cron account", refused},
		{"a member by another name", member + "user=ali service=cron account", refused},
		{"a member whom the name service lost", member + "fail=getpwnam service=cron account", refused},
		{"members that cannot be read", "/run/pim-ssh/members= service=cron account", refused},
		{"members behind a long path", "arg=members=" + tooLong[2:] + "/run service=cron account", refused},
		{"the longest member", "/run/pim-ssh/members/" + longest + "/ service=cron account user=" + longest +
			" account",
			"ok; " + refused},
		{"invalid names are no members", member + "/run/pim-ssh/members/alice/x/ /run/pim-ssh/members/a" + longest +
			"/ service=cron user= account user=. account user=alice/x account user=a" + longest + " account",
			"ok; ok; ok; ok"},
		{"an unknown uid is no member", member + "user=ali fail=getpwuid service=cron account", "ok"},
	})
}

func TestUsersOwnAccountsAcceptOnlyLoginsThatPolicyAllows(t *testing.T) {
	const (
		keysDir   = " /etc/ssh/pim-ssh-own-keys/"
		listed    = keysDir + "alice=type%20OTHER%0atype%20MINE%0atype%20LAST%0a "
		made      = " /etc/pim-ssh-accounts/61001= "
		key       = " keys=publickey%20type%20"
		directory = keysDir + ".directory=carol:%0abobby:%0a /etc/directory=bob:x:7000:1::/:/%0acarol:x:7001:1::/:/%0a "
		keysOnly  = "log refused alice: this account accepts; error"
		grantOnly = "log refused alice: this account was created; error"
		closed    = "log; error; exit 1"
	)
	zoe := func(uid, comment string) string {
		return "/etc/passwd=zoe:x:" + uid + ":1:" + strings.ReplaceAll(comment, " ", "%20") + ":/:/%0a user=zoe open"
	}
	run(t, "", []scenario{
		{"a listed key", listed + key + "MINE" + all, passes},
		{"a listed key among others", listed + key + "A%0apublickey%20type%20MINE%0apassword open", "ok"},
		{"another key", listed + key + "HERS" + all, "ok; " + keysOnly + "; exit 1"},
		{"a longer key", listed + key + "AAAAAAAAAAAAAAAAAAAAAAAAMINE open", closed},
		{"the end of a listed key", listed + "keys=publickey%20MINE open", closed},
		{"a listed key by another method", listed + "keys=hostbased%20type%20MINE open", closed},
		{"a password", listed + "open", closed},
		{"keys that cannot be checked", listed + key + "MINE fail=strdup:3 open", closed},
		{"a certificate that cannot be checked", listed + key + "MINE fail=strdup:2 fail=strdup:2 open",
			"ask O+keys; exit 1"},
		{"a grant's certificate", listed + certificate + "answer=allow open", "ask O+keys; ok"},
		{"a listed key in another service", listed + key + "MINE service=ftp" + all, keysOnly + "; denied; ok; ok"},
		{"a certificate in another service", listed + certificate + "service=ftp account", keysOnly + "; denied"},
		{"su", listed + "service=su uid=61001 account", keysOnly + "; denied"},
		{"su by root", made + "service=su account", "ok"},
		{"chsh", made + "service=chsh uid=61001 account", "ok"},
		{"a job", listed + "service=cron account", "ok"},
		{"a host that observes", listed + observing + "service=ftp account", "ok"},
		{"an account that a role gives", listed + state + "/alice= service=ftp account", refused},
		{"an account without a list", listed + "user=postgres -" + state + "/postgres open", "ok"},
		{"another name of the uid", listed + "user=ali open", closed},
		{"another spelling", keysDir + "ali= user=ALI open", closed},
		{"a list for that spelling", keysDir + "ALI= user=ALI open", closed},
		{"a name that leads to another file", keysDir + "a/b=" + keysDir + ".a= /etc/directory=" +
			"a/b:x:7:7::/:/%0a.a:x:8:8::/:/%0a:x:9:9::/:/%0a service=ftp user=a/b account user=.a account user= account",
			refused + "; " + refused + "; " + refused},
		{"a uid without a name", keysDir + "x= fail=getpwuid:1 open", "ok"},
		{"an unknown account", listed + "user=ghost service=cron account", "ok"},

		{"a created account", made + listed + key + "MINE open", grantOnly + "; exit 1"},
		{"a job of a created account", made + "service=cron account", "log; denied"},
		{"unless the host observes", made + observing + "service=cron account", "ok"},
		{"even if a role gives it", made + state + "/alice= service=cron account", "log; denied"},
		{"one whose binding is lost", zoe("2010000000", "made by pim-ssh"), closed},
		{"the same with the last uid", zoe("2147483647", "made by pim-ssh"), closed},
		{"a lower uid", zoe("60000", "made by pim-ssh"), "ok"},
		{"the lowest uid of account_uids", zoe("60001", "made by pim-ssh"), closed},
		{"another comment", zoe("2010000000", "Zoe"), "ok"},
		{"a name that it begins with", "/etc/passwd=zoe:x:2010000000:1:made%20by%20pim-ssh:/:/%0azo:x:7:7::/:/%0a" +
			"ann:x:8:8::/:/%0a user=zo open user=ann open", "ok; ok"},

		{"a user from the directory", directory + "user=bob open", closed},
		{"with a key of a created account", directory + "/etc/pim-ssh-accounts/ user=bob" + key + "MINE open", closed},
		{"an exception", directory + "user=carol open", "ok"},
		{"a local account", directory + "open", "ok"},
		{"one that a user from the directory had", directory +
			"/var/lib/pim-ssh/directory-accounts/alice= open", closed},
		{"a directory that the policy leaves alone", directory + "-" + keysDir[1:] + ".directory user=bob open", "ok"},
	})
}

func TestUserSeesTheAgentsMessagesUnlessPAMIsToldToBeSilent(t *testing.T) {
	run(t, sudo, []scenario{
		{"a reason, in printable characters", "answer=explain silent account", "ask A; error no grant; denied"},
		{"a remark", "answer=remark account", "ask A; info 5m left; ok"},
		{"no remark if silent", "answer=remark silent account", "ask A; ok"},
		{"pkexec has no conversation", "service=polkit-1 answer=explain account", "ask A; no grant; denied"},
		{"nothing on a host that observes", observing + "answer=explain account", "ask A; ok"},
	})
}

func TestBreakGlassLoginIsRefusedIfItsTimeLimitCannotBeSetUp(t *testing.T) {
	const (
		unit      = "0::/system.slice/pim-breakglass@7.service%0a "
		inUnit    = " /proc/self/cgroup=" + unit
		custodian = " arg=breakglass user=breakglass /proc/self/cgroup.next=" + unit
		console   = " service=login user=root tty=tty1 "
		entered   = "enter breakglass(); ok"
		failed    = "log refused the login; exit 1"
		selinux   = " /sys/fs/selinux/enforce= "
	)
	scenarios := []scenario{
		{"custodians", custodian + all, "ok; " + entered + "; ok"},
		{"their keys are saved", custodian + "keys=k open", "enter breakglass(k); ok"},
		{"their login uid is set", custodian + "/proc/self/loginuid= open",
			"enter; /proc/self/loginuid 61020; ok"},
		{"also if their account is unknown", custodian + "/proc/self/loginuid= fail=getpwnam open", entered},
		{"enter leaves the shell's domain", custodian + selinux + "/proc/self/attr/exec= open",
			"enter; /proc/self/attr/exec 0; ok"},
		{"both without a standard input", custodian + selinux +
			"/proc/self/loginuid= /proc/self/attr/exec= drop=0 open",
			"closes 0; enter; /proc/self/loginuid 61020; /proc/self/attr/exec 0; closes 0; ok"},
		{"only with SELinux", custodian + "/proc/self/attr/exec= open", entered},
		{"a signal while enter runs", custodian + "fail=waitpid:1:EINTR open", entered},
		{"a caller that ignores SIGCHLD", console + "fail=waitpid:0:ECHILD fail=sanitize open", "ok; left a child"},
		{"no time limit", "arg=breakglass user=breakglass open", "enter; " + failed},
		{"no process", custodian + "fail=fork trace=waitpid open", failed},
		{"descriptors that enter would inherit", custodian + "fail=sanitize open", failed},
		{"another account", "arg=breakglass" + inUnit + all, "ignored; ignored; ignored"},
		{"custodians' sudo", sudo + "ruser=breakglass" + inUnit + all, passes},
		{"outside their unit", sudo + "ruser=breakglass account", refused},
		{"another user's sudo in it", sudo + inUnit + "account", refused},
		{"a user's own unit of that name", sudo + "ruser=breakglass /proc/self/cgroup=0::/user@1.service/" +
			"pim-breakglass@7.service%0a account", refused},
		{"another service with a long name", sudo + "ruser=breakglass /proc/self/cgroup=0::/pim-brokerd-and-more." +
			"service%0a account", refused},
		{"a line that is cut off", sudo + "ruser=breakglass" + strings.TrimSuffix(inUnit, "%0a ") + " account",
			refused},
		{"their unit is no grant's", "arg=inside user=breakglass" + inUnit + all, "ignored; ok; ok"},
		{"nor is it a grant's session", sudo + inUnit + "answer=session account answer=deny open",
			"ask A; ok; ask O; denied"},

		{"root at the console", console + all, "ok; enter console(tty1); ok; ok"},
		{"a policy that refuses it", console + state + "/.console-refused=" + all, refused + "; ok; ok"},
		{"a host that observes", console + observing + all, passes},
		{"another service", console + "service=ftp account", refused},
		{"another name", console + "user=toor account", refused},
		{"another machine", console + "rhost=192.0.2.7 account", refused},
		{"a state directory with too long a path", console + "arg=state=" + strings.Repeat("/", 4076) +
			"run /run/root= " +
			"account", refused},
	}
	for _, tty := range []string{"/dev/ttyS0", "a0", "zs0"} {
		scenarios = append(scenarios, scenario{"the terminal " + tty, console + "tty=" + tty + " account", "ok"})
	}
	for _, tty := range []string{"", "pts/0", "/dev/pts/0", "UNKNOWN", "tty??", "/dev/tty", "ptmx", "/run/tty1", "~"} {
		scenarios = append(scenarios, scenario{"the terminal " + tty, console + "tty=" + tty + " account", refused})
	}
	run(t, "", scenarios)
}

func TestOurCACertificateNeedsGrantEvenWhenAllocationFails(t *testing.T) {
	ca := strings.Repeat("OURS", 17)
	scenarios := []scenario{
		{"an sshd with another service name", "service=sshd2 open", "log; exit 1"},
		{"another key", "keys=publickey%20type%20MINE open", "ok"},
	}
	for _, call := range []string{"2", "3", "4"} {
		scenarios = append(scenarios, scenario{"allocation " + call, "fail=strdup:" + call + " open", "log; exit 1"})
	}
	run(t, "/etc/ssh/pim-ssh-ca.pub=type%20"+ca+" keys=publickey%20type%20"+ca, scenarios)
}

func TestOurCACertificateWithoutGrantPrincipalIsRefused(t *testing.T) {
	const (
		caFile  = " /etc/ssh/pim-ssh-ca.pub="
		noGrant = "log refused: the login as alice; exit 1"
	)
	ca := sshStrings("ssh-ed25519", strings.Repeat("c", 32))
	line := keyLine(ca)
	ours := signedBy(ca, ed25519Certificate, "key")
	other := sshStrings("ssh-ed25519", "honest")
	withComment := strings.TrimSuffix(line, "%0A") + "%20a%20comment%0a"

	run(t, caFile+line, []scenario{
		{"no grant", loginWith(ours), noGrant},
		{"a grant", "answer=allow" + loginWith(ours+principal), "ask O+keys; ok"},
		{"another key after it", loginWith(ours, other), noGrant},
		{"a login without keys", "open", "ok"},
		{"a host that observes", observing + loginWith(ours), "ask O+keys; ok"},
		{"a CA with a comment", caFile + withComment + loginWith(ours), noGrant},
		{"a CA after a damaged line", caFile + "damaged%0a" + line + loginWith(ours), noGrant},
		{"a CA that is cut off matches nothing", caFile + keyLine(ca[:len(ca)-1]) + loginWith(ours), "ok"},
	})
}
