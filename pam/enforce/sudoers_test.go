//go:build root

package enforce

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/hosttest/ostest"
	"pim-ssh/pam/sudoers"
)

// An error would keep the names of accounts that the policy has released, and so lock them out.
func TestWithSudoRSASudoersSyntaxErrorStopsOnlyTheFirstEnforcement(t *testing.T) {
	sudo := sudoers.Tools{Visudo: "/usr/sbin/visudo", Sudoers: filepath.Join(t.TempDir(), "sudoers")}
	if err := os.WriteFile(sudo.Sudoers, []byte("alice ALL=(ALL\n"), 0o440); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ basic, first, fails bool }{
		{true, false, false}, {true, true, true}, {false, false, true}, {false, true, true},
	} {
		sudo.Basic = c.basic
		if err := checkOthersSudoers(t.Context(), sudo, c.first); (err != nil) != c.fails {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

// withVisudo returns dbHost with a visudo that rejects any file with a line that matches the shell pattern refuses.
// This simulates sudo-rs, which rejects some syntax.
func withVisudo(o *ostest.OS, refuses string) Host {
	h := dbHost(o)
	h.Platform.Sudo.Visudo = o.Tool("visudo", `for file; do :; done
		while read -r line; do case $line in `+refuses+`) exit 1 ;; esac; done <$file`)
	return h
}

func TestExemptionsThatSudoWouldMisreadAreLeftOut(t *testing.T) {
	exempt := func(h *Host) {
		h.Exempt = []configfiles.Exempt{
			{Account: "backup", As: "root", Commands: []policy.Command{"/bin/dump"},
				Patterns: []policy.Pattern{"/bin/a * b"}},
			{Account: `CORP\svc`, As: "root", Commands: []policy.Command{"/bin/misread"}},
			{Account: "monitor", As: "root", Patterns: []policy.Pattern{"/bin/status *"}},
		}
	}
	ostest.Run(t, ostest.Cases{
		"sudo-rs": func(o *ostest.OS) {
			h := withVisudo(o, "*NOTAFTER*|*CORP*|*a?z")
			exempt(&h)
			h, sudo, err := h.WithSudo(o.Context())
			o.Must(err)
			o.WantFindings(sudo.Refused, "exemption_refused backup", `exemption_refused CORP\svc`)
			for command, want := range map[string]bool{"/bin/dump": true, "/bin/status": true, "/bin/a ": false,
				"misread": false} {
				if strings.Contains(h.Sudoers(), command) != want {
					o.Errorf("want %s: %v\n%s", command, want, h.Sudoers())
				}
			}
		},
		"visudo crashes on a name": func(o *ostest.OS) {
			h := withVisudo(o, "*CORP*) kill -KILL $$ ;; *NOTAFTER*")
			exempt(&h)
			_, _, err := h.WithSudo(o.Context())
			o.WantError(err, sudoers.ErrNoAnswer.Error())
		},
	})
}

func TestSudoersIsWrittenOnlyIfVisudoAcceptsIt(t *testing.T) {
	unwritten := func(refuses, want string) func(*ostest.OS) {
		return func(o *ostest.OS) {
			o.WantError(withVisudo(o, refuses).writeSudoers(o.Context(), true), want)
			o.WantExists(false, configfiles.SudoersDropIn)
		}
	}
	ostest.Run(t, ostest.Cases{
		"sudo is too old": unwritten("*sudoedit*", "does not support"),
		"visudo crashes on a setting": unwritten("'Defaults !rootpw') kill -KILL $$ ;; never",
			sudoers.ErrNoAnswer.Error()),
		"our rules are refused": unwritten("Defaults:postgres*", "rules that pim-hostd generated"),
		"the host's rules are refused": func(o *ostest.OS) {
			h := withVisudo(o, "*NOTAFTER*|broken")
			o.Prepend(configfiles.SudoersFile, "broken\n")
			o.WantError(h.write(o.Context(), true), "/etc/sudoers")
			o.Must(h.write(o.Context(), false))
		},
		"the error names only the file that is wrong": func(o *ostest.OS) {
			visudo := o.Tool("visudo", "printf 'a: wrong\\nb: parsed OK\\nc: wrong\\n'; exit 1")
			o.WantError(CheckSudoers(o.Context(), sudoers.Tools{Visudo: visudo}, configfiles.SudoersFile),
				"a: wrong\nc: wrong")
		},
		"visudo is not given a device": func(o *ostest.OS) {
			o.Prepend(configfiles.SudoersFile, "@include /dev/zero\n")
			o.WantError(CheckSudoers(o.Context(), sudoers.Tools{Visudo: "/usr/bin/true"}, configfiles.SudoersFile),
				"/dev/zero")
		},
	})
}
