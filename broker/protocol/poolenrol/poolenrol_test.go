package poolenrol_test

import (
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/poolenrol"
	"pim-ssh/broker/protocol/refusal"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// signed is a host token with the key that signed it.
type signed struct {
	statement.HostToken
	by statement.Key
}

func (s signed) check(c policy.Chain) (statement.Time, error) {
	return poolenrol.CheckToken(c, s.HostToken, statement.Opened{Body: s.HostToken,
		Signers: []statement.Signer{{Key: s.by}}})
}

// tokens returns a deployment with pools, and two host tokens. The provisioning key signs app-1's, and a workload
// identity web-1's.
func tokens(t *testing.T) (p *brokertest.Pools, app, web signed) {
	p = brokertest.NewWithPools(t, nil)
	app = signed{statement.HostToken{Head: p.Head(statement.KindHostToken, "app"), Name: "app-1", Pool: "app",
		Addresses: []string{brokertest.PoolAddress}}, p.Chain.Current().Pools["app"].Keys[0]}
	app.Expires = app.NotAfter
	web = app
	web.Person = "web-vm"
	web.Name = "web-1"
	web.Pool = "web"
	web.by = signtest.Public(signtest.Ed25519("web-1"))
	web.SignIn = instanceToken(p, p.Cloud, brokertest.Claims{"sub": "web", "instance": "1", "iat": int64(web.Created)})
	return p, app, web
}

func instanceToken(p *brokertest.Pools, cloud *brokertest.Provider, claims brokertest.Claims) statement.SignIn {
	return cloud.MachineSignIn(p.Chain.Deployment(), signtest.Ed25519("web-1"), claims)
}

func TestAPoolAdmitsOnlyItsOwnHosts(t *testing.T) {
	p, app, web := tokens(t)
	stranger := signtest.Public(signtest.Ed25519("stranger"))
	address := func(text string) func(*signed) { return func(s *signed) { s.Addresses = []string{text} } }
	instance := func(cloud *brokertest.Provider, subject, name string) func(*signed) {
		return func(s *signed) {
			s.SignIn = instanceToken(p, cloud, brokertest.Claims{"sub": subject, "instance": name})
		}
	}
	for name, c := range map[string]struct {
		token signed
		edit  func(*signed)
		want  refusal.Code
	}{
		"an address with a port":      {app, address("[127.0.0.7]:2222"), ""},
		"an address elsewhere":        {app, address("192.0.2.1"), "pool-address-outside"},
		"a DNS name as address":       {app, address("localhost"), "pool-address-outside"},
		"an unopened bracket":         {app, address("127.0.0.7]"), "pool-address-outside"},
		"an unknown pool":             {app, func(s *signed) { s.Pool = "db" }, "pool-missing"},
		"a name outside the pattern":  {app, func(s *signed) { s.Name = "db1" }, "pool-name-outside"},
		"an unlisted key":             {app, func(s *signed) { s.by = stranger }, "pool-key-unlisted"},
		"the pool's key with a token": {app, func(s *signed) { s.SignIn = web.SignIn }, "pool-key-unlisted"},
		"an instance":                 {web, func(*signed) {}, ""},
		"an instance without a token": {web, func(s *signed) { s.SignIn = statement.SignIn{} }, "pool-other-machine"},
		"another workload identity":   {web, func(s *signed) { s.Person = "ci" }, "pool-other-machine"},
		"another instance's name":     {web, func(s *signed) { s.Name = "web-2" }, "pool-other-instance"},
		"a token for another key":     {web, func(s *signed) { s.by = stranger }, "sign-in-other-key"},
		"a token of another workload": {web, instance(p.Cloud, "batch", "1"), "sign-in-claim-differs"},
		"an instance that is no name": {web, instance(p.Cloud, "web", "1.evil"), "pool-instance-unfit"},
		"a token that is not signed by the cloud": {web, instance(brokertest.NewProvider(t, "cloud"), "web", "1"),
			"sign-in-key-unknown"},
	} {
		c.edit(&c.token)
		if _, err := c.token.check(p.Chain); codeOf(err) != c.want {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
		// CheckMember is for tokens whose provider's signature was verified before.
		err := poolenrol.CheckMember(p.Chain.Current(), c.token.HostToken, c.token.by)
		if c.want != "sign-in-key-unknown" && codeOf(err) != c.want {
			t.Errorf("%s, checked again: got %v, want %q", name, err, c.want)
		}
	}
}

func TestPoolEnrolmentTokenExpiresAtEarliestOfItsDeadlines(t *testing.T) {
	p, app, web := tokens(t)
	for name, c := range map[string]struct {
		token                   signed
		expires, notAfter, want statement.Seconds
	}{
		"expires":                     {app, 100, 200, 100},
		"not_after":                   {app, 200, 100, 100},
		"expires, before the sign-in": {web, 100, 200, 100},
		"the sign-in's last second":   {web, 7200, 7200, 3599},
	} {
		c.token.Expires = web.Created.Add(c.expires)
		c.token.NotAfter = web.Created.Add(c.notAfter)
		if until, err := c.token.check(p.Chain); err != nil || until.Sub(web.Created) != c.want {
			t.Errorf("%s: ends after %d s, want %d: %v", name, until.Sub(web.Created), c.want, err)
		}
	}
}

func TestOperatorCannotEnrolAHostUnderANameReservedForAPool(t *testing.T) {
	p, _, _ := tokens(t)
	for _, c := range []struct {
		name    statement.HostName
		address string
		want    refusal.Code
	}{{"db1", "db1", ""}, {"web-1", "db1", "name-of-pool"}, {"db1", "[app-1.]:22", "name-of-pool"}} {
		err := poolenrol.CheckOutside(p.Chain.Current(), statement.HostToken{Name: c.name, Addresses: []string{c.address}})
		if codeOf(err) != c.want {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func codeOf(err error) refusal.Code {
	if err == nil {
		return ""
	}
	return refusal.ReasonOf(err).Code
}
