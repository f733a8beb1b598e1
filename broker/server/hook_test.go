package server

import (
	"encoding/base64"
	"encoding/json/v2"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/totp"
	"pim-ssh/broker/server/hook"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// hookedBroker is a test broker whose role web-deploy has a hook, with an answer that the test sets.
type hookedBroker struct {
	*limitedBroker
	answer atomic.Pointer[string] // the answer's JSON members, apart from the evaluation's ID
	asked  atomic.Int32
	last   atomic.Pointer[hook.Question]
}

func newHookedBroker(t *testing.T, changes ...func(*policy.Role)) *hookedBroker {
	h := &hookedBroker{}
	key := brokertest.Key(t)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h.asked.Add(1)
		var asked hook.Question
		if err := json.UnmarshalRead(r.Body, &asked); err != nil {
			t.Error(err)
		}
		h.last.Store(&asked)
		body := fmt.Sprintf(`{"evaluation":%q,%s}`, asked.Evaluation, *h.answer.Load())
		proof, err := statement.SignPayload(hook.SignatureKind, []byte(body), key)
		if err != nil {
			t.Error(err)
		}
		w.Header().Set(hook.SignatureHeader, base64.StdEncoding.EncodeToString(proof.Signatures[0]))
		fmt.Fprint(w, body)
	}))
	t.Cleanup(server.Close)
	h.limitedBroker = newLimitedBroker(t, func(r *policy.Role) {
		requireCode(r)
		r.Approvals = policy.Approvals{Count: 1, From: []policy.Name{"approvers"}}
		r.PlainKey = false
		r.Hook = &policy.Hook{URL: server.URL, Key: signtest.Public(key)}
		for _, change := range changes {
			change(r)
		}
	})
	return h
}

func (h *hookedBroker) setAnswer(words string) { h.answer.Store(&words) }

func TestHookReceivesRequestedCommand(t *testing.T) {
	h := newHookedBroker(t, func(r *policy.Role) { r.Factors = policy.Factors{} })
	h.setAnswer(`"verdict":"allow"`)
	command := statement.Command{Account: "deploy", Text: "uptime"}
	ask := h.deployment.SignRequest("alice", "web-deploy", "web1", 600, h.deployment.Keys["alice"], func(r *statement.Request) { r.Command = command })
	for _, proof := range []statement.Proof{ask, h.deployment.Approve("bob", ask, nil)} {
		h.mustSubmit(proof)
		if last := h.last.Load(); last.Statement.Hash() != proof.Hash() || last.Command != command {
			t.Errorf("the hook was asked %+v", *last)
		}
	}
}

// TestRolesWebhookCanRefuseARequestOrRequireMoreApprovals has the hook refuse a request and a decision, and demand one
// more approval.
func TestRolesWebhookCanRefuseARequestOrRequireMoreApprovals(t *testing.T) {
	h := newHookedBroker(t)
	seed := h.enrolCodes("alice")
	h.setAnswer(`"verdict":"refuse","why":"freeze"`)
	before := h.events()
	refused := h.requestWithCode("alice", h.code(seed))
	h.limitedBroker.mustRefuseWith(refused, "the hook of role web-deploy refused it (evaluation ")
	last := h.last.Load()
	if events := h.refusalsSince(before); len(events) != 1 || events[0].Checks.Hook.Evaluation != last.Evaluation ||
		!strings.Contains(events[0].Why.String(), last.Evaluation+"): freeze") {
		t.Errorf("the record says %+v", events)
	}
	if last.Source != "127.0.0.1" || last.Person != "alice" || last.Role != "web-deploy" || last.Hosts[0] != "web1" ||
		last.Statement.Hash() != refused.Hash() || last.Request != nil {
		t.Errorf("it was asked %+v", *last)
	}
	h.setAnswer(`"verdict":"demand","approvals":1`)
	// the next code is accepted already; after a move of the clock statements would be too old
	unused, err := seed.Code(totp.StepAt(h.server.now()) + 1)
	h.must(err)
	ask := h.requestWithCode("alice", unused)
	h.mustSubmit(ask)
	h.setAnswer(`"verdict":"allow"`)
	if answer := h.mustSubmit(h.deployment.Approve("bob", ask, nil)); answer.Grant != nil {
		t.Error("one approval is enough, though the hook demanded one more")
	}
	last = h.last.Load()
	if last.Person != "bob" || last.Request == nil || last.Request.Hash() != ask.Hash() {
		t.Errorf("it was asked %+v", *last)
	}
	h.setAnswer(`"verdict":"refuse"`)
	h.limitedBroker.mustRefuseWith(h.deployment.Approve("carol", ask, nil), "the hook of role web-deploy refused it")
	h.setAnswer(`"verdict":"allow"`)
	if answer := h.mustSubmit(h.deployment.Approve("carol", ask, nil)); answer.Grant == nil {
		t.Error("two approvals are not enough")
	}
}

// TestThreat_HookIsNotCalledForAlreadyRefusedRequests checks that the hook is not called for statements that are
// refused for another reason.
func TestThreat_HookIsNotCalledForAlreadyRefusedRequests(t *testing.T) {
	h := newHookedBroker(t)
	seed := h.enrolCodes("alice")
	h.setAnswer(`"verdict":"allow"`)
	h.limitedBroker.mustRefuseWith(h.requestWithCode("alice", h.wrongCode(seed)), "the TOTP code is wrong")
	h.limitedBroker.mustRefuseWith(h.requestWithCode("mallory", ""), "not eligible")
	h.limitedBroker.mustRefuseWith(h.deployment.SignRequest("alice", "web-deploy", "web1", 365*24*3600,
		h.deployment.Keys["alice"], nil), "longest")
	stale := h.deployment.SignRequest("alice", "web-deploy", "web1", 60, h.deployment.Keys["alice"],
		func(r *statement.Request) {
			r.Created -= 600
			r.Code = h.code(seed)
		})
	h.mustRefuse(stale, broker.Expired)
	if n := h.asked.Load(); n != 0 {
		t.Errorf("the hook was asked %d times", n)
	}
	ask := h.requestWithCode("alice", h.code(seed))
	for range 3 {
		h.mustSubmit(ask)
	}
	deny := h.deployment.Sign(statement.Decision{Head: h.deployment.Head(statement.KindDecision, "bob"),
		Request: ask.Hash(), Verdict: statement.Deny}, "bob")
	h.mustSubmit(deny)
	if n := h.asked.Load(); n != 1 {
		t.Errorf("the hook was asked %d times about one request", n)
	}
}

// TestRequestIsRefusedWhenHookNeverResponds has a hook that never answers.
func TestRequestIsRefusedWhenHookNeverResponds(t *testing.T) {
	t.Parallel()
	h := newHookedBroker(t)
	seed := h.enrolCodes("alice")
	silent := make(chan struct{})
	hang := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-silent }))
	t.Cleanup(func() { close(silent); hang.Close() })
	h.revise(func(doc *policy.Document) {
		role := doc.Roles["web-deploy"]
		role.Hook = &policy.Hook{URL: hang.URL, Key: role.Hook.Key}
		roles := map[statement.RoleName]policy.Role{"web-deploy": role, "db-admin": doc.Roles["db-admin"],
			"root": doc.Roles["root"]}
		doc.Roles = roles
	})
	h.limitedBroker.mustRefuseWith(h.requestWithCode("alice", h.code(seed)), "it did not answer") // it never does
}
