package mailbox

import (
	"fmt"
	"os"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/protocol/invite"
	"pim-ssh/broker/statement"
)

const now statement.Time = 1_800_000_000

func want(t *testing.T, what string, err error, kind broker.Kind) {
	t.Helper()
	if broker.KindOf(err) != kind || (kind == "" && err != nil) {
		t.Errorf("%s: got %v, want %q", what, err, kind)
	}
}

func TestStoredJoinMessageSurvivesRestartUntilItExpires(t *testing.T) {
	dir := t.TempDir()
	id := statement.Hash{1}
	damaged := statement.Hash{2}
	s := Open(dir)
	want(t, "put", s.Put(id, Letter{"dave", []byte("letter"), now + 60, false}, now), "")
	want(t, "reply", s.Reply(id, []byte("reply"), now), "")
	want(t, "damage", os.WriteFile(s.path(damaged), []byte("{"), 0o600), "")

	s = Open(dir)
	want(t, "a second reply", s.Reply(id, []byte("other"), now), broker.Conflict)
	want(t, "another user's letter", s.Put(id, Letter{"erin", []byte("other"), now + 60, false}, now), broker.Conflict)
	want(t, "a later expiry", s.Put(id, Letter{"dave", []byte("newer"), now + 600, false}, now), "")
	if mail, err := s.Get(id, now+59); err != nil || string(mail.Letter) != "newer" || string(mail.Reply) != "reply" {
		t.Errorf("got %q, %v", mail, err)
	}
	_, err := s.Get(id, now+60)
	want(t, "after the expiry", err, broker.Missing)
	want(t, "a late reply", s.Reply(id, []byte("reply"), now+60), broker.Missing)
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

func TestStoredJoinMessagesAreLimitedInSizeLifetimeAndNumber(t *testing.T) {
	s := Open(t.TempDir())
	id := statement.Hash{1}
	letter := []byte("letter")
	want(t, "empty", s.Put(id, Letter{"dave", nil, now + 60, false}, now), broker.Invalid)
	want(t, "too large", s.Put(id, Letter{"dave", make([]byte, invite.MaxSealed+1), now + 60, false}, now), broker.Invalid)
	want(t, "expired", s.Put(id, Letter{"dave", letter, now, false}, now), broker.Invalid)
	want(t, "too long", s.Put(id, Letter{"dave", letter, now.Add(invite.MaxLife + statement.Day), false}, now), broker.Invalid)
	want(t, "the longest", s.Put(id, Letter{"dave", letter, now.Add(invite.MaxLife), false}, now), "")

	fill := func(creator statement.Person, total int) { // without a thousand synced writes
		for len(s.index) < total {
			s.index[statement.HashOf(fmt.Append(nil, len(s.index)))] = entry{creator, now + 60}
		}
	}
	fill("dave", maxPerUser)
	want(t, "over one user's limit", s.Put(statement.Hash{2}, Letter{"dave", letter, now + 600, false}, now), broker.Denied)
	want(t, "replacing at the limit", s.Put(id, Letter{"dave", letter, now + 600, false}, now), "")
	want(t, "another user", s.Put(statement.Hash{3}, Letter{"erin", letter, now + 600, false}, now), "")
	fill("frank", maxTotal)
	want(t, "over the total", s.Put(statement.Hash{2}, Letter{"erin", letter, now + 600, false}, now), broker.Denied)
	want(t, "after others expired", s.Put(statement.Hash{2}, Letter{"dave", letter, now + 600, false}, now+60), "")
}
