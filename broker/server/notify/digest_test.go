package notify

import (
	"net/http"
	"strings"
	"testing"

	"pim-ssh/broker/statement"
)

func TestDigestOfNotificationsLosesOnlyTheMessageThatIsRejected(t *testing.T) {
	s := newStory(t, Destination{Digest: "15m"}, nil)
	s.answers(func(w http.ResponseWriter, _ *http.Request, text string) bool {
		if strings.Contains(text, "banned") {
			w.WriteHeader(http.StatusRequestEntityTooLarge)
		}
		return !strings.Contains(text, "banned")
	})
	for _, why := range []string{"first", "second", "banned", "last"} {
		s.file("alice", func(r *statement.Request) { r.Reason = why })
	}
	s.log.Now += 15 * 60
	s.want("first", "second", "last")
	if d := s.Deliveries()["a"]; d.Sent != 3 || d.Lost != 1 || d.Waiting != 0 {
		t.Errorf("%+v", d)
	}
}
