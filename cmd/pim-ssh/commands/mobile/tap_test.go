package mobile

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestAndroidPasskeyWorksEvenThoughItEscapesSlashesInItsOrigin(t *testing.T) {
	s := newSite(t, nil)
	_, link := s.fileRequest("db-admin", "INC-42 replica lag")
	bob := s.phone("bob")
	bob.key.Origin = `https:\/\/` + brokertest.Page.Host()
	bob.key.After = `,"androidPackageName":"com.android.chrome"}`
	wantText(t, bob.tap("/sign-in", nil).Message, "Hello, bob")
	bob.tap("/sign-in", nil)
	wantText(t, bob.press(link, "approve"), "Approved by you")

	bob.key.Origin = `https:\/\/sub.` + brokertest.Page.Host()
	wantText(t, bob.press(link, "revoke"), "the mobile approval server in the policy is")
}

// The page has no button for these, but whoever controls it drafts what they like.
func TestPasskeyCannotWithdrawRequestOrReturnGrant(t *testing.T) {
	s := newSite(t, func(doc *policy.Document) { brokertest.AddPasskeys(doc, "alice") })
	granted, grant := s.fileRequest("db-admin", "INC-42 replica lag")
	s.file(s.Approve("carol", granted, nil))
	_, request := s.fileRequest("root", "INC-42 the disk of db1 is full")
	c := s.page.chain.client("alice")
	for _, end := range []statement.End{{How: statement.Withdraw, Request: strings.TrimPrefix(request, "/r/")},
		{How: statement.Return, Grant: "g-" + strings.TrimPrefix(grant, "/r/r-")}} {
		d := must(c.DraftEnd(end))
		var tap client.Tap
		tap.AuthenticatorData, tap.ClientData, tap.Signature = brokertest.Passkey("alice").Get(d.Challenge())
		_, err := c.File(t.Context(), d, tap)
		wantText(t, fmt.Sprint(err), "a passkey can only be used")
	}
}

func TestKnownBrowserCanLogInEvenWhileStrangersOverloadTheServer(t *testing.T) {
	s := newSite(t, nil)
	bob := s.signedIn("bob")
	for range maxUnauthenticated {
		defer must(takeSlot(t.Context(), s.page.strangers))()
	}
	if got := bob.tap("/sign-in", nil); !got.Reload {
		t.Errorf("%+v", got)
	}
}

func TestPolicyExpiryWarningIsLoggedOnce(t *testing.T) {
	s := newSite(t, nil)
	warnings := 0
	f := follower{newest: must(client.Open(client.Config{Dir: s.settings.State, Warn: func(string, ...any) { warnings++ },
		Now: func() time.Time {
			return s.now().Add(time.Duration(s.Chain.Current().Expires.Sub(s.clock())-statement.Day) * time.Second)
		}}))}
	for range 3 {
		s.must(f.update(t.Context()))
	}
	if warnings != 1 {
		t.Errorf("%d warnings", warnings)
	}
}
