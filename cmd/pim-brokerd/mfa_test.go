//go:build slow

package main

import (
	"crypto/rand"
	"encoding/json/v2"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/rules/totp"
	"pim-ssh/broker/statement"
)

// requireTOTP makes web-deploy require a TOTP code. It also adds two roles that are limited to a network: near to
// loopback, and far to another network.
func requireTOTP(doc *policy.Document) {
	role := doc.Roles["web-deploy"]
	role.Networks = []string{"127.0.0.0/8"}
	doc.Roles["near"] = role
	role.Networks = []string{"192.0.2.0/24"}
	doc.Roles["far"] = role
	role.Networks = nil
	role.Factors.Ask = policy.TOTP
	doc.Roles["web-deploy"] = role
}

// TestThreat_TOTPAndSourceAddressChecksHoldAcrossThreeBrokers has the same three brokers meet codes, guesses and
// sources that are not what they seem.
func TestThreat_TOTPAndSourceAddressChecksHoldAcrossThreeBrokers(t *testing.T) {
	r := newTestClusterWithPolicy(t, requireTOTP)
	seed, enrolled := r.enrolFactor("alice")
	r.steps(
		step{"one code sent to three brokers is taken once", func(t *testing.T, r *testCluster) {
			codeIsTakenOnce(t, r, seed, enrolled)
		}},
		step{"a source is the connection's at every broker", sourceIsTheConnections},
		step{"recovery codes serve once at any broker", func(t *testing.T, r *testCluster) {
			recoveryCodesWorkOnce(t, r, seed)
		}},
		step{"a lockout holds across brokers and restarts", func(t *testing.T, r *testCluster) {
			lockoutHoldsEverywhere(t, r, seed)
		}},
	)
}

// enrolFactor enrols a user in TOTP, with a seed that all three brokers can decrypt. It returns the seed and the
// current time step. It uses the previous step's code, so the codes of this step and the next are still unused.
func (r *testCluster) enrolFactor(person statement.Person) (totp.Seed, uint64) {
	r.t.Helper()
	seed, err := totp.Generate(rand.Reader, person)
	r.must(err)
	sealed, err := totp.Seal(seed, r.deployment.Chain.Current())
	r.must(err)
	r.waitFor("a step with ten seconds left", func() bool { return brokertest.Now()%30 < 20 })
	step := totp.StepAt(brokertest.Now())
	first, err := seed.Code(step - 1)
	r.must(err)
	_, err = r.submit(r.as(""), r.deployment.Sign(statement.Factor{Head: r.deployment.Head(statement.KindFactor,
		person), Action: statement.EnrolFactor,
		Sealed: sealed, First: first}, person))
	r.must(err)
	return seed, step
}

// requestWithCode returns a new signed request that contains a TOTP code.
func (r *testCluster) requestWithCode(person statement.Person, code string) statement.Proof {
	return r.deployment.SignRequest(person, "web-deploy", "web1", 600, r.deployment.Keys[person], func(q *statement.Request) {
		q.Code = code
	})
}

// wrongCode returns a code that is invalid for the seed during the next ten minutes.
func (r *testCluster) wrongCode(seed totp.Seed) string {
	r.t.Helper()
	for n := range 1000 {
		code := fmt.Sprintf("%06d", n)
		now := brokertest.Now()
		right := false
		for later := range 20 {
			_, once := seed.Check(code, now.Add(statement.Seconds(30*later)))
			right = right || once
		}
		if !right {
			return code
		}
	}
	return ""
}

// restart kills all brokers, starts them again, and waits until each answers.
func (r *testCluster) restart() {
	r.t.Helper()
	for _, name := range r.names {
		r.kill(name)
	}
	for _, name := range r.names {
		r.start(name)
	}
	r.waitFor("all three again", func() bool {
		for _, name := range r.names {
			if _, err := r.at(name, "frank").Whoami(r.t.Context()); err != nil {
				return false
			}
		}
		return true
	})
}

// codeIsTakenOnce sends the same code to all three brokers at once, in three different requests, and checks that only
// one is accepted. It then sends one request to all three, which must be logged once and accepted by each.
func codeIsTakenOnce(t *testing.T, r *testCluster, seed totp.Seed, step uint64) {
	this, err := seed.Code(step)
	r.must(err)
	next, err := seed.Code(step + 1)
	r.must(err)
	for _, code := range append([]string{this, next}, seed.Recovery[:2]...) {
		answers := r.submitAtOnce(r.requestWithCode("alice", code), r.requestWithCode("alice", code),
			r.requestWithCode("alice", code))
		taken := 0
		for _, one := range answers {
			if one.err == nil {
				taken++
			} else if !strings.Contains(one.err.Error(), "already been used") {
				t.Errorf("code %s: %v", code, one.err)
			}
		}
		if taken != 1 {
			t.Errorf("code %s was taken %d times", code, taken)
		}
	}
	same := r.requestWithCode("alice", seed.Recovery[2])
	for _, one := range r.submitAtOnce(same, same, same) {
		if one.err != nil || one.answer.Index == 0 || one.answer.Request != broker.StemOf(same.Hash()).Request() {
			t.Errorf("one statement sent three times: %+v, %v", one.answer, one.err)
		}
	}
	filed := 0
	for _, e := range r.log("") {
		if request, is := e.(*event.RequestFiled); is && request.Proof.Hash() == same.Hash() {
			filed++
		}
	}
	if filed != 1 {
		t.Errorf("it was filed %d times", filed)
	}
}

// submitResult is one broker's response to a submitted message.
type submitResult struct {
	answer api.Answer
	err    error
}

