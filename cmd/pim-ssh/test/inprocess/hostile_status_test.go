package inprocess

import (
	"crypto/ed25519"
	"crypto/rand"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"pim-ssh/broker/api"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/test/clitest"
)

// hostileCluster is a compromised broker that returns whatever cluster status the test sets.
type hostileCluster struct {
	*deployment
	cluster any
	filed   []statement.Proof
	refuse  func() *api.Problem // if set, it may refuse the next signed message
}

func startHostileCluster(t *testing.T, says any) *hostileCluster {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	o := &hostileCluster{deployment: newDeployment(t, listener.Addr().String()), cluster: says}
	own, err := api.SelfSigned(rand.Reader, o.identity)
	o.must(err)
	mux := http.NewServeMux()
	mux.HandleFunc("GET /v1/policy", func(w http.ResponseWriter, _ *http.Request) {
		writeJSON(w, api.Policies{Policies: o.chain.Proofs()}, 200)
	})
	mux.HandleFunc("GET /v1/cluster", func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, o.cluster, 200) })
	mux.HandleFunc("POST /v1/statements", func(w http.ResponseWriter, r *http.Request) {
		data, err := io.ReadAll(r.Body)
		proof, wrong := statement.ParseProof(data)
		if err != nil || wrong != nil {
			writeJSON(w, api.Problem{Kind: "invalid"}, 400)
			return
		}
		if o.refuse != nil && o.refuse() != nil {
			writeJSON(w, o.refuse(), 403)
			return
		}
		o.filed = append(o.filed, proof)
		writeJSON(w, api.Answer{Index: 7}, 200)
	})
	server := &http.Server{Handler: mux, TLSConfig: api.ServerTLS(own, func() []statement.Key { return nil }),
		ErrorLog: quietLog()}
	go server.ServeTLS(listener, "", "")
	t.Cleanup(func() { server.Close() })
	return o
}

func TestClusterStatusEscapesTextFromHostileBroker(t *testing.T) {
	const evil = "\x1b[2J\x1b]0;owned\x07\r\nb9  voter, leads  yes"
	o := startHostileCluster(t, api.Cluster{Leader: "b1", AnsweredBy: "b1", Rules: 2, Brokers: []api.BrokerView{{
		Name: "b1", Membership: api.Membership(evil), Reachable: true, Version: evil, Why: evil,
		RefusedBy: map[statement.BrokerName]string{"b2": evil}}}})
	u := o.user("dave")
	for _, args := range [][]string{{"cluster", "status"}, {"cluster", "status", "-o", "json"}, {"cluster", "rules"}} {
		out, stderr, code := u.Run(args...)
		if code != 0 || strings.ContainsAny(out+stderr, "\x1b\x07\r") || strings.Contains(out+stderr, "\nb9") {
			t.Errorf("%v: exit %d: %q %q", args, code, out, stderr)
		}
	}
}

// The broker shows a wrong disk. The statement that dave signs still names the broker that he typed, with a disk that
// no member has.
func TestLyingBrokerCannotTrickAnOperatorIntoRemovingAnotherBroker(t *testing.T) {
	const lie statement.Disk = "00112233445566778899aabbccddeeff"
	o := startHostileCluster(t, api.Cluster{Leader: "b1", AnsweredBy: "b1", Rules: 2, Brokers: []api.BrokerView{
		{Name: "b1", Membership: api.MembershipVoter, Disk: lie},
		{Name: "b2", Membership: api.MembershipVoter, Disk: lie}}})
	if out, stderr, code := o.user("dave").Run("cluster", "remove", "b1", "--yes"); code != 0 {
		t.Fatalf("exit %d: %s%s", code, out, stderr)
	}
	var body statement.Cluster
	if len(o.filed) != 1 || statement.DecodeStrict(o.filed[0].Payload, &body) != nil || body.Broker != "b1" ||
		body.Disk != lie {
		t.Errorf("dave signed %+v", body)
	}
}

// A broker has to prove an identity that the pinned policy lists, before it gets a byte of a statement.
func TestClientSendsNothingToABrokerWhoseKeyIsNotInThePolicy(t *testing.T) {
	o := startHostileBroker(t, func(s *deployment) ed25519.PrivateKey { return clitest.NewKey(s.t) })
	out, stderr, code := o.user("alice").Run("account", "whoami")
	if code != 69 || out != "" {
		t.Errorf("exit %d, want 69\n%s%s", code, out, stderr)
	}
	if len(o.filed) != 0 {
		t.Error("something was sent")
	}
}
