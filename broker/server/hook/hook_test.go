package hook

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json/v2"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// hookServer is a hook's HTTP server.
type hookServer struct {
	t      *testing.T
	key    ssh.Signer
	server *httptest.Server
	asked  atomic.Pointer[Question]
}

func newHookServer(t *testing.T, answers func(s *hookServer, w http.ResponseWriter, asked Question)) *hookServer {
	s := &hookServer{t: t, key: brokertest.Key(t)}
	s.server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var asked Question
		if err := json.UnmarshalRead(r.Body, &asked); err != nil || r.Method != http.MethodPost {
			t.Errorf("asked by %s: %v", r.Method, err)
		}
		s.asked.Store(&asked)
		answers(s, w, asked)
	}))
	t.Cleanup(s.server.Close)
	return s
}

func (s *hookServer) hook() policy.Hook {
	return policy.Hook{URL: s.server.URL + "/ask", Key: signtest.Public(s.key)}
}

// sign writes body as the response, with a signature header in the namespace of kind.
func (s *hookServer) sign(w http.ResponseWriter, kind statement.Kind, key ssh.Signer, body string) {
	proof, err := statement.SignPayload(kind, []byte(body), key)
	if err != nil {
		s.t.Error(err)
		return
	}
	w.Header().Add(SignatureHeader, base64.StdEncoding.EncodeToString(proof.Signatures[0]))
	fmt.Fprint(w, body)
}

// hookAnswers returns a handler that sends a signed answer. The answer has the evaluation's ID, followed by the given
// JSON members.
func hookAnswers(words string) func(*hookServer, http.ResponseWriter, Question) {
	return func(s *hookServer, w http.ResponseWriter, asked Question) {
		s.sign(w, SignatureKind, s.key, fmt.Sprintf(`{"evaluation":%q,%s}`, asked.Evaluation, words))
	}
}

func evaluation(t *testing.T) Question {
	deployment := brokertest.New(t, nil)
	return Question{Statement: deployment.SignRequest("alice", "db-admin", "db1", 60, deployment.Keys["alice"], nil),
		Person: "alice", Role: "db-admin",
		Hosts: []statement.HostName{"db1"}, Source: "192.0.2.7"}
}

// TestHookCanAllowRefuseOrRequireMoreApprovals has a hook allow, refuse and demand.
func TestHookCanAllowRefuseOrRequireMoreApprovals(t *testing.T) {
	for name, try := range map[string]struct {
		words string
		want  broker.HookVerdict
	}{
		"it allows":          {`"verdict":"allow"`, broker.HookVerdict{}},
		"it allows, and why": {`"verdict":"allow","why":"INC-42 is open"`, broker.HookVerdict{Why: "INC-42 is open"}},
		"it refuses":         {`"verdict":"refuse","why":"freeze"`, broker.HookVerdict{Refused: true, Why: "freeze"}},
		"it demands two":     {`"verdict":"demand","approvals":2`, broker.HookVerdict{More: 2}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newHookServer(t, hookAnswers(try.words))
			asked := evaluation(t)
			got, err := NewCaller(rand.Reader).Ask(t.Context(), s.hook(), asked)
			if err != nil {
				t.Fatal(err)
			}
			received := s.asked.Load()
			try.want.Evaluation = received.Evaluation
			if *got != try.want || len(got.Evaluation) != 32 {
				t.Errorf("got %+v, want %+v", *got, try.want)
			}
			asked.V = 1
			asked.Evaluation = received.Evaluation
			if fmt.Sprint(*received) != fmt.Sprint(asked) {
				t.Errorf("it was asked %+v, want %+v", *received, asked)
			}
		})
	}
}

