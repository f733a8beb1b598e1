package differential

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest/generate"
	"pim-ssh/broker/brokertest/model"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
	"pim-ssh/certs"
	"pim-ssh/pam/accounts"
	"pim-ssh/pam/sudoers"
)

func compareGrantFields(got broker.Grant, want model.Grant) error {
	const format = "%s of %s (account %q) for role %s on %v %v from %d until %d, keys %v, admin %q, extends %q, " +
		"offline %s %d, own account %q, sudo from %q, permit %v, command %q"
	product := fmt.Sprintf(format, got.ID, got.Person, got.Account, got.Role, got.Hosts, got.Labels, int64(got.From),
		int64(got.Until), got.Keys, got.Admin, got.Extends, got.Offline.Mode, got.Offline.Grace, got.OwnAccount,
		got.SudoFrom, got.Permit, got.Command)
	expected := fmt.Sprintf(format, want.ID, want.Person, want.Account, want.Role, want.Hosts, want.Labels, want.From,
		want.Until, want.Keys, want.Admin, want.Extends, want.Rights.Offline.Mode, want.Rights.Offline.Grace,
		want.Rights.OwnAccount, want.Rights.SudoFrom, want.Rights.Permit, want.Command)
	if product != expected {
		return fmt.Errorf("the grants differ:\nproduct: %s\nmodel:   %s", product, expected)
	}
	return nil
}

// compareHosts checks that the product and the model agree on the hosts and times at which a grant is live. It tries
// the seconds on both sides of each time limit.
func (a *accessCase) compareHosts(p *generate.Plan, got broker.Grant, want model.Grant) error {
	doc := a.d.Chain.Current()
	created := p.Request.Created
	for _, h := range append(slices.Clip(generate.Hosts), a.lookalike(p.Host)) {
		var restored statement.Time
		if a.chance(10) {
			h.Admitted = generate.Near(a.Rand, created)
		} else if a.chance(10) {
			restored = generate.Near(a.Rand, created)
		}
		host := h.Under(doc)
		modelHost := h.Model()
		host.Restored = restored
		modelHost.Restored = model.Time(restored)
		here := got.On(host)
		if _, why := want.On(modelHost, max(want.From, model.Time(got.Newest))); why == model.OK ||
			why == model.WrongHost {
			if err := a.agree("covering the host", hostverify.CheckHost(got, host), why); err != nil {
				return fmt.Errorf("on %+v: %w", host, err)
			}
		}
		times := []statement.Time{got.From, here.Until - 1}
		if h.Name == p.Host.Name {
			ahead := got.Newest.Add(-broker.MaxAhead)
			times = append(times, got.From-1, here.Until, ahead-1, ahead, doc.Expires-1, doc.Expires)
		}
		for _, now := range times {
			until, why := want.On(modelHost, model.Time(now))
			if err := a.agree("a start", here.LiveOn(host, now), why); err != nil {
				return fmt.Errorf("on %+v at %s: %w", host, now, err)
			}
			if why == model.OK && statement.Time(until) != here.Until {
				return fmt.Errorf("on %+v the window ends at %s, but in the model at %s", host, here.Until,
					statement.Time(until))
			}
		}
	}
	role := doc.Roles[got.Role]
	if got.Record != role.Record || got.RootEquivalent != (role.RootEquivalent && want.Command == "") {
		return fmt.Errorf("the grant has record %q and root_equivalent %t, unlike its role", got.Record,
			got.RootEquivalent)
	}
	return a.compareRightsAtBrokers(doc, got, want)
}

// lookalike returns a copy of h with a small change to its name or to one label.
func (a *accessCase) lookalike(h generate.Host) generate.Host {
	labels := map[string]string{}
	maps.Copy(labels, h.Under(a.d.Chain.Current()).Labels)
	h.Pool = ""
	h.Labels = labels
	label := generate.Pick(a.Rand, "tier", "site")
	switch value := labels[label]; a.Rand.IntN(3) {
	case 0:
		h.Name = generate.Pick(a.Rand, h.Name+"0", h.Name+".example", "x"+h.Name, h.Name[:len(h.Name)-1])
	case 1:
		labels[label] = generate.Pick(a.Rand, value+"2", "x"+value, strings.ToUpper(value), value[:len(value)/2])
	default:
		delete(labels, label)
		labels[label+"2"] = value
	}
	return h
}

