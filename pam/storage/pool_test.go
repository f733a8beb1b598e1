package storage

import (
	"crypto/rand"
	"io"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func enrolWith(t testing.TB, token []byte) *AgentDir {
	t.Helper()
	s := openAgentDir(t, t.TempDir())
	_, err := s.Enrol(token, machineID, statement.Ed25519, rand.Reader)
	must(t, err)
	return s
}

func TestHostOutsideItsPoolKeepsItsLastLabelsAndGrantsNothing(t *testing.T) {
	d := brokertest.NewWithPools(t, nil)
	s := enrolWith(t, d.ByKey("app-1").File(t))
	revise := func(edit func(*policy.Pool)) Contents {
		pool := d.Chain.Current().Pools["app"]
		edit(&pool)
		d.AdoptPolicy(d.SignPolicy(d.NextPolicy(func(doc *policy.Document) {
			doc.Pools = map[statement.PoolName]policy.Pool{"app": pool, "web": doc.Pools["web"]}
		}), "dave"))
		must(t, s.PutPolicy(d.Chain))
		return loadAgentDir(t, s)
	}
	c := revise(func(p *policy.Pool) { p.Labels = map[string]string{"tier": "db"} })
	if c.PolicyError != nil || c.Enrolment.Host.Labels["tier"] != "db" {
		t.Errorf("in its pool: %v, %v", c.Enrolment.Host, c.PolicyError)
	}
	c = revise(func(p *policy.Pool) {
		p.Names = "other-*"
		p.Labels = map[string]string{"tier": "web"}
	})
	if c.PolicyError == nil || c.Enrolment.Host.Labels["tier"] != "db" {
		t.Errorf("outside its pool: %v, %v", c.Enrolment.Host, c.PolicyError)
	}
	if ReadPoolTokenTime(s.dir, s.log) != c.Enrolment.TokenBody.Created {
		t.Error("the time of the pool's token is wrong")
	}
	if named := newEnrolled(t, d.Deployment, io.Discard); ReadPoolTokenTime(named.dir, s.log) != 0 {
		t.Error("a host without a pool has the time of a pool's token")
	}
}

func TestATokenIsReplacedOnlyByOneForTheSameHostAndPool(t *testing.T) {
	d := brokertest.NewWithPools(t, nil)
	older := d.ByKey("app-1").File(t)
	d.Chain = withOperators(t, d.Deployment, "dave", "gwen")
	first := d.ByKey("app-1")
	named := d.HostToken("app-1", nil)
	signer, err := ssh.NewSignerFromKey(d.PoolKey)
	must(t, err)
	var body statement.HostToken
	must(t, statement.DecodeStrict(first.Token.Payload, &body))
	body.Admitted = body.Created - 10
	earlier := first
	earlier.Token, err = statement.Sign(body, signer)
	must(t, err)

	token := first.File(t)
	otherName := d.ByKey("app-2").File(t)
	for name, c := range map[string]struct {
		old, next  []byte
		isAccepted bool // by brokers
		refusal    string
	}{
		"the same host":                   {token, token, true, ""},
		"another name, before any broker": {token, otherName, false, ""},
		"another name":                    {token, otherName, true, "different host"},
		"an earlier admission":            {token, earlier.File(t), true, "different host"},
		"another pool":                    {token, d.ByInstance(d.Cloud, "i1").File(t), false, "different pool"},
		"an older policy":                 {token, older, false, "older policy"},
		"no pool":                         {named, named, false, "different pool"},
		"no JSON":                         {token, append(first.File(t), '{'), false, "after top-level value"},
		"no policy":                       {token, encode(t, TokenFile{Token: first.Token}), false, "not contain a policy"},
	} {
		s := enrolWith(t, c.old)
		if c.isAccepted {
			must(t, s.Put(nil, EnrolledFile))
		}
		if err := s.ReplaceToken(c.next); (err == nil) != (c.refusal == "") ||
			(err != nil && !strings.Contains(err.Error(), c.refusal)) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if err := openAgentDir(t, t.TempDir()).ReplaceToken(token); err != ErrNotEnrolled {
		t.Errorf("without an enrolment: %v", err)
	}
}
