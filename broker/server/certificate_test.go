package server

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
	"pim-ssh/certs"
)

// TestApprovedRequestYieldsExpectedSSHCertificate goes from a request to its certificate, which ssh-keygen must show as
// expected.
func TestApprovedRequestYieldsExpectedSSHCertificate(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	key := brokertest.Key(t)
	ask := s.deployment.SignRequest("alice", "db-admin", "db1", 3600, key, nil)
	asked := s.mustSubmit(ask)
	if asked.Grant != nil || asked.Request != broker.StemOf(ask.Hash()).Request() {
		t.Fatalf("asked: %+v", asked)
	}

	waiting, err := s.clientOf("alice").Request(t.Context(), string(asked.Request)[:8])
	s.must(err)
	if waiting.State != broker.StatePending || len(waiting.Needs) != 1 || len(waiting.Needs[0].From) != 3 {
		t.Errorf("waiting: %+v", waiting)
	}
	inbox, err := s.clientOf("bob").Inbox(t.Context())
	s.must(err)
	if len(inbox) != 1 || inbox[0].Dossier.Request.Hash() != ask.Hash() {
		t.Fatalf("bob's inbox: %+v", inbox)
	}

	approved := s.mustSubmit(s.deployment.Approve("bob", inbox[0].Dossier.Request, nil))
	if approved.Grant == nil {
		t.Fatalf("approved: %+v", approved)
	}
	grant, err := s.clientOf("alice").Grant(t.Context(), string(*approved.Grant))
	s.must(err)
	if grant.Phase != broker.PhaseActive || len(grant.Certificates) != 1 {
		t.Fatalf("grant: %+v", grant)
	}

	one := grant.Certificates[0]
	e := s.event(one.Serial)
	if issued, is := e.(*event.CertificateIssued); !is || issued.Key != one.Key || issued.Grant != grant.ID {
		t.Errorf("event %d is %+v, want the issue of this certificate", one.Serial, e)
	}
	cert, err := certs.Parse([]byte(one.Certificate))
	s.must(err)
	s.must(certs.Check(cert, certs.Want{Principal: grant.ID.Stem().Principal(),
		Keys: []statement.Key{signtest.Public(key)}, From: grant.From, Until: grant.Until,
		CAs: s.deployment.Chain.Current().CAKeys()}, brokertest.Now()))

	shown := sshKeygenShow(t, one.Certificate)
	for _, want := range []string{
		"user certificate", "Serial: " + strconv.FormatUint(one.Serial, 10), grant.ID.Stem().Principal(), "permit-pty",
		"Critical Options: (none)",
		`Key ID: "alice:` + string(grant.ID) + `"`, "Signing CA: ED25519 " +
			signtest.Public(s.deployment.CA).Fingerprint(),
	} {
		if !strings.Contains(shown, want) {
			t.Errorf("ssh-keygen does not say %q:\n%s", want, shown)
		}
	}
	for _, never := range []string{"permit-port-forwarding", "permit-agent-forwarding", "permit-X11-forwarding",
		"permit-user-rc", "root", "postgres"} {
		if strings.Contains(shown, never) {
			t.Errorf("ssh-keygen says %q:\n%s", never, shown)
		}
	}
}

// TestOnlyTheHolderOfALiveGrantGetsCertificates has other people ask for them, and the holder after the grant has
// ended.
func TestOnlyTheHolderOfALiveGrantGetsCertificates(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	grant := s.grant("alice", "db-admin", "db1", brokertest.Key(t), "bob")
	for _, person := range []statement.Person{"bob", "carol", "dave", "frank"} {
		view, err := s.clientOf(person).Grant(t.Context(), string(grant))
		s.must(err)
		if len(view.Certificates) != 0 {
			t.Errorf("%s got %d certificates", person, len(view.Certificates))
		}
	}
	second := brokertest.Key(t)
	for thief, kind := range map[statement.Person]broker.Kind{"bob": broker.Denied, "mallory": broker.Missing} {
		head := s.deployment.Head(statement.KindCertificate, thief)
		s.mustRefuse(s.deployment.Sign(statement.Certificate{Head: head, Grant: string(grant),
			Key: signtest.Public(second)}, thief), kind)
	}
	more := s.mustSubmit(s.deployment.Sign(statement.Certificate{Head: s.deployment.Head(statement.KindCertificate,
		"alice"), Grant: string(grant), Key: signtest.Public(second)}, "alice"))
	view, err := s.clientOf("alice").Grant(t.Context(), string(grant))
	s.must(err)
	if len(view.Certificates) != 2 || view.Certificates[1].Serial != more.Index ||
		view.Certificates[1].Key != signtest.Public(second) {
		t.Errorf("after one more: %+v, want serial %d", view.Certificates, more.Index)
	}
	s.mustSubmit(s.endOf("alice", grant, statement.Return))
	view, err = s.clientOf("alice").Grant(t.Context(), string(grant))
	s.must(err)
	if view.Phase != broker.PhaseReturned || len(view.Certificates) != 0 || view.EndedBy != "alice" {
		t.Errorf("after the return: %+v", view)
	}
}

// TestBrokerWithCAKeyMissingFromPolicyIssuesNoCertificates has a broker whose CA key was replaced on disk.
func TestBrokerWithCAKeyMissingFromPolicyIssuesNoCertificates(t *testing.T) {
	s := newTestBroker(t, nil, func(server *Server, _ *Listener) { server.ca = brokertest.Key(t) })
	grant := s.grant("alice", "db-admin", "db1", brokertest.Key(t), "bob")
	_, err := s.clientOf("alice").Grant(t.Context(), string(grant))
	if refusal := new(broker.Error); !errors.As(err, &refusal) || refusal.Kind != broker.Unavailable ||
		!strings.Contains(refusal.Hint, "cluster status") || strings.Contains(refusal.Msg, "no broker answered") {
		t.Errorf("got %#v, want unavailable, with a hint at cluster status", err)
	}
	shown, err := s.clientOf("dave").Cluster(t.Context())
	if err != nil || !strings.Contains(shown.Brokers[0].Why, "systemctl restart pim-brokerd") {
		t.Errorf("cluster status: %+v, %v", shown, err)
	}
}

// A client with an older policy still reaches such a broker.
func TestStatusSaysIfBrokersIdentityKeyIsNotInThePolicy(t *testing.T) {
	doc := brokertest.New(t, nil).Chain.Current()
	status := api.PeerStatus{Name: "b1", Identity: doc.Brokers["b1"].Log, CA: doc.Brokers["b1"].CA, Log: doc.Brokers["b1"].Log}
	if why := unlistedKeys(doc, status); !strings.Contains(why, "its identity key") {
		t.Errorf("got %q", why)
	}
}

func (s *testBroker) event(index uint64) event.Event {
	s.t.Helper()
	leaves, _, err := s.node.Events(index, 1)
	s.must(err)
	if len(leaves) != 1 {
		s.t.Fatalf("no event %d", index)
	}
	event, err := event.Decode(leaves[0])
	s.must(err)
	return event
}

func sshKeygenShow(t *testing.T, line string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "id-cert.pub")
	if err := os.WriteFile(path, []byte(line+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command("ssh-keygen", "-L", "-f", path).CombinedOutput()
	if err != nil {
		t.Fatalf("ssh-keygen: %v\n%s", err, out)
	}
	return string(out)
}
