package client

import (
	"slices"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
)

// listedHost is a host as brokers list it, with its private identity key.
type listedHost struct {
	api.HostView
	identity ssh.Signer
}

func TestDuplicateSSHHostKeyBelongsToHostThatClaimedItFirst(t *testing.T) {
	p := brokertest.NewWithPools(t, nil)
	key, _ := statement.KeyOf(brokertest.Key(t).PublicKey())
	sign := func(body statement.Body, signers ...ssh.Signer) statement.Proof {
		proof, err := statement.Sign(body, signers...)
		if err != nil {
			t.Fatal(err)
		}
		return proof
	}
	inPool := func(name statement.HostName, enrolled, renewed statement.Seconds, keys ...statement.Key) listedHost {
		identity := brokertest.Key(t)
		body, signers := p.DraftEnrolment(p.ByKey(name), name, identity)
		first := body.Created.Add(enrolled)
		body.Created = body.Created.Add(renewed)
		body.NotAfter = body.NotAfter.Add(renewed)
		if keys != nil {
			body.HostKeys = keys
		}
		return listedHost{api.HostView{Name: name, Enrolment: sign(body, signers...), EnrolledAt: first}, identity}
	}
	db1At := func(address string) listedHost {
		identity := brokertest.Key(t)
		token := p.HostTokenBy("dave", p.Keys["dave"], "db1", nil, func(token *statement.HostToken) { token.Addresses = []string{address} })
		return listedHost{api.HostView{Name: "db1", Enrolment: p.Enrol(token, "db1", identity, 0)}, identity}
	}
	reporting := func(h listedHost, at statement.Seconds) listedHost {
		r := statement.Report{Head: p.Head(statement.KindReport, ""), What: statement.HostKeysChanged, Service: "pim-hostd",
			Sequence: 1, At: brokertest.Now(), HostKeys: []statement.Key{key}}
		r.Host = h.Name
		r.Created = r.Created.Add(at)
		r.NotAfter = r.NotAfter.Add(at)
		h.Rekeyed = new(sign(r, h.identity))
		return h
	}
	app2 := inPool("app-2", 0, 0, key)
	keyless := inPool("app-2", 0, 0)
	elsewhere := db1At("192.0.2.1")
	named := db1At("db1.example.org")
	beside := db1At(brokertest.PoolAddress)
	for name, c := range map[string]struct {
		before, shown []listedHost
		holder        statement.HostName // the only host that has the key afterwards
		ignored       int
	}{
		"db1 copies the key of a known host":   {[]listedHost{app2, named}, []listedHost{app2, reporting(named, -30)}, "app-2", 0},
		"db1 copies it before a client joins":  {nil, []listedHost{app2, reporting(elsewhere, 30)}, "app-2", 0},
		"app-1 enrols later with it":           {nil, []listedHost{app2, inPool("app-1", 30, 30, key)}, "app-2", 1},
		"app-1 reports it later":               {nil, []listedHost{app2, reporting(inPool("app-1", -30, -30), 30)}, "app-2", 1},
		"a renewal does not favour the copier": {nil, []listedHost{inPool("app-2", 0, 40, key), inPool("app-1", 30, 30, key)}, "", 2},
		"app-2 copies the new key of db1":      {nil, []listedHost{app2, reporting(elsewhere, -30)}, "db1", 1},
		"app-2 backdates its report":           {nil, []listedHost{reporting(keyless, -30), reporting(elsewhere, 0)}, "db1", 1},
		"app-2 is first, at db1's address":     {[]listedHost{app2, beside}, []listedHost{app2, reporting(beside, 30)}, "db1", 1},
		"app-2 may be at db1's address":        {nil, []listedHost{app2, reporting(named, 30)}, "db1", 1},
	} {
		client := newPoolClient(t, p)
		var online map[statement.HostName]Host
		for _, claimants := range [][]listedHost{c.before, c.shown, c.shown} {
			var shown api.Hosts
			for _, h := range claimants {
				shown.Hosts = append(shown.Hosts, h.HostView)
			}
			var err error
			if online, err = client.VerifyHosts(shown); err != nil {
				t.Fatal(err)
			}
		}
		offline, _ := client.KnownHosts("")
		for _, hosts := range []map[statement.HostName]Host{online, offline} {
			isRight := len(hosts) == len(c.shown)-c.ignored && client.warnings != ""
			for _, h := range c.shown {
				isRight = isRight && slices.Contains(hosts[h.Name].Keys, key) == (h.Name == c.holder)
			}
			if !isRight {
				t.Errorf("%s: %d hosts count\n%s", name, len(hosts), client.warnings)
			}
		}
	}
}
