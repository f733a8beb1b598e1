package trusted

// hostPrograms are the Go programs that a host trusts. pim-uplink is not one: it is as untrusted as the brokers.
var hostPrograms = []string{"cmd/pim-hostd", "cmd/pim-keyfetch", "cmd/pim-record"}

// hostOtherFiles are the C code and the shell scripts that run on a host.
var hostOtherFiles = []string{"pam/module/*.[ch]", "pam/module/*.sh", "pam/expiry/*.sh", "pam/groups/*.sh",
	"pam/recording/recorder/*.[ch]"}

// hostEntries are where a host starts to decide. Code behind a boundary may call back into the first column, and what
// it calls there must be an entry point too.
var hostEntries = []claim{{
	[]string{"cmd/pim-hostd.run", "pam/agent.newConn"},
	"the agent: it answers sshd and sudo, and opens and ends windows",
}, {
	[]string{"pam/agent/ledger.Ledger.NewReceiver", "pam/agent/ledger.Receiver.NewStream", "pam/agent/ledger.Stream.Take",
		"pam/agent/ledger.Receiver.TakeStewardsPolicies", "pam/agent/ledger.Ledger.FetchKeys"},
	"what brokers and identity providers send enters the ledger here",
}, {
	[]string{"pam/agent.Agent.CheckSudo"},
	"it decides for which version of sudo the rules of grants are written",
}, {
	[]string{"cmd/pim-hostd.makeAccount"},
	"it creates a user's own account, and binds it to that user",
}, {
	[]string{"cmd/pim-hostd.enrol", "cmd/pim-hostd.joinHere", "cmd/pim-hostd.enrolInPool"},
	"they choose the host's root of trust, name and labels",
}, {
	[]string{"cmd/pim-hostd.enforceHere", "pam/enforce.Observe", "pam/enforce.Release"},
	"they configure sshd, sudo and PAM to trust our CA and to ask the agent, and undo that",
}, {
	[]string{"pam/doctor.Findings", "pam/doctor.findingsOf", "pam/doctor/sshdcheck/"},
	"they find an sshd that trusts our CA without asking the agent, where a broker's certificate alone opens a shell",
}, {
	[]string{"cmd/pim-keyfetch.main"},
	"the agent believes the identity provider's keys that it fetches",
}, {
	[]string{"cmd/pim-record.main"},
	"it starts as root in a recorded sudo run",
}}

// hostBoundaries are the code that the first column calls on a host, but that cannot give access.
var hostBoundaries = []claim{{
	append([]string{"pam/uplink/follow/", "broker/watch/"},
		in("pam/uplink/link", "client.go", "conn.go", "failure.go", "invitation.go", "metrics.go")...),
	"they carry what brokers send, and the first column verifies all of it",
}, {
	append(in("pam/agent/ledger", "revocations.go", "removal.go", "restore.go", "stops.go", "blocks.go"),
		"pam/agent/blocklist/", "pam/agent/lostrights.go", "pam/storage/removal.go", "pam/storage/epoch.go",
		"pam/module/blockedkeys.c"),
	"they end or refuse a grant before its signed end",
}, {
	append(in("pam/agent/ledger", "offline.go", "checkpoint.go", "skipped.go", "disk.go"), "broker/audit/"),
	"they refuse a grant when the host may have missed a revocation",
}, {
	[]string{"pam/agent/ledger/prune.go", "pam/storage/forgotten.go", "pam/storage/aside.go"},
	"they drop stored data, which can lose a grant or a revocation; the clocks still end every window",
}, {
	append(in("pam/storage", "failure.go", "known.go", "reserve.go"), "pam/storage/reserve/", "pam/system/pids/"),
	"they keep the agent working on a machine that lacks resources; at worst a write or a start fails",
}, {
	[]string{"pam/doctor/", "pam/doctor/health/", "pam/doctor/finding/", "pam/agent/findings.go",
		"pam/agent/ledger/withheld.go", "cmd/pim-hostd/doctor.go"},
	"they notice what root has changed on the host, and their findings only withhold what a grant allows",
}, {
	[]string{"pam/agent/applypolicy.go", "pam/agent/appliedpolicy.go"},
	"they decide when enforce runs again; until it does, sshd and sudo stay configured for an earlier signed policy",
}, {
	append(in("pam/agent", "waits.go", "slowtools.go", "listener.go", "shares.go", "cgrouplock.go"),
		"pam/clock/event.go", "broker/backoff/"),
	"they decide when a question is answered or a step is repeated; without an answer the module refuses",
}, {
	[]string{"pam/agent/terminate.go", "pam/expiry/terminate.go"},
	"they signal sessions before the end; the timers and the end of the unit kill them in any case",
}, {
	[]string{"pam/agent/recording.go", "pam/recording/sealing/", "pam/recording/protocol/"},
	"they store recordings, and can refuse or end a session that a grant allows",
}, {
	[]string{"pam/agent/refusals.go", "pam/agent/warning.go", "pam/agent/terminals/", "pam/agent/ledger/journal.go",
		"pam/storage/enrolerrors.go", "pam/clock/throttle.go", "cmd/internal/program/", "cmd/internal/about/",
		"cmd/pim-hostd/queuedlog.go", "cmd/pim-hostd/enforcereport.go", "cmd/pim-hostd/exemptions.go"},
	"they write messages and log lines",
}, {
	[]string{"pam/agent/observer.go", "pam/agent/sessionevents.go", "pam/agent/ownfindings.go", "pam/agent/shortage/",
		"pam/agent/ledger/reporting.go", "pam/agent/ledger/warnings.go", "pam/report/", "pam/privileges/",
		"broker/hostprivileges/", "pam/sudorequest/", "cmd/pim-hostd/privileges.go", "cmd/pim-hostd/sudolog.go",
		"cmd/pim-hostd/refusedlogins.go", "cmd/pim-hostd/metrics.go", "cmd/pim-hostd/poweroff.go"},
	"they report what happened, and no decision reads their results",
}, {
	[]string{"pam/storage/identity.go", "pam/system/sshd/hostkeys/", "pam/system/filewatch/", "pam/pool/brokers.go",
		"pam/pool/failure.go", "broker/idtoken/tokencommand/", "broker/client/hostaddr/"},
	"they identify the host to brokers and users, and have no part in who may log in",
}, {
	[]string{"pam/agent/socketdir/", "pam/module/socketdir.c"},
	"they keep the tmux servers of grants apart, which users of one account can undo anyway",
}}

// in returns the paths of some files in a folder.
func in(folder string, files ...string) []string {
	var paths []string
	for _, file := range files {
		paths = append(paths, folder+"/"+file)
	}
	return paths
}
