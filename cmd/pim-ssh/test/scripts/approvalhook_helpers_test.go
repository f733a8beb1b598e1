package scripts

import (
	"encoding/base64"
	"encoding/json/v2"
	"fmt"
	"net/http"
	"net/http/httptest"

	"github.com/rogpeppe/go-internal/testscript"

	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// hook implements "hook". It starts a hook server that demands one more approval for every request, and allows every
// decision. To use the server, write @hook@ in a role that is passed to revise.
func (s *script) hook(ts *testscript.TestScript, _ bool, _ []string) {
	key := signtest.Ed25519("hook")
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var asked struct {
			Evaluation string           `json:"evaluation"`
			Request    *statement.Proof `json:"request"`
		}
		if err := json.UnmarshalRead(r.Body, &asked); err != nil {
			s.t.Error(err)
		}
		verdict := `"allow"`
		if asked.Request == nil {
			verdict = `"demand","approvals":1`
		}
		body := fmt.Appendf(nil, `{"evaluation":%q,"verdict":%s}`, asked.Evaluation, verdict)
		proof, err := statement.SignPayload("hook", body, key)
		if err != nil {
			s.t.Error(err)
		}
		w.Header().Set("PIM-Hook-Signature", base64.StdEncoding.EncodeToString(proof.Signatures[0]))
		w.Write(body)
	}))
	s.stops = append(s.stops, server.Close)
	ts.Setenv("HOOK", fmt.Sprintf("{url: %q, key: %q}", server.URL, signtest.Public(key)))
}
