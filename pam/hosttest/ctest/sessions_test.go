//go:build root

package ctest

import (
	"fmt"
	"strings"
	"testing"
)

func TestSudoOpensOnlyTheSessionThatTheAgentAllowed(t *testing.T) {
	const begins, asksAgain = "ask A; ok; ask B; ok", "ask A; ok; ask O; denied"
	in := func(lines string) string { return "/proc/self/cgroup=" + lines + " account open" }
	run(t, sudo+inSession+"answer=session then=deny", []scenario{
		{"its end is the end of the connection", all, begins + "; ok"},
		{"another account", "account user=postgres open", asksAgain},
		{"another service", "service=doas account open", "ask A; ok; ok"},
		{"a refusal", "answer=denied-session account open close", refused + "; ask O; denied; ask C; ok"},
		{"an answer without a session", "answer=session-of-no-unit account close", "ask A; ok; ask C; ok"},
		{"a later refusal", "account account open", "ask A; ok; " + refused + "; ask O; denied"},
		{"an agent that has died", "account hangup open", asksAgain},
		{"a connection that sudo has closed", "account drop=3 open", asksAgain},
		{"a descriptor that is reused", "account hold=3:/dev/null close where=3 fork open where=3",
			"ask A; ok; ok; /dev/null; child continues; ask O; denied; /dev/null"},
		{"a name that does not fit", "answer=long-name account user=" + strings.Repeat("a", 300) + " open", asksAgain},
		{"a socket with its number", "account socket=3 open", asksAgain},
		{"a file of another device with its number", "account other_device open", asksAgain + "; leaked"},
		{"a descriptor that cannot be checked", "account fail=fstat:1 open", asksAgain},
		{"no memory to store the answer", "fail=malloc:2 account open", asksAgain},
		{"libpam does not store it", "fail=pam_set_data:1 account open", asksAgain},
		{"a connection that cannot be identified", "fail=fstat:1 account close", "ask A; ok; ask C; ok"},
		{"the same session in two hierarchies", in("1::/" + session + "%0a2::/%0a0::/" + session +
			"%0a3::/%0a"), begins},
		{"another session in one", in("1::/" + session + "%0a0::/" + principal + ".service/s-8%0a"), asksAgain},
		{"a shorter name", in("0::/" + principal + ".service/s-%0a"), asksAgain},
		{"no unit", in("0::/system.slice%0a"), asksAgain},
		{"a last line that is cut off", in("1::/" + session + "%0a0::/"), asksAgain},
		{"more cgroups than fit", in("1::/" + session + strings.Repeat("%0a", 17000)), asksAgain},
		{"cgroups that cannot be opened", "account fail=open open", asksAgain},
		{"cgroups that cannot be read to the end", "account fail=read:2 open", asksAgain},
		{"a signal while they are read", "account fail=read:1:EINTR open", begins},
	})
}

func TestProcessCountsAsInsideAGrantOnlyIfItRunsInOneOfOurUnits(t *testing.T) {
	const inside, outside = "ignored; ok; ok", "ignored; ignored; ignored"
	scenarios := []scenario{{"without a standard input", inSession + "drop=0 open", "closes 0; ok"}}
	for path, want := range map[string]string{
		session:                             inside,
		"a.service/" + session:              inside,
		principal + ".service":              inside,
		"pim-g-" + stem[1:] + "z.service":   inside,
		principal + ".scoping":              outside,
		"pim-x-" + stem + ".service":        outside,
		principal + "a.service":             outside,
		"pim-g-" + stem[1:] + "1.service":   outside,
		"pim-g-" + stem[1:] + "8.service":   outside,
		"pim-g-" + stem[1:] + "~.service":   outside,
		".service/pim-breakglass@1.service": inside,
		"":                                  outside,
	} {
		scenarios = append(scenarios, scenario{path, "/proc/self/cgroup=0::/" + path + "%0a" + all, want})
	}
	run(t, "arg=inside", scenarios)
}