// TestThreat_InvalidHookResponseRefusesRequest has each wrong answer once.
func TestThreat_InvalidHookResponseRefusesRequest(t *testing.T) {
	allow := func(evaluation string) string { return fmt.Sprintf(`{"evaluation":%q,"verdict":"allow"}`, evaluation) }
	elsewhere := newHookServer(t, hookAnswers(`"verdict":"allow"`))
	for name, try := range map[string]struct {
		answers func(*hookServer, http.ResponseWriter, Question)
		why     string
	}{
		"unsigned": {func(s *hookServer, w http.ResponseWriter, e Question) { fmt.Fprint(w, allow(e.Evaluation)) },
			"not signed"},
		"signed twice": {func(s *hookServer, w http.ResponseWriter, e Question) {
			w.Header().Add(SignatureHeader, "AAAA")
			s.sign(w, SignatureKind, s.key, allow(e.Evaluation))
		}, "not signed"},
		"signed with nothing": {func(s *hookServer, w http.ResponseWriter, e Question) {
			w.Header().Set(SignatureHeader, "")
			fmt.Fprint(w, allow(e.Evaluation))
		}, "does not hold"},
		"signed with no base64": {func(s *hookServer, w http.ResponseWriter, e Question) {
			w.Header().Set(SignatureHeader, "!")
			fmt.Fprint(w, allow(e.Evaluation))
		}, "base64"},
		"by another key": {func(s *hookServer, w http.ResponseWriter, e Question) {
			s.sign(w, SignatureKind, brokertest.Key(t), allow(e.Evaluation))
		}, "another key"},
		"for another purpose": {func(s *hookServer, w http.ResponseWriter, e Question) {
			s.sign(w, statement.KindDecision, s.key, allow(e.Evaluation))
		}, "does not hold"},
		"over other bytes": {func(s *hookServer, w http.ResponseWriter, e Question) {
			s.sign(w, SignatureKind, s.key, allow(e.Evaluation)[:40])
			fmt.Fprint(w, allow(e.Evaluation)[40:]+" ")
		}, "does not hold"},
		"to another evaluation": {func(s *hookServer, w http.ResponseWriter, e Question) {
			s.sign(w, SignatureKind, s.key, allow(strings.Repeat("0", 32)))
		}, "another evaluation"},
		"huge": {func(s *hookServer, w http.ResponseWriter, e Question) {
			s.sign(w, SignatureKind, s.key, allow(e.Evaluation)+strings.Repeat(" ", maxHookAnswer))
		}, "larger than"},
		"huge headers": {func(s *hookServer, w http.ResponseWriter, e Question) {
			w.Header().Set("X-Filler", strings.Repeat("x", 8*maxHookAnswer))
			s.sign(w, SignatureKind, s.key, allow(e.Evaluation))
		}, "did not answer"},
		"elsewhere": {func(s *hookServer, w http.ResponseWriter, e Question) {
			w.Header().Set("Location", elsewhere.server.URL)
			w.WriteHeader(http.StatusTemporaryRedirect)
		}, "answered 307"},
		"not found": {func(s *hookServer, w http.ResponseWriter, e Question) {
			w.WriteHeader(http.StatusNotFound)
			s.sign(w, SignatureKind, s.key, allow(e.Evaluation))
		}, "answered 404"},
		"broken off": {func(s *hookServer, w http.ResponseWriter, e Question) {
			w.Header().Set("Content-Length", "100")
			fmt.Fprint(w, "{")
		}, "did not answer"},
		"no JSON": {func(s *hookServer, w http.ResponseWriter, e Question) {
			s.sign(w, SignatureKind, s.key, "ok")
		}, "not understood"},
		"an unknown member":       {hookAnswers(`"verdict":"allow","grant":true`), "not understood"},
		"two verdicts":            {hookAnswers(`"verdict":"refuse","verdict":"allow"`), "not understood"},
		"an unknown verdict":      {hookAnswers(`"verdict":"permit"`), "none that a hook may give"},
		"no verdict":              {hookAnswers(`"why":"hm"`), "none that a hook may give"},
		"a demand of nothing":     {hookAnswers(`"verdict":"demand"`), "none that a hook may give"},
		"a demand of too many":    {hookAnswers(`"verdict":"demand","approvals":11`), "none that a hook may give"},
		"a demand of minus one":   {hookAnswers(`"verdict":"demand","approvals":-1`), "none that a hook may give"},
		"allowing with approvals": {hookAnswers(`"verdict":"allow","approvals":1`), "none that a hook may give"},
		"escapes in the reason":   {hookAnswers(`"verdict":"allow","why":"\u001b[2J"`), "plain text"},
		"a long reason": {hookAnswers(`"verdict":"allow","why":"` + strings.Repeat("x", 201) + `"`),
			"plain text"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newHookServer(t, try.answers)
			got, err := NewCaller(rand.Reader).Ask(t.Context(), s.hook(), evaluation(t))
			if err == nil || got == nil || !got.Refused || got.More != 0 || !strings.Contains(got.Why, try.why) ||
				len(got.Evaluation) != 32 {
				t.Errorf("got %+v, %v: want a refusal that says %q", got, err, try.why)
			}
		})
	}
	if elsewhere.asked.Load() != nil {
		t.Error("a redirect was followed")
	}
}

