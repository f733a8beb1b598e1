package trusted

// The search for trusted code does not enter code that is listed as a boundary. So it misses functions that are called
// only from such code. If one of those functions can change the answer to a security question, list it below as an
// entry point of that question.

var shellQuestion = question{
	text: "on a host that is set up correctly, can a broker open a shell?",
	entries: []claim{{
		[]string{"broker.Prove", "broker.Grant.On", "broker.Grant.LiveOn"},
		"they decide whether signatures make a grant, on which hosts, and until when",
	}, {
		[]string{"broker/policy.Genesis", "broker/policy.Chain.Advance"},
		"they decide which policy is in force",
	}, {
		[]string{"certs.Check"},
		"it decides whether a certificate gives no more than its grant",
	}, {
		[]string{"cmd/pim-hostd.run", "pam/agent.newConn"},
		"they connect the agent's parts, and answer sshd and sudo",
	}, {
		in("pam/agent/ledger", ".Ledger.NewReceiver", ".Receiver.NewStream", ".Stream.Take",
			".Receiver.TakeStewardsPolicies", ".Ledger.FetchKeys"),
		"what brokers and identity providers send enters the ledger here",
	}, {
		[]string{"pam/agent/ledger.Ledger.SetAccount"},
		"list 2 changes a proved grant through it, and must not be able to change the grant's keys",
	}, {
		[]string{"cmd/pim-keyfetch.main"},
		"the agent believes the identity provider's keys that it fetches, over a connection that brokers relay",
	}},
}

var limitsQuestion = question{
	text: "does a grant give no more, and last no longer, than was signed?",
	entries: []claim{{
		[]string{"cmd/pim-hostd.makeAccount"},
		"it creates a user's own account, and binds it to that user",
	}, {
		in("pam/agent.Agent", ".keepDHCPClient", ".keepCustodiansDHCPClients"),
		"they let the system's DHCP client outlive a grant",
	}, {
		[]string{"cmd/pim-record.main"},
		"it starts as root in a recorded sudo run, and runs an approved command",
	}, {
		[]string{"pam/agent.recorderOf", "pam/sudorequest.Server.answerTake"},
		"they limit a login under a command's grant to that command, and to one run",
	}},
	assumed: []claim{{
		append(in("pam/agent/", "open.go", "end.go", "extend.go", "recover.go"), "pam/expiry/", "pam/expiry/backstop.sh"),
		"they open and end windows. An open window admits nobody by itself, because checkLogin checks the proof, the key " +
			"and the wall clock again. List 1 assumes that sessions are killed on time, and that an expired grant stays " +
			"expired if the clock is set back",
	}, {
		append(in("pam/agent/", "sudorules.go", "removedrules.go", "sudoprobe.go", "groups.go"), "pam/sudoers/",
			"pam/groups/", "pam/groups/leave.sh", "pam/groups/seek.sh"),
		"they give sudo rules and Unix groups, which authenticate nobody. List 1 assumes that these exist only for a " +
			"proved grant, match it, and end with it: the agent does not check sudo's command or the use of a group",
	}, {
		[]string{"pam/agent/holders.go", "pam/agent/makeaccount.go", "pam/accounts/", "cmd/pim-hostd/ownaccounts.go"},
		"they find or create the own account of a proved grant's holder, whose key a login still needs. List 1 assumes " +
			"that the account is nobody else's, and that a new one has no other way in",
	}, {
		[]string{"pam/agent/registry.go", "pam/agent/session.go", "pam/system/cgroup.go", "pam/system/unitofprocess.go"},
		"they track sessions whose grants have been checked. List 1 assumes that a process is in the unit that they " +
			"name, which decides when it ends and, in a shared account, whose sudo rules it may use",
	}, {
		[]string{"pam/module/recorder.c", "pam/module/recorder.h", "pam/recording/recorder/launch.c",
			"pam/recording/recorder/launch.h"},
		"they start the recorder of a session that is already allowed. List 1 assumes that its user gains nothing from " +
			"the recorder's privileges",
	}, {
		[]string{"pam/system/filewatch.Watch"},
		"list 1 only creates it and passes it on. List 2 uses it to notice that a grant's timers were stopped",
	}, {
		[]string{"pam/module/enter.sh"},
		"it logs a break-glass session that sshd or login has authenticated, and counts the custodians' keys again. " +
			"List 1 assumes that it puts only that " +
			"session into the break-glass unit, and limits its time",
	}},
}

var setupQuestion = question{
	text: "is the host set up correctly?",
	entries: []claim{{
		[]string{"cmd/pim-hostd.enrol", "cmd/pim-hostd.joinHere", "cmd/pim-hostd.enrolInPool", "broker/protocol/invite.Read",
			"broker/protocol/invite.Parse"},
		"they choose the host's root of trust, name and labels. They assume that the token, the join code or the pool's " +
			"policy file came from an operator or a steward",
	}, {
		[]string{"cmd/pim-hostd.enforceHere", "cmd/pim-hostd.observeHere", "cmd/pim-hostd.releaseHere"},
		"they configure sshd, sudo and PAM to trust our CA and to ask the agent, and undo that. They also disable cron, " +
			"at and user managers, whose processes would outlive a window",
	}, {
		[]string{"cmd/pim-hostd.runDoctor", "pam/doctor.CheckCommands"},
		"the agent runs it to find an sshd, sudo or PAM that lets our certificates or rules give more than a grant says",
	}},
	assumed: []claim{{
		[]string{"pam/agent/applypolicy.go", "cmd/pim-hostd.reapply", "pam/enforce/", "pam/enforce/configfiles/"},
		"they configure the host from a verified policy. Earlier lists assume that sshd and sudo call the module, that " +
			"the module's files name every CA key and every account that needs a grant, that only custodians' keys open " +
			"the break-glass account, and that the paths of system programs are right",
	}, {
		[]string{"cmd/pim-hostd/config.go", "cmd/pim-hostd/savedconfig.go"},
		"they read host.yaml, which brokers cannot write. Earlier lists assume that the exempt keys and accounts are " +
			"those that root listed",
	}, {
		[]string{"cmd/pim-hostd.checks", "pam/doctor/health/", "pam/finding/", "pam/agent/findings.go",
			"pam/agent/ledger/withheld.go", "pam/system/sshd/", "cmd/pim-hostd.version"},
		"they find a wrong configuration, after it was made, report it, and block the access that it affects. A finding " +
			"never allows anything, and earlier lists assume that there is nothing to find",
	}},
}
