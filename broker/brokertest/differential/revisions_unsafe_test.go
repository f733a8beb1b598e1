package differential

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/brokertest/generate"
	"pim-ssh/broker/brokertest/model"
	"pim-ssh/broker/brokertest/seeded"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// Each case has one flaw that could give access, in a revision that everybody needed has signed. The model knows some
// of these rules; the product must enforce all of them.
func TestUnsafeRevisionIsRefusedEvenIfEveryoneRequiredHasSignedIt(t *testing.T) {
	names := slices.Concat(slices.Sorted(maps.Keys(unsafeChanges)), slices.Sorted(maps.Keys(unsafeEncodings)))
	outcomes := seeded.Run(t, uint64(len(names)), func(c *seeded.Case) error {
		d := delayedDeployment(c).Fork(c.Rand)
		name := names[c.Seed%uint64(len(names))]
		doc := d.Draft()
		keys := slices.Concat(d.Stewards(&doc), d.Custodians())
		if change := unsafeChanges[name]; change != nil {
			change(&doc)
		}
		p := d.SignPolicy(doc, keys...)
		if texts, isEncoding := unsafeEncodings[name]; isEncoding {
			payload := bytes.Replace(p.Payload, []byte(texts[0]), []byte(texts[1]), 1)
			p = d.SignPayload(statement.KindPolicy, payload, keys...)
		}
		_, why := d.Model.Next(d.Signed(p))
		if why == model.UnsafePolicy {
			c.Count("the model calls it unsafe")
		}
		// Parse is asked too, because a flaw in the stewards could also fail for lack of their signatures.
		_, invalid := policy.Parse(p.Payload)
		if _, err := d.Chain.Adopt(p); err == nil || invalid == nil {
			return fmt.Errorf("%s: the model says %q, Parse says %v, and Adopt says %v", name, why, invalid, err)
		}
		c.Count(name)
		return nil
	})
	outcomes.Require(t, 0, names...)
	outcomes.Require(t, 15, "the model calls it unsafe")
}

// unsafeEncodings are pairs of old and new text. Each replacement gives a payload that two programs could read differently.
var unsafeEncodings = map[string][2]string{
	"a repeated field":        {`"threshold":`, `"threshold":1,"threshold":`},
	"a field in another case": {`"threshold":`, `"Threshold":`},
	"an unknown field":        {`"threshold":`, `"veto":true,"threshold":`},
	"white space":             {`"threshold":`, `"threshold": `},
	"a group out of order":    {`"spare":["alice","kim"]`, `"spare":["kim","alice"]`},
	"a newer format":          {fmt.Sprintf(`{"v":%d,`, policy.Version), fmt.Sprintf(`{"v":%d,`, policy.Version+1)},
	"too old a format":        {fmt.Sprintf(`{"v":%d,`, policy.Version), `{"v":5,`},
}

func keyOfJo() statement.Key { return generate.PlainKey("jo").Public }

func inBroker(change func(*policy.Broker)) func(*policy.Document) {
	return func(d *policy.Document) {
		b := d.Brokers["b1"]
		change(&b)
		d.Brokers["b1"] = b
	}
}

func inPool(change func(*policy.Pool)) func(*policy.Document) {
	return func(d *policy.Document) {
		pool := d.Pools["app"]
		change(&pool)
		d.Pools["app"] = pool
	}
}

func addKeyToKim(key statement.Key) func(*policy.Document) {
	return inUser("kim", func(u *policy.PersonEntry) { u.Keys = append(u.Keys, key) })
}

func accountOfKim(account statement.Account) func(*policy.Document) {
	return inUser("kim", func(u *policy.PersonEntry) { u.Account = account })
}

func sudoRule(as statement.Account, command policy.Command) func(*policy.Document) {
	return inTarget(func(r *policy.Role) { r.Sudo = []policy.SudoRule{{As: as, Commands: []policy.Command{command}}} })
}

func operatorRole(change func(*policy.Role)) func(*policy.Document) {
	return inTarget(func(r *policy.Role) {
		*r = policy.Role{Admin: statement.Operator, Eligible: r.Eligible, Approvals: r.Approvals, Longest: 1,
			Default: 1,
			Pending: 1}
		change(r)
	})
}