// TestThreat_HookTimeoutRefusesRequest has hooks that answer too late, slowly, and not at all.
func TestThreat_HookTimeoutRefusesRequest(t *testing.T) {
	for name, begin := range map[string]func(http.ResponseWriter){
		"late": func(http.ResponseWriter) {},
		"a word, then silence": func(w http.ResponseWriter) {
			fmt.Fprint(w, "{")
			_ = http.NewResponseController(w).Flush()
		},
	} {
		t.Run(name, func(t *testing.T) {
			over := make(chan struct{})
			s := newHookServer(t, func(_ *hookServer, w http.ResponseWriter, _ Question) { begin(w); <-over })
			t.Cleanup(func() { close(over) })
			got, err := NewCaller(rand.Reader).Ask(t.Context(), s.hook(), evaluation(t))
			if err == nil || !got.Refused || got.Why != "it did not answer" {
				t.Errorf("got %+v, %v", got, err)
			}
		})
	}
	t.Run("nobody there", func(t *testing.T) {
		s := newHookServer(t, hookAnswers(`"verdict":"allow"`))
		s.server.Close()
		got, err := NewCaller(rand.Reader).Ask(t.Context(), s.hook(), evaluation(t))
		if err == nil || !got.Refused || got.Why != "it did not answer" {
			t.Errorf("got %+v, %v", got, err)
		}
	})
}

// TestConcurrentHookCallsAreLimited fills all places with questions to a silent hook. The next question is refused at
// once.
func TestConcurrentHookCallsAreLimited(t *testing.T) {
	asked := make(chan struct{}, hooksPerPerson)
	over := make(chan struct{})
	s := newHookServer(t, func(*hookServer, http.ResponseWriter, Question) { asked <- struct{}{}; <-over })
	hooks := NewCaller(rand.Reader)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, hooksPerPerson)
	question := evaluation(t)
	for range hooksPerPerson {
		go func() { _, err := hooks.Ask(ctx, s.hook(), question); ended <- err }()
	}
	for range hooksPerPerson {
		<-asked
	}
	got, err := hooks.Ask(ctx, s.hook(), question)
	if got != nil || broker.KindOf(err) != broker.Unavailable || len(ended) > 0 {
		t.Errorf("one more gets %+v, %v, after %d others", got, err, len(ended))
	}
	cancel()
	close(over)
	for range hooksPerPerson {
		if err := <-ended; err == nil || errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("one ended with %v", err)
		}
	}
}

func TestHookCallWithTooManyHostsIsRefused(t *testing.T) {
	if new(Question).SetHosts(make([]*fsm.EnrolledHost, maxHookHosts+1)) == nil {
		t.Error("a question has no bound")
	}
}

func TestHTTPClientClosesConnectionIfServerNeverAnswers(t *testing.T) {
	brokertest.CheckClosesSilentConnection(t, NewCaller(nil).client)
}
