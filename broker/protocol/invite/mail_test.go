package invite_test

import (
	"bytes"
	"testing"

	"pim-ssh/broker/protocol/invite"
	"pim-ssh/broker/protocol/refusal"
)

func TestBrokerCanNeitherReadNorAlterRelayedJoinMessages(t *testing.T) {
	l := newJoinCode(t, invite.User, "b1:7443")
	other := newJoinCode(t, invite.User, "b1:7443")
	letter := l.SealLetter([]byte("the letter"))
	reply := l.SealReply([]byte("the reply"))
	if mail, err := l.Open(invite.SealedMail{Letter: letter, Reply: reply}); err != nil ||
		string(mail.Letter) != "the letter" || string(mail.Reply) != "the reply" {
		t.Fatalf("got %q, %v", mail, err)
	}
	if bytes.Contains(letter, []byte("letter")) || l.Mailbox() == other.Mailbox() {
		t.Error("the letter is readable, or two lines share a mailbox")
	}
	flipped := bytes.Clone(reply)
	flipped[len(flipped)/2] ^= 1
	for name, sealed := range map[string]invite.SealedMail{
		"no letter":                 {},
		"a reply alone":             {Reply: reply},
		"a cut letter with a reply": {Letter: letter[1:], Reply: reply},
		"a letter over the limit":   {Letter: l.SealLetter(make([]byte, invite.MaxMessage+1))},
		"a cut letter":              {Letter: letter[:len(letter)-1]},
		"another line's letter":     {Letter: other.SealLetter([]byte("the letter"))},
		"the reply as the letter":   {Letter: reply},
		"the letter as the reply":   {Letter: letter, Reply: letter},
		"another line's reply":      {Letter: letter, Reply: other.SealReply([]byte("the reply"))},
		"an altered reply":          {Letter: letter, Reply: flipped},
	} {
		if mail, err := l.Open(sealed); refusal.KindOf(err) != refusal.Denied || mail.Letter != nil {
			t.Errorf("%s: got %q, %v", name, mail, err)
		}
	}
}

func TestJoinMessageForHostMayBeMissingOnlyIfHostHasReplied(t *testing.T) {
	l := newJoinCode(t, invite.Host, "b1:7443")
	letter := l.SealLetter(make([]byte, invite.MaxMessage))
	reply := l.SealReply([]byte("the reply"))
	for name, c := range map[string]struct {
		sealed invite.SealedMail
		opens  bool
	}{
		"the largest letter":     {invite.SealedMail{Letter: letter}, true},
		"a reply alone":          {invite.SealedMail{Reply: reply}, true},
		"nothing":                {invite.SealedMail{}, false},
		"a cut letter and reply": {invite.SealedMail{Letter: letter[1:], Reply: reply}, false},
	} {
		if _, err := l.Open(c.sealed); (err == nil) != c.opens {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func FuzzOpenMail(f *testing.F) {
	l := invite.Line{Kind: invite.User, Address: "b1:7443"}
	f.Add(l.SealLetter([]byte("letter")), l.SealReply([]byte("reply")))
	f.Fuzz(func(t *testing.T, letter, reply []byte) {
		mail, err := l.Open(invite.SealedMail{Letter: letter, Reply: reply})
		if err == nil && (string(mail.Letter) != "letter" || (mail.Reply != nil && string(mail.Reply) != "reply")) {
			t.Errorf("accepted %q", mail)
		}
	})
}
