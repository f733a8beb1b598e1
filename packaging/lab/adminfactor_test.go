//go:build lab && (medium || slow)

package lab

import (
	"net"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
	"pim-ssh/packaging/lab/forger"
	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// The role root needs three security keys. With both stewards' plain keys and a broker of their own, an attacker
// preapproves alice, who then needs no security key. The host must refuse that revision by itself.
func TestThreat_HostRejectsPolicySignedWithoutStewardsSecurityKeys(t *testing.T) {
	parallel(t)
	s := newHostLab(t, 1)
	d := s.deployment
	host := s.hosts[0]
	var l net.Listener
	s.Inside(t, func() (err error) {
		l, err = net.Listen("tcp4", labtest.Gateway+":0")
		return err
	})
	attacked := &attack{hostLab: s, broker: forger.Attacker{Deployment: d}.Serve(l)}
	s.root(t, host, "echo 'broker: "+l.Addr().String()+"' >/etc/pim-ssh/host.yaml && systemctl restart pim-hostd").Want(t, 0)
	wait.Within(t, "the host listens", timeout, func() bool { return attacked.broker.Streams() > 0 })
	g := attacked.open(t, host)
	g.brokerLink = attackersBroker

	dave := brokertest.SecurityKey("dave")
	frank := brokertest.SecurityKey("frank")
	publish := func(edit func(*policy.Document), stewards ...ssh.Signer) {
		since := g.journalEnd(t)
		proof := d.SignPolicyWith(d.NextPolicy(edit), stewards...)
		d.AdoptPolicy(proof)
		g.showPolicy(t, proof)
		g.wantJournal(t, since, "now using a new policy revision")
	}
	publish(func(doc *policy.Document) {
		brokertest.AddSecurityKeys(doc, "carol", "dave", "frank", "gwen")
		root := doc.Roles["root"]
		root.Factors = policy.Factors{Ask: policy.SecurityKey, Approve: policy.SecurityKey}
		doc.Roles["root"] = root
	}, d.Keys["dave"], d.Keys["frank"])
	publish(func(doc *policy.Document) { brokertest.RequireAdminFactor(doc, policy.SecurityKey) }, dave, frank)

	preapprove := func(doc *policy.Document) {
		root := doc.Roles["root"]
		root.Active = []policy.Eligibility{{Who: "alice"}}
		doc.Roles["root"] = root
	}
	turnOff := func(doc *policy.Document) { preapprove(doc); brokertest.RequireAdminFactor(doc, policy.NoFactor) }
	key := brokertest.Key(t)
	for _, c := range []struct {
		edit     func(*policy.Document)
		stewards []ssh.Signer
		why      string
	}{
		{preapprove, []ssh.Signer{d.Keys["dave"], d.Keys["frank"]}, "of dave is not one"},
		{turnOff, []ssh.Signer{dave, d.Keys["frank"]}, "of frank is not one"},
		{preapprove, []ssh.Signer{dave.WithFlags(signtest.Presence), frank}, "of dave was only touched"},
	} {
		since := g.journalEnd(t)
		forged := d.SignPolicyWith(d.NextPolicy(c.edit), c.stewards...)
		g.broker.ForgetShown()
		g.showPolicy(t, forged)
		g.wantJournal(t, since, c.why)
		request := grantProofOf(d.SignRequest("alice", "root", hostName(host), 600, key, func(r *statement.Request) {
			r.Policy = statement.PolicyRef{Revision: 4, Hash: forged.Hash()}
		}))
		g.show(t, request)
		g.wantJournal(t, since, "was signed under policy revision 4, but the newest revision known here is 3")
		g.wantNothingStarts(t, request, "alice", "root", forger.CertificateKey(t, d.Certificate(request, key, nil), key))
	}

	// The same steps work with the stewards' security keys, so nothing else caused the refusals.
	g.broker.ForgetShown()
	publish(preapprove, dave, frank)
	request := grantProofOf(d.SignRequest("alice", "root", hostName(host), 600, key, nil))
	g.show(t, request)
	g.awaitGrant(t, request)
	g.wantLogin(t, "root", forger.CertificateKey(t, d.Certificate(request, key, nil), key))
}
