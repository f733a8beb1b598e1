//go:build lab

package lab

import (
	"net"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/lab/forger"
	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// TestHostRejectsAccessForgedWithStolenBrokerKeys has an attacker with the broker's identity key, its CA key and every
// statement ever made try to get into real hosts, by files and by the broker's stream. Every host must refuse, log why,
// and still serve what people really signed.
//
// The first host gets statements through its spool only and uses no broker. The second is connected to a broker that
// the attacker runs. The third enrols late and does not know what was ended before.
func TestHostRejectsAccessForgedWithStolenBrokerKeys(t *testing.T) {
	parallelFirst(t)
	s := newHostLab(t, 2)
	fresh := newBareHostLab(t, anyHosts(1)).hosts[0]
	attacked := &attack{hostLab: s, bobsSecondKey: pool.bobsSecondKey, securityKeys: pool.securityKeys,
		sameKeysDeployment: forger.Attacker{Deployment: s.deployment}.SameKeysDeployment(),
		broker:             startCompromisedBroker(t, s)}
	spooled := attacked.open(t, s.hosts[0])
	connected := attacked.connect(t, s.hosts[1])
	t.Run("hosts", func(t *testing.T) {
		t.Run("that calls no broker", func(t *testing.T) {
			t.Parallel()
			t.Run("statements", spooled.statements)
			t.Run("what opens where those were refused", spooled.checkFactorRolesWork)
			t.Run("windows", spooled.windows)
			t.Run("certificates", spooled.certificates)
		})
		t.Run("that is connected to an owned broker", func(t *testing.T) {
			t.Parallel()
			t.Run("an owned broker", connected.compromisedBrokerAttacks)
			t.Run("alarms with an owned broker", connected.alarms)
		})
	})
	t.Run("enrolment", func(t *testing.T) { attacked.enrolment(t, spooled, fresh) })
	t.Run("shown again", func(t *testing.T) { attacked.showAgain(t, spooled, connected, fresh) })
	apart := *attacked
	deployment := *s.deployment
	// these two adopt different policies from here on
	apart.hostLab = &hostLab{Lab: s.Lab, pool: s.pool, deployment: &deployment, hosts: s.hosts, bootTime: s.bootTime}
	t.Run("policies", func(t *testing.T) {
		t.Run("of an owned broker", func(t *testing.T) {
			t.Parallel()
			connected.withheldPolicies(t)
		})
		t.Run("in the spool", func(t *testing.T) {
			t.Parallel()
			apart.open(t, fresh).policies(t)
		})
	})
}

// attack is a hostLab together with the keys and the broker that an attacker controls.
type attack struct {
	*hostLab
	bobsSecondKey      forgerSigner
	securityKeys       securityKeys           // the users' security keys, whose signature flags a test can set
	sameKeysDeployment *brokertest.Deployment // another deployment with the same users, keys and brokers
	broker             *forger.Broker
}

func (s *attack) attacker() forger.Attacker { return forger.Attacker{Deployment: s.deployment} }

// addAttackRoles adds to the policy what the attacks need: two stewards who must both sign, a second key for bob, the
// role keeper for legitimate grants on every host, and the role fresh, which requires recent contact with a broker.
func addAttackRoles(t testing.TB, doc *policy.Document, second forgerSigner) {
	t.Helper()
	b1 := doc.Brokers["b1"]
	b1.Address = labtest.Gateway + ":7443" // where startCompromisedBroker listens
	doc.Brokers["b1"] = b1
	doc.Stewards = policy.Stewards{Threshold: 2, People: []statement.Person{"dave", "frank"}}
	key, err := statement.KeyOf(second.PublicKey())
	if err != nil {
		t.Fatal(err)
	}
	bob := doc.People["bob"]
	bob.Keys = append(bob.Keys, key)
	doc.People["bob"] = bob
	keeper := doc.Roles["db-admin"]
	keeper.Hosts = policy.Selector{Any: true}
	keeper.Eligible = []policy.Name{"erin"}
	keeper.Sudo = []policy.SudoRule{{As: "postgres", Commands: []policy.Command{policy.All}}}
	fresh := keeper
	fresh.Eligible = []policy.Name{"erin"}
	fresh.Offline = policy.Offline{Mode: policy.OfflineGrace, Grace: staleAfter}
	doc.Roles["keeper"] = keeper
	doc.Roles["fresh"] = fresh
}

// startCompromisedBroker starts the attacker's broker at the address of b1 in the policy.
func startCompromisedBroker(t *testing.T, s *hostLab) *forger.Broker {
	t.Helper()
	var l net.Listener
	s.Inside(t, func() (err error) {
		l, err = net.Listen("tcp4", labtest.Gateway+":7443")
		return err
	})
	return forger.Attacker{Deployment: s.deployment}.Serve(l)
}

// brokerConnection says whether a host is connected to the attacker's broker.
type brokerConnection bool

const (
	noBroker        brokerConnection = false
	attackersBroker brokerConnection = true
)

// connect makes a host in enforce mode connect to the broker in its policy, which is the attacker's.
func (s *attack) connect(t *testing.T, host string) *attackedHost {
	t.Helper()
	s.root(t, host, "rm /etc/pim-ssh/host.yaml && systemctl restart pim-hostd").Want(t, 0)
	wait.Within(t, "the host listens", timeout, func() bool { return s.broker.Streams() > 0 })
	g := s.open(t, host)
	g.brokerLink = attackersBroker
	return g
}

// put writes a file to the host's spool, from outside the machine.
func (g *attackedHost) put(t testing.TB, content []byte, name ...string) {
	t.Helper()
	g.putInAgentDir(t, g.host, content, name...)
}
