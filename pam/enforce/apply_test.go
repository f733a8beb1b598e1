//go:build root

package enforce

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/hosttest/ostest"
)

const (
	someKey   = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIKDBYuTm7bUvKSsr0e8s6Vg0o2H3K1lO7b9kOq3A6aZb"
	reloadSSH = "systemctl try-reload-or-restart ssh.service"
)

// dbHost returns a host whose roles give postgres and root. Its sshd and visudo accept everything.
func dbHost(o *ostest.OS) Host {
	o.Tool("sshd", "")
	h := Host{Plan: configfiles.Plan{Platform: o.Platform, GrantOnly: []statement.Account{"postgres", "root"},
		CAs: []statement.Key{someKey}}}
	h.Platform.Sudo = configfiles.Sudo{Visudo: "/usr/bin/true"}
	return withAccounts(o, h)
}

// fullHost returns dbHost with every feature for which enforce writes a file.
func fullHost(o *ostest.OS) Host {
	h := custodiansHost(o)
	h.Console = policy.ConsoleRefuses
	h.RecordsLogins = true
	h.ExemptKeys = []policy.ExemptKey{{Account: "postgres", Key: someKey, Command: "dump"}}
	h.ListedKeys = &configfiles.ListedKeys{Keys: map[statement.Account][]statement.Key{"alice": {someKey}}}
	o.Write(h.Platform.SSH.SessionProgram, "")
	return h
}

func withAccounts(o *ostest.OS, h Host) Host {
	o.Helper()
	h, err := h.WithAccounts()
	o.Must(err)
	return h
}

// addMadeAccount adds an account as if the agent had created it for a grant, with the given expiry date in /etc/shadow.
func addMadeAccount(o *ostest.OS, name, expires string) {
	o.Append("/etc/passwd", name+":x:2000:2000::/home/made:/bin/sh\n")
	o.Write("/etc/pim-ssh-accounts/2000", "")
	o.Write("/etc/shadow", name+":!:1:::::"+expires+":\n")
}

func finds(found ...finding.Finding) Check {
	return func(context.Context, Host) []finding.Finding { return found }
}

func apply(o *ostest.OS, h Host, found ...finding.Finding) error {
	_, err := h.Apply(o.Context(), finds(found...))
	return err
}

func wantFiles(o *ostest.OS, want map[string]string) {
	o.Helper()
	if diff := cmp.Diff(want, o.Files()); diff != "" {
		o.Error(diff)
	}
}

func TestReleasingAHostRestoresEveryFileThatEnforcementChanged(t *testing.T) {
	ostest.Run(t, ostest.Cases{"release restores every file": func(o *ostest.OS) {
		o.StartSystemd()
		o.Write(configfiles.EnforcingDir+".new/alice", "") // from a run that was killed
		h := fullHost(o)
		before := o.Files()
		o.Must(apply(o, h))
		o.WantFindings(withAccounts(o, h).Verify())
		o.WantFindings(h.verifyCustodianStacks())
		o.WantExists(false, configfiles.EnforcingDir+"/alice")
		files, err := h.Files(o.Context())
		o.Must(err)
		if len(files) != 9 {
			o.Errorf("the files that follow the policy are %q", files)
		}
		for path, text := range files {
			o.WantFile(path, text)
		}

		o.Write(membersDir+"/alice/docker/grant", "")
		o.Write(UserDBDir+"/alice:docker.membership", "")
		o.Must(Observe(o.Context(), h.Platform))
		o.WantExists(false, configfiles.EnforcingDir, UserDBDir+"/alice:docker.membership", "/etc/needrestart",
			undoFile)
		if text := o.Read("/etc/pam.d/common-session"); strings.Count(text, "pam_pim.so") != 1 {
			o.Errorf("an observing host must call the module, and leave pam_systemd alone:\n%s", text)
		}
		o.Must(Release(o.Context(), h.Platform))
		wantFiles(o, before)
	}})
}

