package invite_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"pim-ssh/broker/protocol/invite"
	"pim-ssh/broker/statement"
)

const expires statement.Time = 1_800_000_000

func newJoinCode(t testing.TB, kind invite.Kind, address string) invite.Line {
	t.Helper()
	l, err := invite.New(kind, address, statement.HashOf([]byte("policy")), expires)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func TestJoinCodeNeedsNoShellQuotingAndSurvivesLineWrapping(t *testing.T) {
	for _, address := range []string{"b1:7443", "[fd00::5]:7443", strings.Repeat("b", 53) + ".corp.example:7443"} {
		l := newJoinCode(t, invite.Broker, address)
		text := l.Text()
		if !regexp.MustCompile(`^[a-z0-9.:%]+$`).MatchString(text) || len("pim-hostd join "+text+" --enforce") >= 200 {
			t.Errorf("%s needs quotes, or is too long", text)
		}
		if got, err := invite.Parse(" " + text[:70] + "\r\n  " + text[70:] + "\n"); err != nil || got != l {
			t.Errorf("%s: got %v, %v", text, got, err)
		}
		if shown := fmt.Sprintf("%v %+v %s", l, l, &l); strings.Contains(shown, text[len(text)-30:]) {
			t.Errorf("the secret is shown: %s", shown)
		}
	}
}

func TestJoinCodeRefusesInvalidOrOverlongAddress(t *testing.T) {
	for _, address := range []string{"", "b1", "b1:", ":7443", "b 1:7443", "b1;id:7443",
		strings.Repeat("b", 300) + ":7443"} {
		if _, err := invite.New(invite.Host, address, statement.Hash{}, expires); err == nil {
			t.Errorf("%q is accepted", address)
		}
	}
}

func TestJoinCodeCanHoldTheLongestDNSName(t *testing.T) {
	if text := newJoinCode(t, invite.Broker, strings.Repeat("b.", 126)+"b:65535").Text(); len(text) != invite.MaxLength {
		t.Errorf("the longest line has %d characters", len(text))
	}
}

func TestTruncatedOrMistypedJoinCodeIsRefused(t *testing.T) {
	text := newJoinCode(t, invite.Host, "b1.corp.example:7443").Text()
	for i := range text {
		typo := []byte(text)
		typo[i] ^= 1
		for _, damaged := range []string{text[:i], text[i+1:], string(typo)} {
			if _, err := invite.Parse(damaged); err == nil {
				t.Errorf("%s is accepted", damaged)
			}
		}
	}
}

func TestJoinCodeWithUnknownKindOrExcessWhitespaceIsRefused(t *testing.T) {
	if _, err := invite.New("steward", "b1:7443", statement.Hash{}, expires); err == nil {
		t.Error("an unknown kind is accepted")
	}
	padded := fmt.Sprintf("%-*s", 4*invite.MaxLength, newJoinCode(t, invite.Host, "b1:7443").Text())
	if _, err := invite.Parse(padded); err != nil {
		t.Error(err)
	}
	if _, err := invite.Parse(padded + " "); err == nil {
		t.Error("one space more is accepted")
	}
}

func TestJoinCodeWithoutAddressIsRefused(t *testing.T) {
	if _, err := invite.Parse(strings.Replace(newJoinCode(t, invite.Host, "b1:7443").Text(), "b1:7443.", "", 1)); err == nil {
		t.Error("it is accepted")
	}
}

func TestJoinCodeWorksOnlyForItsCommandAndUntilItExpires(t *testing.T) {
	pool := newJoinCode(t, invite.Pool, "b1:7443")
	if err := pool.Check(invite.Host, expires-1); err != nil {
		t.Error(err)
	}
	if err := pool.Check(invite.Host, expires); err == nil || !strings.Contains(err.Error(), "expired") {
		t.Errorf("at its expiry: %v", err)
	}
	if err := pool.Check(invite.User, expires-1); err == nil || !strings.Contains(err.Error(), "not a user") {
		t.Errorf("for a user: %v", err)
	}
}

func TestDerivedKeysDependOnPurposeAndWholeJoinCode(t *testing.T) {
	l := newJoinCode(t, invite.User, "b1:7443")
	otherPin := l
	otherPin.Pin[0]++
	keys := map[[32]byte]bool{l.Derive("a"): true, l.Derive("b"): true, otherPin.Derive("a"): true,
		newJoinCode(t, invite.User, "b1:7443").Derive("a"): true}
	if len(keys) != 4 || !keys[l.Derive("a")] {
		t.Errorf("%d different keys, want 4", len(keys))
	}
}

func FuzzParse(f *testing.F) {
	f.Add(newJoinCode(f, invite.User, "[fd00::5]:7443").Text())
	f.Fuzz(func(t *testing.T, text string) {
		if l, err := invite.Parse(text); err == nil && l.Text() != strings.Join(strings.Fields(text), "") {
			t.Errorf("%q has a second spelling, %q", text, l.Text())
		}
	})
}
