package privileges

import (
	"os"
	"slices"
	"strings"
	"testing"
)

func TestChangesMadeByOurOwnSetupAreReportedOnlyIfTamperedWith(t *testing.T) {
	const (
		dropIn = brokerDropIns + "/notify-chat.conf"
		env    = "/etc/pim-ssh/backup.env"
		link   = timersWants + "/pim-ssh-backup.timer"
		passwd = "/etc/passwd:pim-ssh-backup"
	)
	for name, c := range map[string]struct{ old, new, reported string }{
		"unchanged":                {},
		"uid 0":                    {":x:997:996:", ":x:0:996:", passwd},
		"another account's uid":    {":x:997:996:", ":x:110:996:", passwd},
		"docker's gid":             {"996", "990", passwd},
		"docker as its main group": {":x:997:996:", ":x:997:990:", passwd},
		"a shell":                  {"/usr/sbin/nologin", "/bin/sh", passwd},
		"a password":               {":!:20000", ":$6$a$b:20000", "/etc/shadow:pim-ssh-backup"},
		"a member of its group":    {":x:996:\n", ":x:996:alice\n", "/etc/group:pim-ssh-backup"},
		"a command in the drop-in": {"[Service]\n", "[Service]\nExecStartPre=+/tmp/x\n", dropIn},
		"another credential":       {":/etc/pim-ssh/notify-chat.url", ":/etc/shadow", dropIn},
		"a library for the job":    {"age1abc\n", "age1abc\nLD_PRELOAD=/tmp/x\n", env},
		"another timer":            {"/usr/lib/systemd/system/", "/tmp/", link},
		"another broker setting":   {"notify:\n", "listen: :1\nnotify:\n", brokerSettings},
	} {
		t.Run(name, func(t *testing.T) {
			m := testMachine(t)
			writeFile(t, m, brokerSettings, "dir: /x\n", 0o644)
			before := scanAfter(t, m, Snapshot{}).Snapshot

			appendTo := func(path, text string, mode os.FileMode) {
				old, _ := os.ReadFile(m.path(path))
				writeFile(t, m, path, string(old)+strings.ReplaceAll(text, c.old, c.new), mode)
			}
			appendTo("/etc/passwd", "pim-ssh-backup:x:997:996::/var/lib/pim-ssh-backup:/usr/sbin/nologin\n", 0o644)
			appendTo("/etc/shadow", "pim-ssh-backup:!:20000::::::\n", 0o644)
			appendTo("/etc/group", "pim-ssh-backup:x:996:\n", 0o644)
			appendTo("/etc/gshadow", "pim-ssh-backup:!::\n", 0o644)
			appendTo(env, "BACKUP_TO=age1abc\nBACKUP_RECORDINGS=yes\n\n", 0o600)
			appendTo("/etc/pim-ssh/notify-chat.url", "https://chat.invalid/secret\n", 0o600)
			appendTo(dropIn, "[Service]\nLoadCredential=notify-chat:/etc/pim-ssh/notify-chat.url\n", 0o644)
			appendTo(brokerSettings, "notify:\n  - {name: chat, url_credential: notify-chat, mentions: {bob: \"U1\"}}\n"+
				"  - {name: pager, url_credential: notify-pager}\n", 0o644)
			must(t, os.Mkdir(m.path(timersWants), 0o755))
			must(t, os.Symlink(strings.ReplaceAll("/usr/lib/systemd/system/pim-ssh-backup.timer", c.old, c.new), m.path(link)))

			after := scanAfter(t, m, before)
			changes := after.Since(before)
			isReported := slices.ContainsFunc(changes, func(change Change) bool { return change.Subject == c.reported })
			if !isReported && (c.reported != "" || len(changes) > 0) {
				t.Errorf("got %q, want %q", lines(changes), c.reported)
			}

			// Redirecting or removing a destination would silence it.
			writeFile(t, m, "/etc/pim-ssh/notify-chat.url", "https://elsewhere.invalid\n", 0o600)
			writeFile(t, m, brokerSettings, "dir: /x\n", 0o644)
			if got := scanAfter(t, m, after.Snapshot).Since(after.Snapshot); len(got) != 2 {
				t.Errorf("after two later edits: %q", lines(got))
			}
		})
	}
}
