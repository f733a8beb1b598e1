package server

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/broker/statement"
)

// journalBroker is a broker whose journal is a file, and whose clock moves only if the test sets it.
type journalBroker struct {
	*testBroker
	file  string
	clock atomic.Int64
}

func newJournalBroker(t *testing.T) *journalBroker {
	s := &journalBroker{}
	s.clock.Store(int64(brokertest.Now()))
	s.testBroker = newTestBroker(t, brokertest.WithRecordings, func(server *Server, _ *Listener) {
		server.log = s.openJournal(t)
		server.now = func() statement.Time { return statement.Time(s.clock.Load()) }
	})
	return s
}

func (s *journalBroker) openJournal(t *testing.T) *slog.Logger {
	s.file = filepath.Join(t.TempDir(), "journal")
	file, err := os.Create(s.file)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { file.Close() })
	return slog.New(slog.NewTextHandler(file, nil))
}

func (s *journalBroker) journal() string {
	text, err := os.ReadFile(s.file)
	s.must(err)
	return string(text)
}

func (s *journalBroker) wantLines(count int, pattern string) {
	s.t.Helper()
	if got := len(regexp.MustCompile(pattern).FindAllString(s.journal(), -1)); got != count {
		s.t.Errorf("%d lines match %s, want %d:\n%.3000s", got, pattern, count, s.journal())
	}
}

func (s *journalBroker) download(client *api.Client) error {
	_, err := client.Pieces(s.t.Context(), api.RecordingOf(s.deployment.Header("db1", "")),
		func(recording.Piece) error { return nil })
	return err
}

// stranger returns a client that claims to be frank, with a key that the policy does not list.
func (s *journalBroker) stranger(edit func(*api.Reader)) *api.Client {
	reader := s.reader("frank")
	reader.Signer = brokertest.Key(s.t)
	edit(reader)
	return s.client(api.Config{Policy: s.deployment.Chain.Current(), Reader: reader})
}

func TestRefusedAttemptsAreInTheJournal(t *testing.T) {
	s := newJournalBroker(t)
	grant := s.grant("alice", "db-admin", "db1", brokertest.Key(t), "bob")
	s.wantLines(0, "refused")

	s.download(s.clientOf("alice"))
	s.wantLines(1, `refused an API call.* path=/v1/pieces/.* from=127.0.0.1 person=alice error="alice is not an auditor`)
	s.clientOf("mallory").Grant(t.Context(), string(grant))
	s.wantLines(1, `refused an API call.* path=/v1/grants/`+string(grant)+` .* person=mallory`)
	s.download(s.stranger(func(*api.Reader) {}))
	s.wantLines(1, `refused an API call.* person="" error="the key SHA256:\S+ does not belong to frank`)
	s.deployment.Keys["erin"] = brokertest.Key(t)
	s.mustRefuse(s.deployment.SignRequest("erin", "web-deploy", "web1", 600, brokertest.Key(t), nil), broker.Denied)
	s.wantLines(1, `refused an API call.* path=/v1/statements from=127.0.0.1`)
	s.wantLines(0, "downloads a recording")
}

func TestEveryDownloadOfARecordingIsInTheJournal(t *testing.T) {
	s := newJournalBroker(t)
	header := s.deployment.Header("db1", "")
	s.must(s.hostClient("db1").PutPiece(t.Context(), s.deployment.Chunk(header, 1, 10, s.hostSigner("db1"))))
	frank := s.clientOf("frank")
	for range errorBurst + 1 {
		_, err := frank.Pieces(t.Context(), api.RecordingOf(header), func(recording.Piece) error { return nil })
		s.must(err)
	}
	s.wantLines(errorBurst+1, `downloads a recording" person=frank recording=`+api.RecordingOf(header).String()+` from=127.0.0.1`)
}

func TestStrangersCannotFloodTheJournalOrHideAUsersRefusal(t *testing.T) {
	s := newJournalBroker(t)
	unknownKey := s.stranger(func(*api.Reader) {})
	futureRevision := s.stranger(func(r *api.Reader) {
		r.Policy = func() statement.PolicyRef { return statement.PolicyRef{Revision: 9, Hash: statement.Hash{1}} }
	})
	for range errorBurst + 5 {
		unknownKey.Grant(t.Context(), strings.Repeat("x", 1500))
		futureRevision.Whoami(t.Context())
	}
	s.wantLines(errorBurst, "refused an API call")
	s.wantLines(errorBurst, "request failed.* has not received policy revision 9")
	s.wantLines(0, strings.Repeat("x", maxLoggedText))

	s.download(s.clientOf("alice"))
	s.wantLines(1, "person=alice .* omitted=[1-9]")
	s.clock.Add(1 / errorRefill)
	s.download(unknownKey)
	s.download(unknownKey)
	s.wantLines(1, `path=/v1/pieces/.* person=""`)
}

func TestSSOUsersWithoutRightsShareOneJournalRateLimit(t *testing.T) {
	d := newDirectoryBroker(t)
	s := &journalBroker{testBroker: d.testBroker}
	d.server.log = s.openJournal(t)
	for n := range 2 * errorBurst {
		d.logIn(statement.Person(fmt.Sprintf("u%d@corp", n)), fmt.Sprint("id-", n)).Archived(t.Context())
	}
	s.wantLines(1, `person="" error="u0@corp is not an auditor`)
	if lines := strings.Count(s.journal(), "is not an auditor"); lines == 2*errorBurst {
		t.Errorf("all %d refusals were logged", lines)
	}
}
