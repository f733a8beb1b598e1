package main

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"

	"github.com/go-json-experiment/json"
	"github.com/rogpeppe/go-internal/testscript"

	hooks "pim-ssh/broker/server"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// hook starts a hook that demands one more approval for every request and allows every decision. `revise` writes it
// where a role has @hook@.
func (s *script) hook(ts *testscript.TestScript, _ bool, _ []string) {
	key := signtest.Ed25519("hook")
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var asked hooks.Evaluation
		if err := json.UnmarshalRead(r.Body, &asked); err != nil {
			s.t.Error(err)
		}
		answer := hooks.HookAnswer{Evaluation: asked.Evaluation, Verdict: hooks.Allow}
		if asked.Request == nil {
			answer.Verdict, answer.Approvals = hooks.Demand, 1
		}
		body, err := json.Marshal(answer)
		if err != nil {
			s.t.Error(err)
		}
		proof, err := statement.SignPayload(hooks.KindHook, body, key)
		if err != nil {
			s.t.Error(err)
		}
		w.Header().Set(hooks.HeaderSignature, base64.StdEncoding.EncodeToString(proof.Signatures[0]))
		w.Write(body)
	}))
	s.stops = append(s.stops, server.Close)
	ts.Setenv("HOOK", fmt.Sprintf("{url: %q, key: %q}", server.URL, signtest.Public(key)))
}