// compareRightsAtBrokers compares the rules that only brokers enforce: the window of an admin role, and a role's hours.
func (a *accessCase) compareRightsAtBrokers(doc *policy.Document, got broker.Grant, want model.Grant) error {
	role := doc.Roles[got.Role]
	if got.Admin == statement.Operator {
		outside := model.NotAdmin
		if slices.Contains(a.d.Model.Newest().Operators, want.Person) {
			outside = model.OK
		}
		require := func(doc *policy.Document) error {
			return broker.RequireAdmin(doc, got.Person, errors.New("not an operator"), statement.Operator)
		}
		if err := cmp.Or(a.agree("operating in the window", require(doc.Holding(got.Person, got.Admin)), model.OK),
			a.agree("operating in another user's", require(doc.Holding("nobody", got.Admin)), outside),
			a.agree("operating outside it", require(doc.Holding(got.Person, statement.Auditor)), outside)); err != nil {
			return err
		}
	}
	for _, now := range []statement.Time{got.From - 1, got.From, got.Until - 1, got.Until} {
		for _, admin := range []statement.Admin{statement.Operator, statement.Auditor} {
			holds := got.Admin == admin && got.Phase(now) == broker.PhaseActive
			if holds != want.HoldsAdmin(string(admin), model.Time(now)) {
				return fmt.Errorf("%s at %s: the product says %t, but not the model", admin, now, holds)
			}
		}
		isOpen := role.Hours == nil || role.Hours.Holds(now.Std()) // generated hours are in UTC
		if isOpen != want.Rights.IsWithinHours(model.Time(now)) {
			return fmt.Errorf("within hours at %s: the product says %t, but not the model", now, isOpen)
		}
	}
	return nil
}

// compareUses compares the logins, Unix groups and sudo rules of a grant, for each account.
func (a *accessCase) compareUses(got broker.Grant, want model.Grant) error {
	rules := sudoers.RulesOf(got)
	logins := got.Logins()
	lastSecond := time.Unix(int64(want.Until)-1, 0).UTC().Format("20060102150405Z")
	for _, rule := range rules {
		if rule.NotAfter != lastSecond {
			return fmt.Errorf("sudo obeys a rule until %s, but the window's last second is %s", rule.NotAfter,
				lastSecond)
		}
	}
	for _, account := range generate.Accounts {
		if len(want.Keys) > 0 {
			login := model.Use{Account: string(account), Key: want.Keys[0]}
			if is := slices.Contains(logins, account); is != (want.Allows(login) == model.OK) {
				return fmt.Errorf("login as %s: the product says %t, but not the model", account, is)
			}
		}
		if own := string(account) == want.Account && want.Rights.OwnAccount != ""; got.OpensOwn(account) != own {
			return fmt.Errorf("%s as the holder's own account: the model says %t, but not the product", account, own)
		}
		for _, group := range []policy.UnixGroup{"adm", "docker"} {
			joins := account == got.Account && slices.Contains(got.Groups, group)
			if joins != want.JoinsGroup(string(account), string(group)) {
				return fmt.Errorf("%s in group %s: the product says %t, but not the model", account, group, joins)
			}
		}
		if err := compareSudo(account, rules, want); err != nil {
			return err
		}
	}
	return nil
}

// compareOwners checks that the product and the model agree on which owners' created accounts the holder of a grant may
// use.
func (a *accessCase) compareOwners(got broker.Grant, want model.Grant) error {
	owners := map[model.Owner]bool{}
	for _, o := range accounts.OwnersOf(a.d.Chain, got) {
		owners[model.Owner{Person: string(o.Person), Since: o.Since, Issuer: o.Issuer, Subject: o.Subject}] = true
		if o.Since > 1 {
			a.Count("granted: to a user who was listed again")
		}
	}
	if expected := a.d.Model.Owners(want); !maps.Equal(owners, expected) {
		return fmt.Errorf("the holder may use the accounts of %v, but in the model those of %v", owners, expected)
	}
	return nil
}

func compareSudo(account statement.Account, rules []sudoers.Rule, want model.Grant) error {
	commands := []policy.Command{"/bin/sh", "/usr/bin/id", "/usr/bin/systemctl restart postgresql",
		"/usr/bin/systemctl restart app"}
	for _, as := range []statement.Account{"root", "postgres", "deploy"} {
		for _, command := range commands {
			runs := slices.ContainsFunc(rules, func(r sudoers.Rule) bool {
				isFullRoot := r.As == "root" && r.Command == policy.All // sudoers gets it as (ALL:ALL)
				return r.Account == account && (r.As == as || isFullRoot) && (r.Command == command || r.Command == policy.All)
			})
			use := model.Use{Sudo: true, Account: string(account), As: string(as), Command: string(command)}
			if runs != (want.Allows(use) == model.OK) {
				return fmt.Errorf("sudo %+v: the product says %t, but not the model", use, runs)
			}
		}
	}
	return nil
}

// accessCertificate is a certificate that a broker is about to sign, and the time at which a host checks it.
type accessCertificate struct {
	ssh.Certificate
	ca       generate.Key
	now      statement.Time
	isForged bool // change the certificate after signing it

	rsaAlgorithm string // if set, rsaCA signs with this algorithm, and is trusted as a further CA
	trailer      []byte // extra bytes after the signature
}

var rsaCA = sync.OnceValue(func() signtest.Key { return signtest.RSA(3072) })

