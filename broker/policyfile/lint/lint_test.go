package lint

import (
	"bytes"
	"os"
	"os/exec"
	"strings"
	"testing"
	"unicode"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

const hour = statement.Seconds(3600)

// goodPolicy reads a document of policyfile/testdata/good.
func goodPolicy(t testing.TB, name string) policy.Document {
	payload, err := os.ReadFile("../testdata/good/" + name + ".json")
	if err != nil {
		t.Fatal(err)
	}
	var d policy.Document
	if err := statement.DecodeStrict(bytes.TrimSpace(payload), &d); err != nil {
		t.Fatal(err)
	}
	return d
}

// withoutWarnings is the lab's policy, changed so that it causes no warnings.
func withoutWarnings(t testing.TB) policy.Document {
	d := goodPolicy(t, "lab")
	d.Stewards = policy.Stewards{Threshold: 2, People: []statement.Person{"dave", "frank", "mallory"}}
	brokertest.AddSecurityKeys(&d, d.Stewards.People...)
	brokertest.RequireAdminFactor(&d, policy.SecurityKey)
	d.Breakglass = &policy.Breakglass{Needed: 2, Delay: hour,
		Custodians: map[policy.CustodianName]statement.Key{"c1": "", "c2": "", "c3": ""}}
	changeRole(&d, "db-admin", func(r *policy.Role) { r.Sudo = r.Sudo[1:] })
	changeRole(&d, "root", func(r *policy.Role) {
		r.Accounts = []statement.Account{"ops"}
		r.Sudo = nil
	})
	changeRole(&d, "web-deploy", func(r *policy.Role) {
		r.Approvals = d.Roles["db-admin"].Approvals
		r.PlainKey = false
	})
	return d
}

func changeRole(d *policy.Document, name statement.RoleName, change func(*policy.Role)) {
	changingRole(name, change)(d)
}

func changingRole(name statement.RoleName, change func(*policy.Role)) func(*policy.Document) {
	return func(d *policy.Document) {
		role := d.Roles[name]
		change(&role)
		d.Roles[name] = role
	}
}

const securityKey = "sk-ssh-ed25519@openssh.com " +
	"AAAAGnNrLXNzaC1lZDI1NTE5QG9wZW5zc2guY29tAAAAIADZr+H6Gwd41OGWVAvpeanD9f+5wA5fodueLDgG85vGAAAABHNzaDo="

func TestLintWarnsAboutRiskyPolicySettings(t *testing.T) {
	const now statement.Time = 1_797_000_000
	for what, test := range map[string]struct {
		change func(*policy.Document)
		want   []string
	}{
		"nothing": {func(*policy.Document) {}, nil},
		"what recordings do not show": {changingRole("root", func(r *policy.Role) {
			r.Record = policy.RecordOn
			r.Groups = []policy.UnixGroup{"adm"}
			r.Permit = []policy.Permission{policy.PortForwarding}
		}), []string{"roles.root.record: does not cover groups", "roles.root.record: does not cover port-forwarding"}},
		"an own account has other ways in": {changingRole("root", func(r *policy.Role) {
			r.Record = policy.RecordOn
			r.OwnAccount = policy.OwnAccountOpen
		}), []string{"roles.root.record: covers only logins with the grant's certificate"}},
		"the same without a recording": {func(d *policy.Document) {
			d.Roles["recorded"] = d.Roles["root"]
			changeRole(d, "recorded", func(r *policy.Role) { r.Record = policy.RecordOn })
		}, []string{"roles.recorded.record: can be bypassed: root grants ops"}},
		"one key reads recordings": {func(d *policy.Document) {
			d.Recordings = &policy.Recordings{Recipients: []policy.Recipient{"age1a"}}
		}, []string{"recordings.recipients: has only one key"}},
		"two keys read recordings": {func(d *policy.Document) {
			d.Recordings = &policy.Recordings{Recipients: []policy.Recipient{"age1a", "age1b"}}
		}, nil},
		"one steward is enough": {func(d *policy.Document) { d.Stewards.Threshold = 1 },
			[]string{"stewards.threshold: is 1"}},
		"every steward is needed": {func(d *policy.Document) { d.Stewards.Threshold = 3 },
			[]string{"stewards.threshold: requires every steward"}},
		"no break-glass": {func(d *policy.Document) { d.Breakglass = nil }, nil},
		"neither break-glass nor a console": {func(d *policy.Document) {
			d.Breakglass = nil
			d.Console = policy.ConsoleRefuses
		},
			[]string{"breakglass: is missing, and console refuses root: "}},
		"every custodian is needed": {func(d *policy.Document) { d.Breakglass.Needed = 3 },
			[]string{"breakglass.needed: requires every custodian: one lost key would make break-glass unusable"}},
		"custodians who replace stewards at once": {func(d *policy.Document) { d.Breakglass.Delay = 60 },
			[]string{"breakglass.delay: is short"}},
		"no approval and a plain key": {changingRole("web-deploy", func(r *policy.Role) {
			r.Approvals = policy.Approvals{None: true}
			r.PlainKey = true
		}),
			[]string{"roles.web-deploy.plain_key: lets anyone who has a copy"}},
		"an emergency role and a plain key": {changingRole("web-deploy", func(r *policy.Role) {
			r.Emergency = true
			r.PlainKey = true
		}),
			[]string{"roles.web-deploy.plain_key: lets anyone who has a copy of an eligible user's key file obtain this " +
				"emergency role"}},
		"one approver": {changingRole("web-deploy", func(r *policy.Role) { r.Approvals.From = []policy.Name{"bob"} }),
			[]string{"roles.web-deploy.approvals.from: is only bob"}},
		"one approver in a group": {func(d *policy.Document) {
			d.Groups["security"] = []statement.Person{"dave"}
			changeRole(d, "web-deploy", func(r *policy.Role) { r.And = []policy.Part{{Count: 1, From: []policy.Name{"security"}}} })
		}, []string{"roles.web-deploy.approvals.1 of security.from: is only dave"}},
		"one approver and a fallback": {changingRole("web-deploy", func(r *policy.Role) {
			r.Approvals.From = []policy.Name{"bob"}
			r.Fallback = []policy.Fallback{{After: hour, From: []policy.Name{"carol"}}}
		}), nil},
		"every approver is needed": {changingRole("web-deploy", func(r *policy.Role) { r.Approvals.Count = 3 }),
			[]string{"roles.web-deploy.approvals.from: requires every one of bob, carol, gwen"}},
		"an active assignment": {changingRole("web-deploy", func(r *policy.Role) { r.Active = []policy.Eligibility{{Who: "gwen"}} }),
			[]string{"roles.web-deploy.active.gwen: requires neither approval"}},
		"eligibility that ended": {changingRole("web-deploy", func(r *policy.Role) {
			r.Dated = []policy.Eligibility{{Who: "gwen", Until: now}}
		}),
			[]string{"roles.web-deploy.eligible.gwen until 2026-12-11T14:40:00Z: has expired"}},
		"nobody is left": {changingRole("web-deploy", func(r *policy.Role) {
			r.Eligible = nil
			r.Dated = []policy.Eligibility{{Who: "gwen", Until: now}}
		}),
			[]string{"roles.web-deploy.eligible.gwen until 2026-12-11T14:40:00Z: has expired",
				"roles.web-deploy.eligible: has expired for every user"}},
		"a dated one beside one for ever": {changingRole("web-deploy", func(r *policy.Role) {
			r.Dated = []policy.Eligibility{{Who: "engineers", Until: now + 1}}
		}),
			[]string{"roles.web-deploy.eligible.engineers until 2026-12-11T14:40:01Z: has no effect"}},
		"all as root": {changingRole("web-deploy", func(r *policy.Role) { r.Sudo = []policy.SudoRule{{As: "root", Commands: []policy.Command{policy.All}}} }),
			[]string{"roles.web-deploy.sudo.root.commands.ALL: gives full root access"}},
		"all as another": {changingRole("web-deploy", func(r *policy.Role) {
			r.Sudo = []policy.SudoRule{{As: "deploy", Commands: []policy.Command{policy.All}}}
		}), nil},
		"sudo from an account that another role gives elsewhere": {func(d *policy.Document) {
			changeRole(d, "web-deploy", func(r *policy.Role) { r.SudoFrom = "deploy" })
			changeRole(d, "db-admin", func(r *policy.Role) { r.Accounts = []statement.Account{"deploy"} })
		}, nil},
		"sudo from an account that another role gives there": {func(d *policy.Document) {
			changeRole(d, "web-deploy", func(r *policy.Role) { r.SudoFrom = "deploy" })
			changeRole(d, "db-admin", func(r *policy.Role) {
				r.Hosts = policy.Selector{Any: true}
				r.Accounts = []statement.Account{"deploy"}
			})
		}, []string{"roles.web-deploy.sudo_from: db-admin also grants deploy"}},
		"an editor": {changingRole("web-deploy", func(r *policy.Role) {
			r.Sudo = []policy.SudoRule{{As: "deploy", Commands: []policy.Command{"/usr/bin/vi /etc/motd"}}}
		}),
			[]string{"roles.web-deploy.sudo.deploy.commands./usr/bin/vi /etc/motd: allows any command as deploy: vi " +
				"can start a shell"}},
		"the same for fewer approvals": {changingRole("web-deploy", func(r *policy.Role) {
			r.Hosts = policy.Selector{Any: true}
			r.Accounts = []statement.Account{"ops"}
		}),
			[]string{"roles.web-deploy.approvals: requires 1 approval for logging in as ops, but root requires 2 approvals " +
				"for the same access"}},
		"the same without the second factor": {func(d *policy.Document) {
			changeRole(d, "root", func(r *policy.Role) {
				r.Factors.Ask = policy.TOTP
				r.Approvals.Count = 1
			})
			changeRole(d, "web-deploy", func(r *policy.Role) {
				r.Hosts = policy.Selector{Any: true}
				r.Accounts = []statement.Account{"ops"}
			})
		}, []string{"roles.web-deploy.approvals: requires 1 approval for logging in as ops, but root requires 1 approval " +
			"and a TOTP code for the same access"}},
		"the same for fewer approvals elsewhere": {func(d *policy.Document) {
			changeRole(d, "root", func(r *policy.Role) { r.Hosts = policy.Selector{Labels: map[string]string{"tier": "db"}} })
			changeRole(d, "web-deploy", func(r *policy.Role) { r.Accounts = []statement.Account{"ops"} })
		}, nil},
		"a login that covers a command for more approvals": {func(d *policy.Document) {
			changeRole(d, "db-admin", func(r *policy.Role) { r.Accounts = []statement.Account{"root"} })
			changeRole(d, "root", func(r *policy.Role) {
				r.Sudo = []policy.SudoRule{{As: "root", Commands: []policy.Command{"/usr/bin/id"}}}
			})
		}, []string{"roles.db-admin.approvals: requires 1 approval for /usr/bin/id as root, but root requires 2"}},
		"an emergency role gives the same": {func(d *policy.Document) {
			changeRole(d, "web-deploy", func(r *policy.Role) {
				r.Hosts = policy.Selector{Any: true}
				r.Accounts = []statement.Account{"ops"}
				r.Emergency = true
				r.Factors = policy.Factors{Ask: policy.SecurityKey}
			})
		}, []string{"roles.web-deploy.eligible: requires a security key, so alice, erin cannot request it"}},
		"people without the key that the role wants": {func(d *policy.Document) {
			d.People["bob"] = policy.PersonEntry{Account: "bob", Keys: []statement.Key{securityKey}}
			changeRole(d, "web-deploy", func(r *policy.Role) {
				r.Eligible = []policy.Name{"bob", "engineers"}
				r.Factors = policy.Factors{Ask: policy.SecurityKey, Approve: policy.SecurityKey}
			})
		}, []string{"roles.web-deploy.eligible: requires a security key, so alice, erin cannot request it",
			"roles.web-deploy.approvals: requires a security key, so carol, gwen cannot approve"}},
	} {
		t.Run(what, func(t *testing.T) {
			doc := withoutWarnings(t)
			test.change(&doc)
			got := Warnings(&doc, now)
			if len(got) != len(test.want) {
				t.Fatalf("got %d warnings, want %d:\n%v", len(got), len(test.want), got)
			}
			for i, want := range test.want {
				if !strings.HasPrefix(got[i].Error(), want) {
					t.Errorf("got  %s\nwant %s", got[i], want)
				}
			}
		})
	}
}

func TestLintDetectsSudoCommandsThatAmountToFullAccess(t *testing.T) {
	for command, gives := range map[string]bool{
		"/usr/bin/less /var/log/syslog": true, "/usr/bin/vim": true, "/usr/bin/find /srv -name x": true,
		"/usr/bin/awk": true, "/usr/bin/python3.12 /opt/x.py": true,
		"/bin/bash": true, "/usr/bin/gcc-14 x.c": true, "/usr/bin/tar cf /tmp/x /srv": true,
		"/usr/bin/rsync -a a b": true, "/usr/bin/docker ps": true, "/usr/bin/tee /etc/motd": true,
		"/usr/bin/cp a b": true, "/bin/dd": true, "/usr/bin/chmod a+w /etc/motd": true, "/usr/bin/chown a,b": true,
		"/usr/bin/mount /srv": true, "/usr/bin/crontab -e": true,
		"/usr/sbin/visudo": true, "/usr/bin/apt upgrade": true, "/usr/bin/man ls": true, "/usr/bin/ssh db1": true,
		"/opt/odd/place/bash": true,
		"/usr/bin/systemctl":  true, "/usr/bin/systemctl edit ssh": true,
		"/usr/bin/systemctl link /tmp/x.service":  true,
		"/usr/bin/systemctl start /tmp/x.service": true,
		"/usr/bin/systemctl restart":              true, "/usr/bin/systemctl -H db1 restart x": true,
		"/usr/bin/systemctl set-environment A=b": true,
		"/usr/bin/systemctl restart postgresql":  false, "/usr/bin/systemctl --no-pager status postgresql": false,
		"/usr/bin/systemctl daemon-reload": false,
		"/usr/bin/env":                     true, "/usr/bin/env LANG=C /usr/bin/id": false,
		"/usr/bin/env LD_PRELOAD=/tmp/x.so /usr/bin/id": true, "/usr/bin/env id": true,
		"/usr/bin/env /usr/bin/env /bin/sh": true, "/usr/bin/env -i /usr/bin/id": true,
		"ALL": false, "/usr/bin/id": false, "/usr/bin/pg_dump": false, "/usr/local/bin/deploy": false,
		"/usr/bin/journalctl -u x": false,
	} {
		if why := givesEverything(command); (why != "") != gives {
			t.Errorf("%s: %q", command, why)
		}
	}
}

// TestLintWarnsAboutAccountNamesThatSSHRejects asks the real ssh about each ASCII character that an account can have.
func TestLintWarnsAboutAccountNamesThatSSHRejects(t *testing.T) {
	refused := 0
	for c := ' '; c <= '~'; c++ {
		account, err := statement.ParseAccount("a" + string(c) + "b")
		if err != nil || (c != 'A' && (unicode.IsLetter(c) || unicode.IsDigit(c))) {
			continue
		}
		out, err := exec.Command("ssh", "-F", os.DevNull, "-G", string(account)+"@web1").CombinedOutput()
		if err != nil {
			refused++
		}
		doc := withoutWarnings(t)
		changeRole(&doc, "root", func(r *policy.Role) { r.Accounts = []statement.Account{account} })
		doc.People["bob"] = policy.PersonEntry{Keys: doc.People["bob"].Keys, Account: "b" + account}
		if warnings := Warnings(&doc, 0); len(warnings) != map[bool]int{true: 2}[err != nil] {
			t.Errorf("%s: ssh says %v, %.60q; the warnings are %v", account, err, out, warnings)
		}
	}
	if refused == 0 {
		t.Error("this ssh refuses no account: it is older than the one that the warning is about")
	}
}
