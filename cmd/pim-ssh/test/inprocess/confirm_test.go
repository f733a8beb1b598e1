package inprocess

import (
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/commands/requests"
	"pim-ssh/cmd/pim-ssh/test/clitest"
)

// A hostile broker answers with another report than the one that alice typed the code of. confirm accepts only a fresh
// one that the enrolled host signed for her account.
func TestThreat_ConfirmCommandAcceptsOnlyAFreshReportSignedByAnEnrolledHost(t *testing.T) {
	s := newDeployment(t, "b1:7443")
	alice := s.connection("alice")
	hosts := s.hosts(s.enrolments...)
	const code = "k7m29qxt"
	sign := func(by ssh.Signer, change func(*statement.Report)) statement.Proof {
		r := clitest.CommandRequest(code, "alice")
		r.Head = statement.Head{V: statement.Version, Kind: statement.KindReport, Deployment: s.chain.Deployment(),
			Policy: s.chain.Ref(), Host: "db1",
			Nonce: strings.Repeat("0", 32), Created: s.now(), NotAfter: s.now().Add(client.FilingLife)}
		r.Sequence = 1
		r.At = s.now()
		change(&r)
		proof, err := statement.Sign(r, by)
		s.must(err)
		return proof
	}
	own, err := ssh.NewSignerFromKey(s.machines["db1"])
	s.must(err)
	broker1, err := ssh.NewSignerFromKey(s.identity)
	s.must(err)
	same := func(*statement.Report) {}
	for sentence, c := range map[string]struct {
		shown statement.Proof
		want  string // in the error; "": accepted
	}{
		"what the host signed":   {sign(own, same), ""},
		"what the broker signed": {sign(broker1, same), "not signed by the enrolled host db1"},
		"of a host that is not enrolled": {sign(own, func(r *statement.Report) { r.Host = "db9" }),
			"not signed by the enrolled host db9"},
		"another's": {sign(own, func(r *statement.Report) { r.Account = "mallory" }),
			"belongs to the account mallory on db1, but your account is alice"},
		"hers, of another code": {sign(own, func(r *statement.Report) { r.Asked.Code = "k7m29qxv" }),
			"does not belong to code"},
		"hers, from an hour ago": {sign(own, func(r *statement.Report) { r.At -= 3600 }),
			"was valid for ten minutes"},
		"hers, from tomorrow": {sign(own, func(r *statement.Report) { r.At += 86400 }),
			"was valid for ten minutes"},
		"of another deployment": {sign(own, func(r *statement.Report) { r.Deployment = statement.HashOf(nil) }),
			"does not belong to code"},
		"another report of the host's": {sign(own, func(r *statement.Report) {
			r.What = statement.SessionRefused
			r.Command = ""
			r.Asked = nil
		}), "does not belong to code"},
		"an enrolment": {s.enrolments[0], "does not belong to code"},
	} {
		t.Run(sentence, func(t *testing.T) {
			got, err := requests.VerifyHostRequest(alice, c.shown, code, hosts)
			switch {
			case c.want == "" && (err != nil || got.Command != "/usr/bin/systemctl restart postgresql"):
				t.Errorf("%+v, %v", got, err)
			case c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want) || broker.KindOf(err) == ""):
				t.Errorf("%v, want %q", err, c.want)
			}
		})
	}
}