func TestOnlySessionsOfAGrantGetItsSocketDirectory(t *testing.T) {
	const set = "TMUX_TMPDIR=/run/pim-ssh/sockets/" + stem + "/61001"
	run(t, inSession+"/run/pim-ssh/sockets/"+stem+"/ answer=allow", []scenario{
		{"a role's account", state + "/alice= open", "ask O; " + set + "; ok"},
		{"a grant's certificate", certificate + "open", "ask O+keys; " + set + "; ok"},
		{"a login with a grant's group", member + "open", "ask O; ok"},
		{"sudo", sudo + "open", "ask O; " + set + "; ok"},
		{"sudo that is refused", sudo + "answer=deny open", "ask O; denied"},
		{"a unit whose name is too short", sudo + "/run/pim-ssh/sockets/a.service/bcdefghijklmnopq/ " +
			"/proc/self/cgroup=0::/pim-g-a.service/bcdefghijklmnopq/s-1%0a open", "ask O; ok"},
		{"no unit", sudo + "/proc/self/cgroup=0::/%0a open", "ask O; ok"},
	})
}

func TestOnlyGrantRelatedLoginsGetRuntimeDirectory(t *testing.T) {
	const (
		set  = "XDG_RUNTIME_DIR=/run/user/61001"
		role = state + "/alice= "
	)
	run(t, inSession+"/run/user/61001/ answer=allow", []scenario{
		{"a login with a grant's group", member + "open", "ask O; " + set + "; ok"},
		{"an expected login to a role's account", role + "/run/pim-ssh/logins/alice= open", "ask O; " + set + "; ok"},
		{"a grant for the user's own account", certificate + "open", "ask O+keys; ok"},
		{"sudo", sudo + "open", "ask O; ok"},
		{"a login outside our units", "/proc/self/cgroup=0::/%0a open", "ok"},
	})
}

func TestSudoShowsWhatTheAgentSaysAboutRemainingProcesses(t *testing.T) {
	const (
		procs   = "/system.slice/" + session + "/cgroup.procs="
		unified = "/sys/fs/cgroup" + procs
		legacy  = "/sys/fs/cgroup/systemd" + procs
		ran     = "ask A; ok; ask B; ok; "
		shown   = "ask C; 5m left; ok"
	)
	run(t, sudo+inSession+"answer=session then=remark", []scenario{
		{"another process", unified + "7%0a8%0a" + all, ran + shown},
		{"another process with cgroup version 1", legacy + "7%0a8%0a" + all, ran + shown},
		{"only sudo", unified + "7%0a" + all, ran + "ok"},
		{"an empty list", unified + all, ran + "ok"},
		{"no list in either hierarchy", "account open trace=open close", ran + "open; open; ok"},
		{"a list that cannot be read", unified + "7%0a8%0a account open fail=read close", ran + "ok"},
		{"without a standard input", unified + "7%0a account open drop=0 close", ran + "closes 0; ok"},
		{"a run without a stored answer", "answer=remark close", shown},
		{"not outside our units", "/proc/self/cgroup=0::/%0a answer=remark close", "ask C; ok"},
		{"not after a login", "service=sshd user=postgres answer=remark close", "ask C; ok"},
	})
}

func TestHOMEIsReplacedWhileARecordedLoginStarts(t *testing.T) {
	const (
		real, hidden = "PIM_SSH_HOME=/pg; ", "HOME=/proc/pim-ssh-no-home; "
		failed       = "log cannot record this session, so it is refused; exit 1"
	)
	run(t, "user=postgres answer=required", []scenario{
		{"in open_session", "account open", "ask A; ok; ask O; " + real + hidden + "ok"},
		{"an unknown account", "user=ghost open", "ask O; " + failed},
		{"no memory", "fail=asprintf open", "ask O; " + failed},
		{"the real home is not saved", "fail=pam_putenv:1 open", "ask O; " + failed},
		{"the home is not replaced", "fail=pam_putenv:2 open", "ask O; " + real + failed},
		{"recording is optional", "answer=recorded fail=asprintf open", "ask O; log cannot record this session; ok"},
		{"the host observes", observing + "fail=asprintf open", "ask O; log; ok"},
		{"one command", "answer=command open", "ask O; " + real + hidden + "ok"},
	})
}