func TestFirstEnforcementChangesNothingIfAPreconditionFails(t *testing.T) {
	refused := func(want string, spoil func(*ostest.OS, *Host)) func(*ostest.OS) {
		return func(o *ostest.OS) {
			o.StartSystemd()
			h := dbHost(o)
			spoil(o, &h)
			o.WantError(apply(o, h), want)
			o.WantCalls("pam-auth-update")
		}
	}
	ostest.Run(t, ostest.Cases{
		"the agent is not enabled": refused("must be running", func(o *ostest.OS, _ *Host) {
			o.FailCalls("systemctl is-enabled pim-hostd.service")
		}),
		"systemd does not answer": refused("systemd does not answer", func(o *ostest.OS, _ *Host) {
			o.Remove("/run/systemd/private")
		}),
		"an exemption bypasses grants": refused("exempt account postgres", func(_ *ostest.OS, h *Host) {
			h.Exempt = []configfiles.Exempt{{Account: "postgres"}}
		}),
		"user services would stop": refused("shop.service", func(o *ostest.OS, _ *Host) {
			o.AddUserUnit(110, "shop.service")
		}),
		"accounts cannot be read": refused("/etc/passwd", func(o *ostest.OS, h *Host) {
			o.Remove("/etc/passwd")
			_, err := h.Files(o.Context())
			o.WantError(err, "/etc/passwd")
		}),
		"systemd is too old": func(o *ostest.OS) {
			o.StartSystemd().Set("pim-hostd.service", map[string]any{"DelegateControllers": "", "RuntimeMaxUSec": ""})
			o.WantFindings(MissingMechanisms(o.Context()), "version_systemd")
		},
		"not by accepted services, or by the agent in a trial": func(o *ostest.OS) {
			o.StartSystemd()
			o.FailCalls("systemctl is-active")
			h := dbHost(o)
			h.Accept = []string{"user_services postgres"}
			h.BeforeAgent = true
			o.Must(h.refusalsBeforeWriting(o.Context())...)
		},
	})
}

func TestFirstEnforcementIsAllOrNothing(t *testing.T) {
	bypass := finding.New(finding.SSHDOfAnotherMake, "dropbear", "dropbear runs", "")
	ostest.Run(t, ostest.Cases{
		"a step fails": func(o *ostest.OS) {
			o.StartSystemd()
			h := dbHost(o)
			before := o.Files()
			o.FailCalls("sshd -t", "systemctl try-reload")
			o.WantError(apply(o, h), "sshd -t", reloadSSH)
			o.WantCalls("pam-auth-update --package --enable")
			wantFiles(o, before)
		},
		"a finding is left": func(o *ostest.OS) {
			o.StartSystemd()
			h := dbHost(o)
			before := o.Files()
			_, err := h.Apply(o.Context(), func(context.Context, Host) []finding.Finding {
				o.FailCalls(reloadSSH)
				return []finding.Finding{bypass}
			})
			o.WantError(err, bypass.What, reloadSSH)
			o.WantExists(false, configfiles.EnforcingDir)
			wantFiles(o, before)
		},
		"host.yaml accepts the finding": func(o *ostest.OS) {
			o.StartSystemd()
			h := dbHost(o)
			h.Accept = []string{bypass.Name()}
			o.Must(apply(o, h, bypass))
			o.WantExists(true, configfiles.EnforcingDir+"/postgres")
		},
	})
}

func TestReapplyingEnforcementUpdatesHostFilesToMatchTheNewPolicy(t *testing.T) {
	const oldName, oldKeys = configfiles.EnforcingDir + "/deploy", configfiles.OwnKeysDir + "/leaver"
	enforcing := func(o *ostest.OS) Host {
		o.Write(oldName, "")
		o.Write(oldKeys, someKey)
		return dbHost(o)
	}
	ostest.Run(t, ostest.Cases{
		"what the policy dropped is removed": func(o *ostest.OS) {
			h := enforcing(o)
			o.Write(configfiles.ExemptKeysDir+"/postgres", someKey)
			h.Exempt = []configfiles.Exempt{{Account: "postgres", As: "root", Commands: []policy.Command{"/bin/dump"}}}
			left, err := h.Apply(o.Context(), finds(finding.New(finding.SSHDOfAnotherMake, "dropbear", "", "")))
			o.Must(err)
			o.WantFindings(left, "sshd_of_another_make")
			files, err := h.Files(o.Context())
			o.Must(err)
			if files[configfiles.CustodianKeysFile] != "" {
				o.Error("custodians have keys")
			}
			o.WantExists(false, oldName, oldKeys, configfiles.ExemptKeysDir)
			o.WantExists(true, configfiles.EnforcingDir+"/postgres")
			if text := o.Read(configfiles.SudoersDropIn) + o.Read("/etc/pam.d/sshd"); strings.Contains(text, "dump") ||
				strings.Contains(text, "breakglass") {
				o.Errorf("a refused exemption, or a line for custodians who do not exist:\n%s", text)
			}
		},
		"names stay while a file of ours is wrong": func(o *ostest.OS) {
			o.WantError(apply(o, enforcing(o), finding.New(finding.FileChanged, "", "it differs", "")), "it differs")
			o.WantExists(true, oldName)
		},
		"sudo is repaired while sshd refuses its configuration": func(o *ostest.OS) {
			h := enforcing(o)
			o.FailCalls("sshd -t")
			o.WantError(apply(o, h), "sshd -t")
			o.WantFile(configfiles.SudoersDropIn, h.Sudoers())
			o.WantExists(true, oldName, oldKeys)
		},
		"a name cannot be removed": func(o *ostest.OS) {
			o.Freeze(oldName)
			o.WantError(removeModuleNames(nil), oldName)
		},
		"the console opens only by policy": func(o *ostest.OS) {
			const name = configfiles.EnforcingDir + "/" + configfiles.ConsoleRefused
			o.Write(name, "")
			o.Must(Host{Plan: configfiles.Plan{Console: policy.ConsoleRefuses}}.openConsole())
			o.WantExists(true, name)
			o.Must(Host{}.openConsole())
			o.WantExists(false, name)
		},
	})
}