// compareCertificate has a broker issue a certificate that may give more than the grant, and checks it as a host does.
func (a *accessCase) compareCertificate(h generate.Host, got broker.Grant, want model.Grant) error {
	doc := a.d.Chain.Current()
	until, why := want.On(h.Model(), want.From)
	if why != model.OK || len(got.Logins()) == 0 || len(want.Keys) == 0 {
		return nil
	}
	ca := doc.Brokers["b1"].CA
	principal := "pim-" + want.ID
	c := accessCertificate{ca: generate.KeyFor(ca), Certificate: ssh.Certificate{CertType: ssh.UserCert,
		Key: statement.Key(generate.Pick(a.Rand, want.Keys...)).Public(), ValidPrincipals: []string{principal},
		ValidAfter: uint64(want.From), ValidBefore: uint64(until),
		Permissions: ssh.Permissions{Extensions: map[string]string{"permit-pty": ""}}},
		now: statement.Time(generate.Pick(a.Rand, want.From, until-1))}
	a.spoilCertificate(&c)
	signer := c.ca.Signer()
	cas := doc.CAKeys()
	if c.rsaAlgorithm != "" {
		signer, _ = ssh.NewSignerWithAlgorithms(rsaCA(), []string{c.rsaAlgorithm})
		cas = append(cas, signtest.Public(signer))
	}
	if err := signtest.SignCertificate(&c.Certificate, signer); err != nil {
		return err
	}
	if c.isForged {
		c.Serial++
	}
	c.Signature.Rest = c.trailer

	key, _ := statement.KeyOf(c.Key)
	why = want.Allows(model.Use{Account: string(got.Logins()[0]), Key: string(key)})
	isValid := !c.isForged && c.ca.Public == ca && c.CertType == ssh.UserCert && len(c.CriticalOptions) == 0 &&
		c.rsaAlgorithm != ssh.KeyAlgoRSA && len(c.Reserved)+len(c.trailer) == 0 && c.Extensions["permit-pty"] == "" &&
		slices.Equal(c.ValidPrincipals, []string{principal}) &&
		uint64(want.From) <= c.ValidAfter && c.ValidAfter <= uint64(c.now) &&
		uint64(c.now) < c.ValidBefore && c.ValidBefore <= uint64(until)
	for extension := range c.Extensions {
		isValid = isValid && (extension == "permit-pty" || want.Permits(extension[len("permit-"):]))
	}
	if !isValid {
		why = model.WrongCertificate
	}
	here := got.On(h.Under(doc))
	parsed, err := certs.Parse(ssh.MarshalAuthorizedKey(&c.Certificate))
	if err == nil {
		err = certs.Check(parsed, certs.Want{Principal: here.Stem.Principal(), Keys: here.Keys, From: here.From,
			Until: here.Until, CAs: cas, Extensions: here.Extensions()}, c.now)
	}
	a.Count(fmt.Sprintf("certificate accepted: %t", err == nil))
	if err := a.agree("the certificate", err, why); err != nil {
		return fmt.Errorf("%w\n%+v", err, c)
	}
	return nil
}

func (a *accessCase) spoilCertificate(c *accessCertificate) {
	r := a.Rand
	other := broker.StemOf(statement.Hash{1}).Principal()
	generate.Pick(r,
		func() {},
		func() { c.isForged = true },
		func() { c.CertType = ssh.HostCert },
		func() { c.Key = generate.PlainKey(generate.Pick(r, "stranger", "alice")).Public.Public() },
		func() { c.ca = generate.PlainKey(generate.Pick(r, "b1 ca", "b1 ca 2", "b1 identity", "b1 log")) },
		func() { c.ValidPrincipals = generate.Pick(r, nil, []string{other}, append(c.ValidPrincipals, "root")) },
		func() { c.ValidPrincipals[0] = generate.Pick(r, c.ValidPrincipals[0]+"a", c.ValidPrincipals[0][:12]) },
		func() { c.rsaAlgorithm = generate.Pick(r, "", "", "", "", ssh.KeyAlgoRSA, ssh.KeyAlgoRSASHA512) },
		func() { c.Reserved = []byte{1} },
		func() { c.trailer = []byte{1} },
		func() { c.Extensions["permit-pty"] = "yes" },
		func() { c.CriticalOptions = map[string]string{"source-address": "0.0.0.0/0"} },
		func() { c.CriticalOptions = map[string]string{"force-command": "/bin/sh"} },
		func() {
			c.Extensions["permit-"+generate.Pick(r, "port-forwarding", "agent-forwarding", "user-rc",
				"X11-forwarding")] = ""
		},
		func() { c.ValidAfter = uint64(generate.Near(r, int64(c.ValidAfter))) },
		func() { c.ValidBefore = generate.Pick(r, c.ValidBefore-1, c.ValidBefore+1, ssh.CertTimeInfinity) },
		func() { c.now = statement.Time(generate.Pick(r, c.ValidAfter-1, c.ValidBefore)) },
	)()
}