func TestOneCommandLoginIsRefusedIfAPAMEnvironmentFileMayExist(t *testing.T) {
	const why = "error pim-ssh: a single command is refused while /pg/.pam_environment may; "
	home := func(length int) string {
		return "/etc/passwd=postgres:x:61010:61011::/" + strings.Repeat("h", length-1) + ":/bin/sh"
	}
	const longest = 255 - len("/.pam_environment")
	run(t, "user=postgres answer=command", []scenario{
		{"the longest home", home(longest) + " account", "ask A; ok"},
		{"a longer home", home(longest+1) + " account", "ask A; denied"},
		{"it exists", "/pg/.pam_environment= open", "ask O; " + why + "exit 1"},
		{"in the account phase, whose message the user sees", "/pg/.pam_environment= account", "ask A; " + why + "denied"},
		{"the home is no directory, like /dev/null", "/pg= open", "ask O; PIM_SSH_HOME=/pg; HOME=/proc/pim-ssh-no-home; ok"},
		{"an unknown account", "user=ghost open", "ask O; exit 1"},
		{"a recorded shell", "answer=required /pg/.pam_environment= open", "ask O; PIM_SSH_HOME=/pg; HOME=/proc/pim-ssh-no-home; ok"},
	})
}

// recorder is the part of a script for a sudo run that must be recorded. Its recorder replaces standard output and
// standard error, and passes on all output.
const recorder = sudo + "answer=required numbers=2,1,2 files=2 last=. "

const (
	notStarted = "pim-ssh: refused: the role requires session recording, and recording cannot start: "
	noRecorder = notStarted + "pim-record did not"
	unrecorded = "; log; denied"
)