// unsafeChanges each break one rule in a delayedPolicy.
var unsafeChanges = map[string]func(*policy.Document){
	"one key for two users":          addKeyToKim(keyOfJo()),
	"a custodian's key for a user":   addKeyToKim(generate.Ed25519Key("custodian c1").Public),
	"the CA's key for a user":        addKeyToKim(generate.PlainKey("b1 ca").Public),
	"a broker's identity for a user": addKeyToKim(generate.PlainKey("b1 identity").Public),
	"a broker's log key for a user":  addKeyToKim(generate.PlainKey("b1 log").Public),
	"a pool's key for a user":        addKeyToKim(generate.PlainKey("pool app").Public),
	"a passkey as an SSH key":        addKeyToKim(generate.Passkey("stranger").Public),
	"one passkey for two users": inUser("kim", func(u *policy.PersonEntry) {
		u.Passkeys = []statement.Key{generate.Passkey("jo").Public}
	}),
	"one subject for two users":      inUser("kim", func(u *policy.PersonEntry) { u.Subjects["corp"] = "id-jo" }),
	"one account for two users":      accountOfKim("jo"),
	"one account in two cases":       accountOfKim("Jo"),
	"a role's account for a user":    accountOfKim("reports"),
	"the break-glass account as own": accountOfKim("breakglass"),
	"root as a user's account": func(d *policy.Document) {
		d.Roles = map[statement.RoleName]policy.Role{"target": d.Roles["target"]}
		accountOfKim("root")(d)
	},
	"a user's account as a sudo target": sudoRule("jo", policy.All),
	"the break-glass account in a role": inTarget(func(r *policy.Role) { r.Accounts[0] = policy.BreakglassAccount }),

	"a group with a user's name":   func(d *policy.Document) { d.Groups["jo"] = d.Groups["spare"] },
	"a job with a user's name":     func(d *policy.Document) { d.Machines["jo"] = d.Machines["spare-job"] },
	"a job with a group's name":    func(d *policy.Document) { d.Machines["spare"] = d.Machines["spare-job"] },
	"a job in a group":             func(d *policy.Document) { d.Groups["spare"][1] = "spare-job" },
	"a job as an operator":         func(d *policy.Document) { d.Operators[1] = "spare-job" },
	"a job as an approver":         inTarget(func(r *policy.Role) { r.Approvals.From[1] = "spare-job" }),
	"a job without claims":         func(d *policy.Document) { clear(d.Machines["spare-job"].Claims) },
	"a job with an empty claim":    func(d *policy.Document) { d.Machines["spare-job"].Claims["b"] = "" },
	"one provider under two names": func(d *policy.Document) { d.Issuers["other"] = d.Issuers["corp"] },
	"keys fetched without TLS": func(d *policy.Document) {
		d.Issuers["other"] = policy.Issuer{URL: "https://other.test", KeysURL: "http://other.test/keys"}
	},

	"a blocker with an account": withBlocker(inUser(generate.Blocker, func(u *policy.PersonEntry) {
		u.Account = "hr"
	})),
	"a blocker with a subject": withBlocker(inUser(generate.Blocker, func(u *policy.PersonEntry) {
		u.Subjects = map[statement.IssuerName]string{"corp": "id-hr"}
	})),
	"a blocker with a passkey": withBlocker(inUser(generate.Blocker, func(u *policy.PersonEntry) {
		u.Passkeys = []statement.Key{generate.Passkey("hr").Public}
	})),
	"a blocker as a custodian": withBlocker(func(d *policy.Document) {
		d.Breakglass.Custodians[generate.Blocker] = generate.PlainKey("hr safe").Public
	}),
	"a blocker as a steward":       withBlocker(func(d *policy.Document) { d.Stewards.People[0] = generate.Blocker }),
	"a blocker as an operator":     withBlocker(func(d *policy.Document) { d.Operators[1] = generate.Blocker }),
	"a blocker as an auditor":      withBlocker(func(d *policy.Document) { d.Auditors[0] = generate.Blocker }),
	"a blocker in a group":         withBlocker(func(d *policy.Document) { d.Groups["spare"][1] = generate.Blocker }),
	"a blocker as a requester":     withBlocker(inTarget(func(r *policy.Role) { r.Eligible[1] = generate.Blocker })),
	"a blocker with dates":         withBlocker(inTarget(func(r *policy.Role) { r.Dated[0].Who = generate.Blocker })),
	"a blocker that is active":     withBlocker(inTarget(func(r *policy.Role) { r.Active[0].Who = generate.Blocker })),
	"a blocker as an approver":     withBlocker(inTarget(func(r *policy.Role) { r.And[0].From[0] = generate.Blocker })),
	"a blocker as a fallback":      withBlocker(inTarget(func(r *policy.Role) { r.Fallback[0].From[0] = generate.Blocker })),
	"a blocker as a reviewer":      withBlocker(inTarget(func(r *policy.Role) { r.Review.By[0] = generate.Blocker })),
	"a blocker that is not listed": withBlocker(func(d *policy.Document) { delete(d.People, generate.Blocker) }),
	"a user without an account":    accountOfKim(""),

	"no steward needed": func(d *policy.Document) { d.Stewards.Threshold = 0 },
	"a steward listed twice": func(d *policy.Document) {
		d.Stewards.People = append(d.Stewards.People, d.Stewards.People[0])
	},
	"TOTP for stewards":          func(d *policy.Document) { d.Stewards.SecondFactor = policy.TOTP },
	"a negative delay":           func(d *policy.Document) { d.Stewards.Delay = -1 },
	"a delay without custodians": func(d *policy.Document) { d.Breakglass = nil },
	"one of three custodians":    func(d *policy.Document) { d.Breakglass.Needed = 1 },
	"no delay for custodians":    func(d *policy.Document) { d.Breakglass.Delay = 0 },
	"one key for two custodians": func(d *policy.Document) {
		d.Breakglass.Custodians["c1"] = d.Breakglass.Custodians["c2"]
	},
	"a broker as a custodian": func(d *policy.Document) {
		d.Breakglass.Custodians["c1"] = d.Brokers["b1"].Identity
	},
	"the CA as the log key":           inBroker(func(b *policy.Broker) { b.Log = b.CA }),
	"a broker as the approval server": inBroker(func(b *policy.Broker) { b.Address = generate.Page.Host() + ":7443" }),
	"a broker's key for a pool": inPool(func(p *policy.Pool) {
		p.Keys[0] = generate.PlainKey("b1 identity").Public
	}),
	"a pool of all names": inPool(func(p *policy.Pool) { p.Names = "*" }),
	"pools that overlap":  inPool(func(p *policy.Pool) { p.Names = "vm-a*" }),
	"labels for a pool's host": func(d *policy.Document) {
		d.HostLabels = []policy.HostLabels{{Hosts: []statement.HostName{"app-1"},
			Labels: map[string]string{"tier": "db"}}}
	},

	"no approval needed by count": inTarget(func(r *policy.Role) { r.Approvals.Count = 0 }),
	"a part that needs nobody":    inTarget(func(r *policy.Role) { r.And[0].Count = 0 }),
	"none beside a quorum": inTarget(func(r *policy.Role) {
		r.Approvals.None = true
		r.PlainKey = true
		r.Fallback = nil
	}),
	"a fallback from the start":    inTarget(func(r *policy.Role) { r.Fallback[0].After = 0 }),
	"any host beside names":        inTarget(func(r *policy.Role) { r.Hosts.Names = []statement.HostName{"db1"} }),
	"a window of over a week":      inTarget(func(r *policy.Role) { r.Longest = policy.MaxWindow + 1 }),
	"an unknown MFA method":        inTarget(func(r *policy.Role) { r.Factors.Ask = policy.SecurityKeyTouch }),
	"more passkeys than approvals": inTarget(func(r *policy.Role) { r.Passkeys = 3 }),
	"passkeys with SSO as MFA": inTarget(func(r *policy.Role) {
		r.Passkeys = 1
		r.Factors.Approve = policy.SignInFactor
	}),
	"a wildcard in a command":         sudoRule("root", "/usr/bin/*"),
	"a wildcard in an argument":       sudoRule("root", "/usr/bin/cat /var/log/*"),
	"an untrusted provider is active": inTarget(func(r *policy.Role) { r.Active[0].Who = "corp:dev" }),
	"an untrusted job is active":      inTarget(func(r *policy.Role) { r.Active[0].Who = "spare-job" }),
	"an untrusted provider requests and approves": inTarget(func(r *policy.Role) {
		r.Eligible[1] = "corp:dev"
		r.Approvals.From[1] = "corp:leads"
		r.And[0].From[0] = "corp:leads"
	}),
	"an untrusted provider requests and is the fallback": inTarget(func(r *policy.Role) {
		r.Dated[0].Who = "corp:dev"
		r.Fallback[0].From[0] = "corp:leads"
	}),
	"groups of two providers": inTarget(func(r *policy.Role) {
		r.Eligible[1] = "partner:dev"
		r.And[0].From[0] = "corp:leads"
	}),
	"an approver who could also use SSO": func(d *policy.Document) {
		d.Roles = map[statement.RoleName]policy.Role{"target": d.Roles["target"]}
		d.Roles["target"].Eligible[1] = "corp:dev"
		delete(d.People["kim"].Subjects, "corp")
	},
	"an operator role for SSO users": operatorRole(func(r *policy.Role) { r.Eligible[1] = "corp:dev" }),
	"an operator role with dates": operatorRole(func(r *policy.Role) {
		r.Dated = []policy.Eligibility{{Who: "jo", Until: generate.Start}}
	}),
	"a security key for SSO requesters": inTarget(func(r *policy.Role) {
		r.Eligible[1] = "corp:dev"
		r.Factors.Ask = policy.SecurityKey
	}),
	"a security key for SSO approvers": inTarget(func(r *policy.Role) {
		r.Fallback[0].From[0] = "corp:leads"
		r.Factors.Approve = policy.SecurityKey
	}),
	"a touch from SSO users": inTarget(func(r *policy.Role) {
		r.Eligible[1] = "corp:dev"
		r.Emergency = true
		r.Fallback = nil
		r.Trusts = []statement.IssuerName{"corp"}
	}),
	"an untrusted provider needs no approval": inTarget(func(r *policy.Role) {
		r.Eligible[1] = "corp:dev"
		r.Emergency = true
		r.Fallback = nil
		r.PlainKey = true
	}),
	"an own account for a job": inTarget(func(r *policy.Role) {
		r.Eligible[1] = "spare-job"
		r.OwnAccount = policy.OwnAccountOpen
	}),
	"active by label": inTarget(func(r *policy.Role) {
		r.Active[0].Hosts = &policy.Selector{Labels: map[string]string{"tier": "db"}}
	}),
	"an unknown requester":           inTarget(func(r *policy.Role) { r.Eligible[1] = "nobody" }),
	"an unknown member":              func(d *policy.Document) { d.Groups["spare"][1] = "nobody" },
	"an unknown offline mode":        inTarget(func(r *policy.Role) { r.Offline.Mode = "always" }),
	"an unknown permission":          inTarget(func(r *policy.Role) { r.Permit = []policy.Permission{"user-rc"} }),
	"docker without root_equivalent": inTarget(func(r *policy.Role) { r.Groups = []policy.UnixGroup{"docker"} }),
	"a relative command":             sudoRule("root", "id"),
	"a command that leaves a path":   sudoRule("root", "/usr/bin/cat /var/log/../../etc/shadow"),
	"a second line in a command":     sudoRule("root", "/usr/bin/id -u\nALL"),
	"sudoedit as a command":          sudoRule("root", "/usr/bin/sudoedit /etc/motd"),
	"sudo as break-glass":            sudoRule(policy.BreakglassAccount, policy.All),
	"sudo as a number":               sudoRule("0", policy.All),
	"sudo from another account": func(d *policy.Document) {
		sudoRule("root", policy.All)(d)
		editRole(d, "target", func(r *policy.Role) { r.SudoFrom = "www" })
	},
	"different rules from one account": func(d *policy.Document) {
		sudoRule("root", policy.All)(d)
		editRole(d, "target", func(r *policy.Role) { r.SudoFrom = "reports" })
		d.Roles["weaker"] = d.Roles["target"]
		sudoRule("root", "/usr/bin/id")(d)
	},
	"a short RSA key": addKeyToKim(statement.Key(
		bytes.TrimSpace(ssh.MarshalAuthorizedKey(signtest.RSA(2048).PublicKey())))),
	"a key for which anybody can sign": addKeyToKim(
		"ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAEAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"),
	"a custodian's key for a pool": inPool(func(p *policy.Pool) {
		p.Keys[0] = generate.Ed25519Key("custodian c1").Public
	}),
	"a pool with keys and a job": inPool(func(p *policy.Pool) {
		p.By = "web-vm"
		p.Instance = "id"
	}),
	"tokens that last for over a week": func(d *policy.Document) {
		d.Machines["spare-job"] = policy.Machine{Issuer: "ci", Claims: map[string]string{"a": "1"},
			Lasts: policy.MaxWindow + 1}
	},
	"an admin role with a login": operatorRole(func(r *policy.Role) { r.Accounts = []statement.Account{"reports"} }),
}