func TestReapplyingEnforcementReportsEveryStepThatFails(t *testing.T) {
	ostest.Run(t, ostest.Cases{
		"all steps fail": func(o *ostest.OS) {
			o.StartSystemd()
			h := fullHost(o)
			h.Console = ""
			h.StopServices = true
			addMadeAccount(o, "zoe", "2")
			o.AddUserUnit(110, "init.scope")
			o.Write("/etc/pam.d/runuser-l", "session optional pam_systemd.so\n")
			o.Write("/etc/pam.d/sudo-i", "account required pam_unix.so\n")
			files := []string{configfiles.EnforcingDir + "/postgres", configfiles.EnforcingDir + "/.console-refused",
				configfiles.NeedrestartDropIn, configfiles.PenaltiesDropIn, configfiles.ExemptKeysDir + "/postgres",
				configfiles.ExemptKeysDir + "/old", configfiles.OwnKeysDir + "/alice", configfiles.CAFile,
				configfiles.SudoersDropIn, "/etc/pam.d/runuser-l", "/etc/pam.d/sudo-i"}
			calls := []string{"systemd-sysusers", "systemctl mask", "pam-auth-update", reloadSSH, "systemctl stop",
				"chage"}
			o.Freeze(files...)
			o.FailCalls(calls...)
			o.WantError(apply(o, h), append(files, calls...)...)
		},
		"only the reload fails": func(o *ostest.OS) {
			o.StartSystemd()
			o.Write(configfiles.EnforcingDir+"/root", "")
			o.FailCalls(reloadSSH)
			o.WantError(apply(o, dbHost(o)), reloadSSH)
		},
	})
}

func TestUndoingEnforcementReportsEveryStepThatFails(t *testing.T) {
	ostest.Run(t, ostest.Cases{
		"all steps fail": func(o *ostest.OS) {
			addMadeAccount(o, "zoe", "")
			o.Write(membersDir+"/alice/docker/grant", "")
			o.Prepend("/etc/pam.d/sudo", configfiles.NoPasswordLine)
			o.Prepend("/etc/pam.d/common-account", "account required pam_pim.so\n")
			files := []string{configfiles.EnforcingDir, UserDBDir + "/alice:docker.membership", "/etc/pam.d/sudo",
				"/etc/pam.d/common-account", configfiles.CustodianKeysFile, configfiles.SudoersDropIn,
				configfiles.SSHDDropIn,
				configfiles.CAFile, configfiles.ExemptKeysDir, configfiles.PenaltiesDropIn,
				configfiles.NeedrestartDropIn,
				undoFile, configfiles.OwnKeysDir}
			o.Freeze(files...)
			o.FailCalls("chage", "pam-auth-update --package --remove")
			o.WantError(Release(o.Context(), o.Platform), append(files, "chage", "pam-auth-update")...)
			o.WantError(Observe(o.Context(), o.Platform), configfiles.SudoersDropIn)
		},
		"somebody else's line calls the module": func(o *ostest.OS) {
			o.Append("/etc/pam.d/other", "account optional pam_pim.so\n")
			o.Append("/etc/pam.d/sudo", "# pam_pim.so\n")
			o.WantError(Release(o.Context(), o.Platform), "/etc/pam.d/other still call")
		},
		"the module cannot be enabled": func(o *ostest.OS) {
			o.FailCalls("pam-auth-update --package --enable")
			o.WantError(Observe(o.Context(), o.Platform), "--enable")
		},
	})
}

// The module treats a state directory that it cannot read as present, and Enforcing must agree.
func TestHostCountsAsEnforcingIfItsStateDirectoryIsUnreadable(t *testing.T) {
	ostest.Run(t, ostest.Cases{
		"unreadable": func(o *ostest.OS) {
			o.MakeUnreadable("/var/lib/pim-ssh")
			if !Enforcing() {
				o.Error("the host counts as observing")
			}
		},
		"it appears with all names or not at all": func(o *ostest.OS) {
			o.WantError(addModuleNames([]statement.Account{"root", statement.Account(strings.Repeat("x", 300))}))
			if _, err := os.Stat(configfiles.EnforcingDir); !errors.Is(err, os.ErrNotExist) {
				o.Error(err)
			}
		},
	})
}
