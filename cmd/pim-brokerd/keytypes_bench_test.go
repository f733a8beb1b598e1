//go:build root

package main

import (
	"encoding/json"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

const (
	release070    = "3e445c5761aff20d1ae95ddb930a844ec4200d6a"
	keyTypesUsers = 400 // a policy has no room for a thousand composite keys
)

// keyLoad is a load whose users all have one type of key.
type keyLoad struct {
	*load
	auditor *cliUser
}

// newKeyLoad starts three brokers of a build. Unless the users have Ed25519 keys, all other keys have the default types.
func newKeyLoad(b *testing.B, brokerd, client, algorithm string) keyLoad {
	l := &load{granted: make(chan heldGrant, 1<<20)}
	keys := map[statement.Person]ssh.Signer{}
	types := oldKeys
	for n := range keyTypesUsers {
		name := brokertest.LoadUser(n)
		if keys[name] = signtest.Ed25519(string(name)); algorithm != ssh.KeyAlgoED25519 {
			keys[name] = signtest.NewType(algorithm, string(name))
			types, l.grantKey = keyTypes{version: policy.Version}, signtest.NewType(ssh.KeyAlgoECDSA384, "grant")
		}
	}

	l.testCluster = bootstrapWithKeys(b, []statement.BrokerName{"b1", "b2", "b3"}, b.TempDir(), brokerd, types,
		func(doc *policy.Document) {
			brokertest.WithLoadUsers(doc)
			doc.V = max(doc.V, types.version)
			for name, key := range keys {
				doc.People[name] = policy.PersonEntry{Account: statement.Account(name), Keys: []statement.Key{signtest.Public(key)}}
			}
		})
	for name, key := range keys {
		l.deployment.Keys[name] = key
	}
	l.startAll()
	l.enrolWeb1()
	for i := range l.clients {
		l.clients[i] = l.as("")
	}
	return keyLoad{l, l.joinedUserWith(client, l.deployment.Chain, "frank")}
}

// round returns the activations per second with 64 clients, and the brokers' CPU time for each in milliseconds.
func (l keyLoad) round(b *testing.B) (rate, cpu float64) {
	before := l.cpu()
	round := timeRound(b, len(l.clients), 2*time.Second, func(client int) error {
		n := int(l.next.Add(1)) % keyTypesUsers
		return l.activateFor(l.clients[client], heldGrant{holder: brokertest.LoadUser(n)}, n)
	})
	return round.rate(), (l.cpu() - before) / float64(len(round.took))
}

// verify returns the time that pim-ssh audit verify takes for one event, in milliseconds.
func (l keyLoad) verify() float64 {
	var verified struct{ Events float64 }
	began := time.Now()
	l.must(json.NewDecoder(strings.NewReader(l.auditor.mustRun(0, "audit", "verify", "-o", "json"))).Decode(&verified))
	return time.Since(began).Seconds() * 1000 / verified.Events
}

// BenchmarkKeyTypes measures activations and their audit with each type of users' keys. The floor is release 0.7.0 with
// Ed25519 keys, which takes turns with it.
func BenchmarkKeyTypes(b *testing.B) {
	current, released := compilePrograms(b, "../.."), compileRelease(b, release070)
	brokerd := current.path("pim-brokerd")
	if os.Getenv(profileDir) != "" { // only the test binary writes profiles
		brokerd = os.Args[0]
	}
	for _, c := range [][2]string{{"ed25519", ssh.KeyAlgoED25519}, {"p384", ssh.KeyAlgoECDSA384}, {"composite", ssh.KeyAlgoMLDSA44Ed25519}} {
		b.Run(c[0], func(b *testing.B) {
			floor := newKeyLoad(b, released.path("pim-brokerd"), released.path("pim-ssh"), ssh.KeyAlgoED25519)
			now := newKeyLoad(b, brokerd, current.path("pim-ssh"), c[1])
			for range 11 {
				b.Run("activation", func(b *testing.B) {
					floorRate, floorCPU := floor.round(b)
					now.toggleProfiles()
					rate, cpu := now.round(b)
					now.toggleProfiles()
					for unit, value := range map[string]float64{"per-s": rate, "floor-per-s": floorRate, "cpu-ms": cpu, "floor-cpu-ms": floorCPU} {
						b.ReportMetric(value, unit)
					}
				})
			}
			for range 3 {
				b.Run("audit", func(b *testing.B) {
					b.ReportMetric(floor.verify(), "floor-ms")
					b.ReportMetric(now.verify(), "event-ms")
				})
			}
		})
	}
}