// submitAtOnce submits one signed message to each broker, concurrently.
func (r *testCluster) submitAtOnce(proofs ...statement.Proof) []submitResult {
	r.t.Helper()
	all := make([]submitResult, len(proofs))
	begin := make(chan struct{})
	var filing sync.WaitGroup
	for i, p := range proofs {
		client := r.at(r.names[i], "")
		filing.Go(func() {
			<-begin
			all[i].answer, all[i].err = r.submit(client, p)
		})
	}
	close(begin)
	filing.Wait()
	return all
}

// lockoutHoldsEverywhere sends wrong codes to each broker in turn, and checks that the lockout applies on all of them
// and survives restarts. It must not affect other users.
func lockoutHoldsEverywhere(t *testing.T, r *testCluster, alices totp.Seed) {
	erins, _ := r.enrolFactor("erin")
	tries := func(name statement.BrokerName, p statement.Proof, words string) {
		t.Helper()
		if _, err := r.submit(r.at(name, ""), p); err == nil || !strings.Contains(err.Error(), words) {
			t.Errorf("at %s: got %v, want %q", name, err, words)
		}
	}
	for i := range 10 {
		words := "the TOTP code is wrong"
		if i >= fsm.MaxFailures {
			words = "TOTP is locked for"
		}
		tries(r.names[i%3], r.requestWithCode("erin", r.wrongCode(erins)), words)
		if i == 3 {
			r.restart()
		}
	}
	tries("b2", r.requestWithCode("erin", erins.Recovery[0]), "TOTP is locked for")
	r.restart()
	step := totp.StepAt(brokertest.Now())
	right, err := erins.Code(step)
	r.must(err)
	tries("b3", r.requestWithCode("erin", right), "TOTP is locked for")
	who, err := r.at("b1", "erin").Whoami(t.Context())
	r.must(err)
	if !who.Factor.Enrolled || who.Factor.LockedUntil < brokertest.Now() {
		t.Errorf("whoami says %+v", who.Factor)
	}
	if answer, err := r.submit(r.at("b2", ""), r.requestWithCode("alice", alices.Recovery[7])); err != nil ||
		answer.Grant == nil {
		t.Errorf("alice is locked out by erin's guesses: %v", err)
	}
	for _, name := range r.names {
		r.waitFor("the alarm in the journal of "+string(name), func() bool {
			return strings.Contains(r.brokers[name].output.String(), "ALARM: erin: 3 wrong TOTP codes in a row")
		})
	}
}

// recoveryCodesWorkOnce uses recovery codes at one broker, and checks that every broker then refuses them, also after a
// restart.
func recoveryCodesWorkOnce(t *testing.T, r *testCluster, seed totp.Seed) {
	for i := 3; i < 6; i++ {
		code := seed.Recovery[i]
		if answer, err := r.submit(r.at(r.names[i%3], ""), r.requestWithCode("alice", code)); err != nil ||
			answer.Grant == nil {
			t.Fatalf("recovery code %d: %v", i+1, err)
		}
		if i == 5 {
			r.restart()
		}
		for _, name := range r.names {
			if _, err := r.submit(r.at(name, ""), r.requestWithCode("alice", code)); err == nil ||
				!strings.Contains(err.Error(), fmt.Sprintf("recovery code %d has already been used", i+1)) {
				t.Errorf("%s takes recovery code %d again: %v", name, i+1, err)
			}
		}
	}
}

// addHeaders is an http.RoundTripper that adds headers to every request.
type addHeaders struct {
	headers map[string]string
	through http.RoundTripper
}

func (f addHeaders) RoundTrip(r *http.Request) (*http.Response, error) {
	for name, value := range f.headers {
		r.Header.Set(name, value)
	}
	return f.through.RoundTrip(r)
}

// sourceIsTheConnections checks that brokers take a request's source address from the connection, and ignore headers
// that claim another. This must hold for the leader, and for followers, which forward the request.
func sourceIsTheConnections(t *testing.T, r *testCluster) {
	before := len(r.refusals())
	asks := func(role statement.RoleName) statement.Proof {
		return r.deployment.SignRequest("alice", role, "web1", 600, r.deployment.Keys["alice"], nil)
	}
	for _, name := range r.names {
		if answer, err := r.submit(r.at(name, ""), asks("near")); err != nil || answer.Grant == nil {
			t.Errorf("at %s: %v", name, err)
		}
		transport := &http.Transport{TLSClientConfig: api.ClientTLS(api.ProtocolHTTP,
			[]statement.Key{r.deployment.Chain.Current().Brokers[name].Identity}, nil)}
		client := http.Client{Transport: addHeaders{map[string]string{api.HeaderSource: "192.0.2.7",
			"X-Forwarded-For": "192.0.2.7"}, transport}}
		body, err := json.Marshal(asks("far"))
		r.must(err)
		answer, err := client.Post("https://"+r.brokers[name].address+"/v1/statements", "application/json",
			strings.NewReader(string(body)))
		r.must(err)
		answer.Body.Close()
		transport.CloseIdleConnections()
		if answer.StatusCode == http.StatusOK {
			t.Errorf("%s believes what a caller says of itself", name)
		}
	}
	after := r.refusals()
	if len(after)-before != len(r.names) {
		t.Errorf("%d refusals on the record", len(after)-before)
	}
	for _, e := range after[before:] {
		if e.Checks.Source != "127.0.0.1" {
			t.Errorf("the record says from %q", e.Checks.Source)
		}
	}
}

// refusals returns the refusals in the audit log.
func (r *testCluster) refusals() (all []*event.StatementRefused) {
	r.t.Helper()
	for _, ev := range r.log("") {
		if e, is := ev.(*event.StatementRefused); is {
			all = append(all, e)
		}
	}
	return all
}
