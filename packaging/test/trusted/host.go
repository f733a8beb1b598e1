package trusted

// hostPrograms are the Go programs that a host trusts. pim-uplink is not among them, because it is as untrusted as the
// brokers.
var hostPrograms = []string{"cmd/pim-hostd", "cmd/pim-keyfetch", "cmd/pim-record"}

// hostOtherFiles are the C code and the shell scripts that run on a host.
var hostOtherFiles = []string{"pam/module/*.[ch]", "pam/module/*.sh", "pam/expiry/*.sh", "pam/groups/*.sh",
	"pam/recording/recorder/*.[ch]"}

// hostBoundaries lists host code that need not be trusted, because a bug in it cannot give access. The search for
// trusted code does not follow calls into it.
var hostBoundaries = []claim{{
	append(in("pam/uplink/link/", "call.go", "client.go", "conn.go", "failure.go", "invitation.go", "metrics.go"),
		"pam/follow/", "broker/lib/proxyurl/"),
	"they carry what brokers send, and the first list verifies all of it",
}, {
	append(in("pam/agent/ledger/", "revocations.go", "removal.go", "restore.go", "blocks.go"),
		"pam/agent/blocklist/", "pam/agent/lostrights.go", "pam/storage/removal.go", "pam/storage/epoch.go",
		"broker/statement.Restore.*"),
	"they end or refuse a grant before its signed end",
}, {
	in("pam/agent/ledger/", "offline.go", "checkpoint.go", "skipped.go", "disk.go"),
	"they refuse a grant when the host may have missed a revocation",
}, {
	[]string{"pam/agent/ledger/prune.go", "pam/storage/forgotten.go", "pam/storage/aside.go", "broker/requestspan.go"},
	"they drop stored data, which can lose a grant or a revocation; the clocks still end every window",
}, {
	[]string{"pam/storage/reserve.go", "pam/storage/reserve/", "pam/system/pids/"},
	"they keep the agent working on a machine that lacks resources; at worst a write or a start fails",
}, {
	append(in("pam/doctor/", "checkhealth.go", "custodians.go", "recording.go", "sshdlogin.go", "pamaccount.go",
		"pool.go", "module.go"), "pam/doctor.CheckLogins", "pam/enforce/selinux.go", "pam/enforce/sudoprogram.go",
		"cmd/pim-hostd/doctorrest.go"),
	"they find what would refuse a valid login or lose a recording, and give advice",
}, {
	[]string{"pam/doctor/ineffectiverules.go"},
	"it finds privileges that exist without pim-ssh, and that no certificate or rule of ours widens",
}, {
	[]string{"pam/doctor/trial.go", "pam/doctor/trialverdict.go", "pam/doctor/health/trial.go", "pam/enforce/trial.go",
		"cmd/pim-hostd/doctortrial.go", "cmd/pim-hostd.checkBeforeJoining"},
	"they predict what enforce would refuse, and enforce runs its checks again",
}, {
	append(in("pam/agent/", "waits.go", "slowtools.go", "listener.go", "shares.go", "cgrouplock.go", "ledger/joining.go"),
		"pam/clock/event.go", "broker/lib/backoff/", "cmd/pim-hostd.awaitContact"),
	"they decide when a question is answered or a step is repeated; without an answer the module refuses",
}, {
	[]string{"pam/agent/terminate.go", "pam/expiry/terminate.go"},
	"they signal sessions before the end; the timers kill them in any case",
}, {
	[]string{"pam/agent/recording.go", "pam/recording/sealing/", "pam/recording/protocol/", "pam/recording/iolog/"},
	"they store recordings, and can refuse or end a session that a grant allows",
}, {
	in("pam/recording/recorder/", "login.go", "sudostreams.go", "sudorelay.go", "stream.go", "input.go", "notice.go"),
	"they copy the streams of a session that was allowed, as its own account or after giving up root",
}, {
	[]string{"pam/agent/refusals.go", "pam/agent/warning.go", "pam/agent/terminals/", "pam/agent/ledger/journal.go",
		"pam/agent/daemonnotices.go", "pam/agent/endfacts.go", "pam/agent/endnotes/", "pam/agent/execwatch/",
		"pam/agent/daemons/programs.go", "pam/storage/enrolerrors.go", "pam/clock/throttle.go", "cmd/internal/program/", "cmd/internal/about/",
		"broker/protocol/invite.SSHCommand", "broker/protocol/refusal/reason.go", "broker/lib/yamlfile/errors.go"},
	"they write messages and log lines",
}, {
	append(in("cmd/pim-hostd/", "queuedlog.go", "enforcereport.go", "exemptions.go", "doctorreport.go", "journal.go",
		"unlistedlogins.go", "proposal.go"), in("cmd/pim-hostd", ".stdout", ".joined.*", ".checkOwnAddress")...),
	"they print what a command has done or would do",
}, {
	append(in("pam/agent/", "observer.go", "sessionevents.go", "ownfindings.go", "appliedpolicy.go", "shortage/",
		"ledger/reporting.go", "ledger/warnings.go"), in("pam/doctor/health/", "state.go", "status.go", "report.go",
		"doctor.go", "effects.go")...),
	"they report the host's sessions and status, and no decision reads their results",
}, {
	append(in("broker/statement", ".Mode", ".Observing", ".Enforcing"), "broker/protocol/hoststate/"),
	"they are the format of that status",
}, {
	[]string{"cmd/pim-hostd/newidentity.go", "pam/join/newidentity.go", "cmd/pim-hostd.newJoinMachine"},
	"they replace the key that signs the host's reports, and the ledger then verifies the new token",
}, {
	append(in("cmd/pim-hostd/", "privileges.go", "sudolog.go", "refusedlogins.go", "metrics.go", "poweroff.go"),
		"pam/report/", "pam/privileges/", "pam/enforce/touched.go", "pam/sudorequest/"),
	"they send reports, metrics and unsigned requests, and no decision reads their results",
}, {
	[]string{"pam/storage/identity.go", "pam/system/sshd/hostkeys/", "pam/pool/brokers.go", "pam/pool/failure.go",
		"pam/doctor.OwnAddresses"},
	"they identify the host to brokers and users, and have no part in who may log in",
}, {
	[]string{"pam/agent/socketdir/", "pam/module/socketdir.c"},
	"they keep the tmux servers of grants apart, which users of one account can undo anyway",
}}

// in prepends prefix to each of the names, and returns them.
func in(prefix string, names ...string) []string {
	for i, name := range names {
		names[i] = prefix + name
	}
	return names
}
