package server

import (
	"crypto/rand"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"pim-ssh/broker/api"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
)

// forecastingMember is a Member that has run for long enough to forecast its disk space.
type forecastingMember struct{ Member }

// Self returns b1's status with a disk space forecast.
func (m forecastingMember) Self() api.PeerStatus {
	status := m.Member.Self()
	status.DaysOfRoom = new(uint16(400))
	return status
}

// Clients and brokers of 0.2.0 refuse an answer with a member that they do not know.
func TestCallersOfRules5GetNoLaterMembers(t *testing.T) {
	s := newTestBroker(t, nil, func(server *Server, _ *Listener) {
		server.member = forecastingMember{server.member}
		server.deliveries = func() api.Deliveries {
			return api.Deliveries{"a": {Events: 3, Reports: 2, Ahead: &api.Ahead{}, Reminded: 1}}
		}
	})
	for path, members := range map[string][]string{"/v1/cluster": {"days_of_room"},
		"/v1/deliveries": {"reports", "ahead", "reminded"}} {
		for rules, want := range map[string]bool{"5": false, "6": true} {
			request := httptest.NewRequest(http.MethodGet, path, nil)
			answer := httptest.NewRecorder()
			header, err := s.reader("dave").Sign(request.Method, path)
			s.must(err)
			request.Header = header
			request.Header.Set(api.HeaderRules, rules)
			s.server.ServeHTTP(answer, request)
			for _, member := range members {
				if answer.Code != http.StatusOK || strings.Contains(answer.Body.String(), `"`+member+`":`) != want {
					t.Errorf("%s under rules %s, %s: %d %s", path, rules, member, answer.Code, answer.Body)
				}
			}
		}
	}
	own, err := api.SelfSigned(rand.Reader, s.deployment.BrokerKey)
	s.must(err)
	peers := api.NewPeers(&own)
	defer peers.Close()
	if got, err := peers.Deliveries(t.Context(), s.deployment.Chain.Current().Brokers["b1"]); err != nil || got["a"].Ahead == nil {
		t.Errorf("a broker of this build got %+v, %v", got, err)
	}
}

func TestNewerFieldsAreLeftOutAtAnyDepthOfACopy(t *testing.T) {
	type item struct {
		Old []byte `json:"old"`
		Six int    `json:"six,omitzero" since:"6"`
	}
	var answer any = map[string][]*item{"a": {{Old: []byte("old"), Six: 6}, nil}}
	for _, c := range []struct {
		rules int
		want  string
	}{
		{5, `{"a":[{"old":"b2xk"},null]}`},
		{6, `{"a":[{"old":"b2xk","six":6},null]}`}, // the call before must not have changed the answer
	} {
		if got, err := json.Marshal(forRules(answer, c.rules)); err != nil || string(got) != c.want {
			t.Errorf("rules %d: got %s, %v, want %s", c.rules, got, err, c.want)
		}
	}
}

// openingFramesFor returns what db1 gets on a new stream, up to the first heartbeat, if it knows only these rules.
func (s *testBroker) openingFramesFor(rules int) (frames []watch.Frame) {
	s.t.Helper()
	own, err := api.SelfSigned(rand.Reader, s.hosts["db1"])
	s.must(err)
	pins := []statement.Key{s.deployment.Chain.Current().Brokers["b1"].Identity}
	transport := &http.Transport{TLSClientConfig: api.ClientTLS(api.ProtocolHTTP, pins, &own)}
	request, err := http.NewRequestWithContext(s.t.Context(), http.MethodGet, "https://"+s.address+"/v1/watch?after=0", nil)
	s.must(err)
	request.Header.Set(api.HeaderRules, strconv.Itoa(rules))
	response, err := transport.RoundTrip(request)
	s.must(err)
	defer response.Body.Close()
	lines := jsontext.NewDecoder(response.Body)
	for {
		var frame watch.Frame
		s.must(json.UnmarshalDecode(lines, &frame))
		frames = append(frames, frame)
		if frame.Beat != 0 {
			return frames
		}
	}
}
