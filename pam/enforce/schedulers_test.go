//go:build root

package enforce

import (
	"testing"

	"pim-ssh/pam/hosttest/ostest"
)

const cronDeny = "/etc/cron.deny"

// Somebody in a session of a role's account makes it linger, again and again. This must not stop grants or end
// sessions.
func TestThreat_EnablingLingerDoesNotStopGrantsOrSessions(t *testing.T) {
	ostest.Run(t, ostest.Cases{"only doctor mentions it": func(o *ostest.OS) {
		h := dbHost(o)
		o.Must(h.lockSchedulers(o.Context()))
		o.Write(postgresLingers, "")
		o.WantFindings(h.verifySchedulers())
		o.WantFindings(h.VerifyLinger(), "linger postgres")
	}})
}

// cronHost returns dbHost with an empty /etc/passwd, so that there is no systemd user manager to mask.
func cronHost(o *ostest.OS) Host {
	o.Write("/etc/passwd", "")
	return dbHost(o)
}

func TestAccountsThatNeedAGrantCannotScheduleCronOrAtJobs(t *testing.T) {
	ostest.Run(t, ostest.Cases{
		"the administrator's lines stay": func(o *ostest.OS) {
			o.Write(cronDeny, "postgres\nguest")
			o.Write(atDeny, "")
			h := cronHost(o)
			before := o.Files()
			o.WantFindings(h.verifySchedulers(), "scheduler_open /etc/at.deny postgres")
			o.Must(h.lockSchedulers(o.Context()))
			o.WantFile(cronDeny, "root\npostgres\nguest")
			o.WantFile(atDeny, "postgres\nroot\n")
			o.Must(h.unlockSchedulers(o.Context()))
			wantFiles(o, before)
		},
		"a missing at.deny admits only root, so it is not created": func(o *ostest.OS) {
			h := cronHost(o)
			o.WantFindings(h.verifySchedulers(), "scheduler_open /etc/cron.deny postgres")
			o.Must(h.lockSchedulers(o.Context()))
			o.WantExists(false, atDeny)
			o.WantFindings(h.verifySchedulers())
		},
		"the same holds for cron.deny on RHEL": func(o *ostest.OS) {
			h := cronHost(o)
			h.Platform.CronForAll = false
			o.Must(h.lockSchedulers(o.Context()))
			o.WantExists(false, cronDeny)
			o.WantFindings(h.verifySchedulers())
		},
		"a repair is undone only once": func(o *ostest.OS) {
			h := cronHost(o)
			o.Must(h.lockSchedulers(o.Context()))
			o.Remove(cronDeny)
			o.Must(h.lockSchedulers(o.Context()))
			o.Write(cronDeny, "postgres\npostgres\n")
			o.Must(h.unlockSchedulers(o.Context()))
			o.WantFile(cronDeny, "postgres\n")
		},
		"a removed file stays removed": func(o *ostest.OS) {
			o.Write(atDeny, "")
			h := cronHost(o)
			o.Must(h.lockSchedulers(o.Context()))
			o.Remove(atDeny)
			o.Must(h.unlockSchedulers(o.Context()))
			o.WantExists(false, atDeny)
		},
		"an allow file decides alone": func(o *ostest.OS) {
			o.Write("/etc/cron.allow", "root\nalice\n")
			h := cronHost(o)
			o.Must(h.lockSchedulers(o.Context()))
			o.WantExists(false, cronDeny)
			o.WantFindings(h.verifySchedulers())
			o.Append("/etc/cron.allow", "postgres\n")
			o.WantError(h.lockSchedulers(o.Context()), "lets postgres schedule jobs")
			o.WantFindings(h.verifySchedulers(), "scheduler_allows /etc/cron.allow postgres")
		},
		"the at.deny that version 0.1.0 created is removed": func(o *ostest.OS) {
			o.Write(atDeny, "postgres\n")
			o.Write(undoFile,
				`{"deny":{"/etc/at.deny":["postgres"]},"created":["/etc/at.deny"],"masked":[],"linger":[]}`)
			o.Must(cronHost(o).lockSchedulers(o.Context()))
			o.WantExists(false, atDeny)
		},
	})
}

func TestCronAndAtDenyFileFailuresAreReported(t *testing.T) {
	fails := func(want string, spoil func(*ostest.OS)) func(*ostest.OS) {
		return func(o *ostest.OS) {
			spoil(o)
			o.WantError(cronHost(o).lockSchedulers(o.Context()), want)
		}
	}
	ostest.Run(t, ostest.Cases{
		"read at.deny": fails(atDeny, func(o *ostest.OS) {
			o.MakeUnreadable(atDeny)
			o.WantFindings(cronHost(o).verifyDenied(atDeny, "postgres"), "scheduler_open")
		}),
		"write cron.deny": fails(cronDeny, func(o *ostest.OS) { o.Freeze(cronDeny) }),
		"read the undo":   fails("open "+undoFile, func(o *ostest.OS) { o.MakeUnreadable(undoFile) }),
		"a damaged undo":  fails(undoFile+": ", func(o *ostest.OS) { o.Write(undoFile, "{") }),
		"remove an old at.deny": fails("remove "+atDeny, func(o *ostest.OS) {
			o.Write(atDeny, "")
			o.Freeze(atDeny)
			o.Write(undoFile, `{"deny":{},"created":["/etc/at.deny"],"masked":[],"linger":[]}`)
		}),
		"no change without the undo": func(o *ostest.OS) {
			o.Write("/var/lib/pim-ssh/host/key", "")
			o.Freeze("/var/lib/pim-ssh/host")
			o.WantError(cronHost(o).lockSchedulers(o.Context()), "read-only")
			o.WantExists(false, cronDeny)
		},
		"our lines cannot be removed": func(o *ostest.OS) {
			o.Write(cronDeny, "postgres\nguest\n")
			o.Freeze(cronDeny)
			o.WantError(removeDenied(cronDeny, []string{"postgres"}, false), cronDeny)
		},
		"a new file cannot be written": func(o *ostest.OS) {
			h := cronHost(o)
			o.Freeze("/etc")
			o.WantError(h.lockSchedulers(o.Context()), "read-only")
		},
	})
}
