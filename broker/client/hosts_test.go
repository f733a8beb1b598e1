package client

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// enrolment returns the enrolment of a new machine under an operator's token.
func enrolment(t *testing.T, d *brokertest.Deployment, operator statement.Person,
	name statement.HostName) statement.Proof {
	t.Helper()
	token := d.HostTokenBy(operator, d.Keys[operator], name, map[string]string{"tier": "db"}, nil)
	payload, signers := enrolmentOf(t, d, token, name)
	proof, err := statement.SignPayload(statement.KindEnrolment, payload, signers...)
	if err != nil {
		t.Fatal(err)
	}
	return proof
}

// enrolmentOf returns the bytes that a machine signs when it enrols, and the two keys that sign them.
func enrolmentOf(t *testing.T, d *brokertest.Deployment, token brokertest.TokenFile,
	name statement.HostName) ([]byte, []ssh.Signer) {
	t.Helper()
	body, signers := d.DraftEnrolment(token, name, brokertest.Key(t))
	payload, err := statement.Encode(body)
	if err != nil {
		t.Fatal(err)
	}
	return payload, signers
}

// checkEnrolment shows an enrolment to a newly joined client. It returns the client's warning if the client rejects the
// host.
func checkEnrolment(t *testing.T, d *brokertest.Deployment, proof statement.Proof) error {
	t.Helper()
	var problem error
	c := joinWith(t, d, Config{Dir: t.TempDir(), Warn: func(format string, args ...any) {
		problem = fmt.Errorf(format, args...)
	}})
	if _, err := c.VerifyHosts(api.Hosts{Hosts: []api.HostView{{Enrolment: proof}}}); err != nil {
		t.Fatal(err)
	}
	return problem
}

func TestClientTrustsHostOnlyWithOperatorSignedEnrolmentToken(t *testing.T) {
	d := brokertest.New(t, nil)
	other := brokertest.New(t, nil)
	honest := enrolment(t, d, "dave", "db1")
	token := d.HostTokenBy("dave", d.Keys["dave"], "db1", nil, nil)
	payload, signers := enrolmentOf(t, d, token, "db1")
	renamed, err := statement.SignPayload(statement.KindEnrolment,
		[]byte(strings.Replace(string(payload), `"host":"db1"`, `"host":"db2"`, 1)), signers...)
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		proof statement.Proof
		want  string // a part of the warning; "" is none
	}{
		"an operator's token":           {honest, ""},
		"the token of another person":   {enrolment(t, d, "mallory", "db1"), "not an operator"},
		"a token of another deployment": {enrolment(t, other, "dave", "db1"), "another deployment"},
		"a token alone":                 {token.Token, "not an enrolment"},
		"a signature by another host": {statement.Proof{Payload: honest.Payload,
			Signatures: enrolment(t, d, "dave", "db1").Signatures}, "signature"},
		"a request": {d.SignRequest("alice", "db-admin", "db1", 3600, brokertest.Key(t), nil),
			"not an enrolment"},
		"a token for another host name": {renamed, "for host"},
	} {
		t.Run(name, func(t *testing.T) {
			err := checkEnrolment(t, d, c.proof)
			if (err == nil) != (c.want == "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
				t.Errorf("got %v, want %q", err, c.want)
			}
		})
	}
}

func TestHostStaysTrustedAfterEnrollingOperatorLeaves(t *testing.T) {
	d := brokertest.New(t, nil)
	before := enrolment(t, d, "dave", "db1")
	d.AdoptPolicy(d.SignPolicy(d.NextPolicy(func(doc *policy.Document) { doc.Operators = []statement.Person{"frank"} }),
		"dave"))
	if err := checkEnrolment(t, d, before); err != nil {
		t.Errorf("the host is left out: %v", err)
	}
	if err := checkEnrolment(t, d, enrolment(t, d, "dave", "db2")); err == nil {
		t.Error("a new token of the former operator enrolled a host")
	}
}

// After a restore from a backup that lacks it, a host enrols again with the token and the identity that it has.
func TestHostReenrolledAfterRestoreIsTreatedAsSameHost(t *testing.T) {
	d := brokertest.New(t, nil)
	payload, signers := enrolmentOf(t, d, d.HostTokenBy("dave", d.Keys["dave"], "db1", nil, nil), "db1")
	var body statement.Enrolment
	if err := statement.DecodeStrict(payload, &body); err != nil {
		t.Fatal(err)
	}
	sign := func(body statement.Body, signers ...ssh.Signer) *statement.Proof {
		proof, err := statement.Sign(body, signers...)
		if err != nil {
			t.Fatal(err)
		}
		return &proof
	}
	rekeyed := func(sequence uint64) (*statement.Proof, []statement.Key) {
		private, _ := brokertest.PrivateKey(t)
		key, err := PublicKey(private)
		if err != nil {
			t.Fatal(err)
		}
		report := statement.Report{Head: d.Head(statement.KindReport, ""), What: statement.HostKeysChanged,
			Service: "pim-hostd", Sequence: sequence, At: body.Created, HostKeys: []statement.Key{key}}
		report.Host = "db1"
		return sign(report, signers[1]), report.HostKeys
	}
	first := sign(body, signers...)
	body.Created++
	again := sign(body, signers...)
	oldReport, _ := rekeyed(1)
	knownReport, knownKeys := rekeyed(2)
	newReport, newKeys := rekeyed(3)

	c := joinWith(t, d, Config{Dir: t.TempDir(), Warn: t.Errorf})
	for _, step := range []struct {
		sentence                    string
		enrolment, report, believed *statement.Proof
		keys                        []statement.Key
	}{
		{"before the restore", first, knownReport, first, knownKeys},
		{"an old report brings no old keys back", again, oldReport, again, knownKeys},
		{"a new report counts", again, newReport, again, newKeys},
		{"the first enrolment changes nothing", first, nil, again, newKeys},
	} {
		shown := api.Hosts{Hosts: []api.HostView{{Name: "db1", Enrolment: *step.enrolment, Rekeyed: step.report}}}
		hosts, err := c.VerifyHosts(shown)
		if h := hosts["db1"]; err != nil || h.proof.Hash() != step.believed.Hash() || !slices.Equal(h.Keys, step.keys) {
			t.Errorf("%s: enrolment of %s with keys %v: %v", step.sentence, h.Enrolment.Created, h.Keys, err)
		}
	}
}

func TestHostListRejectsForgedEnrolmentsAndReports(t *testing.T) {
	brokertest.CheckForgeries(t, brokertest.PartReport, func(t *testing.T, s *brokertest.HostStory) bool {
		hosts, err := newPoolClient(t, s.Pools).VerifyHosts(api.Hosts{Hosts: []api.HostView{{Enrolment: s.Enrolment}}})
		if err != nil {
			t.Fatal(err)
		}
		_, err = hosts[s.Host].Report(&s.Report, statement.CommandRan)
		return err == nil
	})
}