func TestSudoRunsOnlyWithItsRequiredRecorder(t *testing.T) {
	const started = "ask O; required recorder; "
	scenarios := []scenario{
		{"its streams are replaced until the end", "open where=0 where=1 where=2 close where=1",
			started + "ok; /log; /recorded for the command; /recorded; ask C; ok; /log"},
		{"standard input and the log", "hold=3:/dev/null numbers=2,0,3 open where=0 where=3 close where=0 where=3",
			started + "ok; /recorded for the command; /recorded until exec; ask C; ok; /log; /recorded"},
		{"nothing to replace", "numbers=0 files=0 open", started + "ok"},
		{"a session that was allowed before", inSession + "answer=required-session account fail=fork open",
			"ask A; ok; ask B; " + noRecorder + unrecorded},
		{"the same with a recorder", inSession + "answer=required-session account open",
			"ask A; ok; ask B; required recorder; ok"},
		{"no process", "fail=fork trace=waitpid open", "ask O; " + noRecorder + unrecorded},
		// The module has looked at the descriptors 3 to 1023 before.
		{"a socket that it would not inherit", "fail=fcntl:1022 numbers=0 files=0 open", "ask O; " +
			noRecorder + unrecorded},
		{"no socket for it", "fail=dup2 trace=fork open", "ask O; fork; " + noRecorder + unrecorded},
		{"an old kernel", "hold=9:/dev/null fail=syscall open", started + "ok"},
		{"inherited descriptors", "hold=9:/dev/null open", started + "ok"},
		{"limits that cannot be removed", "fail=setrlimit:1 open", started + "ok"},
		{"signals", "fail=waitpid:1:EINTR fail=poll:4:EINTR open fail=recv:1:EINTR", started + "ok"},
		{"a caller that ignores SIGCHLD", "fail=waitpid:0:ECHILD open", started + "ok; left a child"},
		{"its reason", "files=0 refusal=disk%07%20full open", started + notStarted + "disk full" + unrecorded},
		{"optional", "answer=recorded files=0 refusal=no%20agent open", "ask O; recorder; log; ok"},
		{"optional, on a terminal", "answer=recorded files=0 refusal=no%20agent terminal open",
			"ask O; recorder; pim-ssh: this sudo run is marked as unrecorded: no agent; log; ok"},
		{"it fails later", "last=disk%20full open close", started + "ok; pim-ssh: disk full; ask C; ok; exit 1"},
		{"a last message that is a letter", "last=x open", started + "ok; pim-ssh: x; exit 1"},
		{"a last message that begins with a dot", "last=.x open", started + "ok; pim-ssh: .x; exit 1"},
		{"it is killed", "last= open", started + "ok; pim-ssh: pim-record was; exit 1"},
		{"its last message is lost", "open fail=recv", started + "ok; pim-ssh: pim-record was; exit 1"},
		{"sudo's child leaves it alone", "open fork where=1", started + "ok; child continues; /recorded"},
		{"also after it failed", "last=x open close fork", started +
			"ok; pim-ssh: x; ask C; ok; child continues; exit 1"},
	}
	for _, fault := range []string{"malloc:2", "socketpair", "fork:2", "setsid", "setresgid", "setresuid",
		"chdir"} {
		scenarios = append(scenarios, scenario{fault, "fail=" + fault + " open", "ask O; " + noRecorder + unrecorded})
	}
	for _, words := range []string{"fail=poll:4", "fail=recvmsg", "fail=fcntl:1023", "fail=dup3:1", "fail=dup3:2",
		"fail=send:2", "fail=pam_set_data:2", "numbers=1,1,2", "numbers=2,1,2,0", "numbers=1 files=0", "numbers=2,-1,1",
		"files=0 refusal="} {
		scenarios = append(scenarios, scenario{words, words + " open where=1 where=2",
			started + noRecorder + unrecorded + "; /log; /log"})
	}
	run(t, recorder, scenarios)
}

func TestSudoIOLogIsDeletedIfRecorderCannotStart(t *testing.T) {
	const (
		dir    = "/run/pim-ssh/iolog/a"
		log    = " " + dir + "/ttyout= " + dir + "/timing= hold=3:" + dir + "/ttyout "
		result = " open where=3 exists=" + dir
		ran    = "ask O; log; ok; "
		kept   = ran + "another file; exists"
	)
	var many string
	for fd := 4; fd <= 12; fd++ {
		many += fmt.Sprint(" hold=", fd, ":", dir, "/timing")
	}
	run(t, recorder+"answer=recorded fail=socketpair", []scenario{
		{"its files", log + "hold=9:" + dir + "/timing" + result + " where=9 where=0",
			ran + "/dev/null until exec; missing; /dev/null; /log"},
		{"no /dev/null", log + "-/dev/null trace=dup3" + result, ran + "another file; missing"},
		{"a file of the caller with that name", dir + "/ttyout= /own= hold=3:/own:" + dir + "/ttyout" + result, kept},
		{"one with a name that does not exist", dir + "/ /own= hold=3:/own:" + dir + "/ttyout" + result, kept},
		{"one of another device", log + "other_device" + result, kept},
		{"one that cannot be checked", log + "fail=fstat" + result, kept},
		{"a name that cannot be checked", log + "fail=lstat:2" + result, kept},
		{"a directory that cannot be read", log + "fail=opendir" + result, ran + "/dev/null; exists"},
		{"more files than sudo opens", many + log + result + " where=12", ran + "/dev/null; missing; another file"},
		{"a file elsewhere", dir + "/ /run/pim-ssh/other/a/b= hold=3:/run/pim-ssh/other/a/b" + result, kept},
		{"a file beside the logs", dir + "/ " + dir + "b= hold=3:" + dir + "b" + result, kept},
	})
}
