package trusted

// hostPrograms are the Go programs that a host trusts. pim-uplink is not one: it is as untrusted as the brokers.
var hostPrograms = []string{"cmd/pim-hostd", "cmd/pim-keyfetch", "cmd/pim-record"}

// hostOtherFiles are the PAM module, pim-principals and the break-glass script.
var hostOtherFiles = []string{"pam/module/*.[ch]", "pam/module/*.sh"}

// hostEntries are where a host starts to decide. Code behind a boundary may call back into the first column, and what
// it calls there must be an entry point too.
var hostEntries = []claim{{
	[]string{"cmd/pim-hostd.run"},
	"the agent: it answers sshd and sudo, and opens and ends windows",
}, {
	[]string{"pam/agent/ledger.Ledger.NewReceiver", "pam/agent/ledger.Receiver.NewStream", "pam/agent/ledger.Stream.Take",
		"pam/agent/ledger.Receiver.TakeStewardsPolicies", "pam/agent/ledger.Ledger.FetchKeys"},
	"what brokers and identity providers send enters the ledger here",
}, {
	[]string{"cmd/pim-hostd.enrol", "cmd/pim-hostd.joinHere", "cmd/pim-hostd.enrolInPool"},
	"they choose the host's root of trust, name and labels",
}, {
	[]string{"cmd/pim-hostd.enforceHere"},
	"it configures sshd, sudo and PAM to trust our CA and to ask the agent",
}, {
	[]string{"pam/doctor.checker.readSSHDConfigs", "pam/doctor.checker.verifySSHDAnswers", "pam/doctor.checker.verifyCA"},
	"they find an sshd that trusts our CA without asking the agent, where a broker's certificate alone opens a shell",
}, {
	[]string{"cmd/pim-keyfetch.main"},
	"the agent believes the identity provider's keys that it fetches",
}, {
	[]string{"cmd/pim-record.main"},
	"it starts as root in a recorded sudo run",
}}

// hostBoundaries are the code in pam/ and cmd/ that the first column calls, but that cannot give access.
var hostBoundaries = []claim{{
	[]string{"pam/uplink/follow/"},
	"it carries what brokers send to the ledger, which verifies all of it",
}, {
	[]string{"pam/agent.Observer.*", "pam/report/", "pam/sudorequest/", "cmd/pim-hostd.scanInUnit",
		"cmd/pim-hostd/refusedlogins.go", "cmd/pim-hostd/metrics.go", "cmd/pim-hostd/poweroff.go"},
	"they report what happened, and no decision reads their results",
}, {
	[]string{"pam/recording/sealing/"},
	"it stores recordings, and can refuse or end a session that a grant allows",
}, {
	[]string{"pam/doctor/health/", "cmd/pim-hostd.checks"},
	"findings only withhold what a grant allows",
}, {
	[]string{"pam/module/blockedkeys.c"},
	"it only refuses logins",
}}
