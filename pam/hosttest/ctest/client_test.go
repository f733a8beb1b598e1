//go:build root

package ctest

import (
	"strings"
	"testing"
)

const (
	allowed  = "ask A; ok"
	noAnswer = "error pim-ssh: refused: pim-hostd did not; denied"
)

func TestModuleConnectsOnlyToAgentSocketOwnedByRoot(t *testing.T) {
	at := func(path string) string { return " listen=" + path + " arg=socket=" + path + " account" }
	longest := "/run/" + strings.Repeat("s", 102)
	run(t, sudo+"answer=allow", []scenario{
		{"another socket", at("/run/s"), allowed},
		{"the longest path", at(longest), allowed},
		{"a longer path", at(longest + "s"), noAnswer},
		{"a much longer path", "arg=socket=" + longest + longest + "/s account", noAnswer},
		{"a relative path", at("pim-ssh/s"), noAnswer},
		{"the root directory", at("/s"), noAnswer},
		{"nobody listens", "arg=socket=/run/s account", noAnswer},
		{"another user listens", "impostor" + at("/run/s"), noAnswer},
		{"another user's directory", "chown=/run/pim-ssh account", noAnswer},
		{"a directory that a group can write", "chmod=/run/pim-ssh account", noAnswer},
		{"a link to a directory", "/link>/run" + at("/link/s"), noAnswer},
		{"a directory that cannot be checked", "fail=lstat account", noAnswer},
		{"a listener that cannot be checked", "fail=getsockopt account", noAnswer},
	})
}

func TestAgentConnectionFailuresDenyAccess(t *testing.T) {
	const waited = "; waited 15000 ms"
	scenarios := []scenario{
		{"a few bytes at a time", "trickle account", allowed},
		{"the longest answer", "answer=longest account", allowed},
		{"an answer without an end", "unfinished account", "ask A; " + noAnswer + waited},
		{"garbage", "/answers/x=garbage answer=x account", "ask A; " + noAnswer},
		{"too much garbage", "/answers/x=" + strings.Repeat("x", 2000) + " answer=x account", "ask A; " + noAnswer},
		{"the longest question", "rhost=" + strings.Repeat("h", 16357) + " account", allowed},
		{"a longer question", "rhost=" + strings.Repeat("h", 16358) + " account", noAnswer},
		{"the answer cannot be read", "fail=recv account", "ask A; " + noAnswer},
		{"a full backlog", "fail=connect:0:EAGAIN account", noAnswer + waited},
		{"an agent that does not read", "fail=send:0:EAGAIN account", noAnswer + waited},
		{"signals without end", "fail=poll:0:EINTR account", noAnswer + waited},
		{"standard input is closed", "drop=0 answer=session account where=0", "closes 0; " + allowed + "; closed"},
		{"standard error is closed", "drop=2 answer=session account where=2", "closes 2; " + allowed + "; closed"},
		{"the end of a session is not reported", "fail=connect close", "ok"},
	}
	for _, fault := range []string{"malloc", "socket", "setsockopt", "connect", "poll:1", "send", "clock_gettime:1",
		"clock_gettime:2", "clock_gettime"} {
		scenarios = append(scenarios, scenario{fault, "fail=" + fault + " account", noAnswer})
	}
	for _, fault := range []string{"connect:1:EINTR", "connect:1:EAGAIN", "poll:1:EINTR", "send:1:EINTR",
		"send:1:EAGAIN",
		"recv:1:EINTR", "recv:1:EAGAIN"} {
		scenarios = append(scenarios, scenario{fault, "fail=" + fault + " account", allowed})
	}
	run(t, sudo+"answer=allow", scenarios)
}

func TestOnlyCallersThatNeedGrantGetLongAgentTimeout(t *testing.T) {
	const late = "ask A; " + noAnswer
	run(t, "answer=allow delay=14000", []scenario{
		{"sudo", sudo + "account", allowed + "; waited 14000 ms"},
		{"sshd", "user=postgres account", allowed + "; waited 14000 ms"},
		{"too late", sudo + "delay=15001 account", late + "; waited 15000 ms"},
		{"su", "service=su uid=61001 user=postgres account", late + "; waited 800 ms"},
		{"a host that observes", sudo + observing + "account", "ask A; ok; waited 800 ms"},
	})
}

func TestPrincipalsHelperPrintsOnlyWhatTheAgentAllows(t *testing.T) {
	const (
		printed = "ask P; " + principal + "; ok"
		command = `ask P; command="/usr/lib/pim-ssh/pim-record login`
		gaveUp  = "ask P; denied; waited 3000 ms"
	)
	run(t, "listen=/run/pim-ssh/principals.sock answer=allow", []scenario{
		{"an allowance", "principals=postgres", printed},
		{"a recorded login", "answer=recorded principals=postgres", command + `" ` + principal + "; ok"},
		{"a required recording", "answer=required principals=postgres", command + ` --required" ` + principal + "; ok"},
		{"one command", "answer=command principals=postgres",
			`ask P; restrict,command="/usr/lib/pim-ssh/pim-record command" ` + principal + "; ok"},
		{"a refusal", "answer=denied-principal principals=postgres", "ask P; denied"},
		{"no grant's principal", "answer=another-principal principals=postgres", "ask P; denied"},
		{"an answer for sudo", "answer=session principals=postgres", "ask P; denied"},
		{"no agent", "fail=connect principals=postgres", "denied"},
		{"an argument is missing", "principals=", "denied"},
		{"it cannot print", "fail=printf principals=postgres", "ask P; denied"},
		{"it cannot flush", "fail=fflush principals=postgres", "ask P; " + principal + "; denied"},
		{"a grant that is opening", "answer=opening then=allow principals=postgres", "ask P; " + printed +
			"; waited 200 ms"},
		{"one that never opens", "answer=opening principals=postgres", strings.Repeat("ask P; ", 50) +
			"denied; waited"},
		{"a role's account waits", "delay=9000 principals=postgres", printed + "; waited 9000 ms"},
		{"a created account waits", "/etc/directory=zoe:x:7:7:made%20by%20pim-ssh:/:/%0a delay=9000 principals=zoe",
			printed + "; waited 9000 ms"},
		{"another account does not", "delay=9000 principals=alice", gaveUp},
		{"nor does an unknown one", "delay=9000 principals=ghost", gaveUp},
	})
}
