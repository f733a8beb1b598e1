package mobile

import (
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
	"pim-ssh/cmd/pim-ssh/cli"
)

// create does what navigator.credentials.create does.
func create(key signtest.Passkey, challenge []byte) credential {
	party := sha256.Sum256([]byte(key.Key().RelyingParty()))
	return credential{append(party[:], key.Flags, 0, 0, 0, 0),
		fmt.Appendf(nil, `{"type":"webauthn.create","challenge":%q,"origin":%q}`, base64.RawURLEncoding.EncodeToString(challenge), key.Origin),
		must(x509.MarshalPKIXPublicKey(key.PublicKey().(ssh.CryptoPublicKey).CryptoPublicKey()))}
}

func (p *phone) enrol(link string) reply {
	p.t.Helper()
	made := create(p.key, p.post(link+"/draft", nil).Challenge)
	return p.post(link, url.Values{"authenticator": inBase64(made.authenticatorData), "client": inBase64(made.clientData),
		"key": inBase64(made.publicKey)})
}

// laptop is the command line of a person who signs with a key.
func (s *site) laptop(person statement.Person, key ssh.Signer) *cli.Connection {
	env := s.env()
	env.Stdout, env.Now = env.Stderr, s.now
	env.OpenTerminal()
	config := client.Config{Dir: filepath.Join(s.t.TempDir(), "state"), Person: person, Signer: key, Now: s.now}
	return &cli.Connection{Env: env, Client: must(client.Join(config, must(os.ReadFile(s.settings.Chain))))}
}

func TestEnrolledPasskeyCountsOnceTheStewardsListIt(t *testing.T) {
	s := newSite(t, nil)
	laptop, done := s.laptop("gwen", s.Keys["gwen"]), make(chan error, 1)
	go func() { done <- addPasskey(t.Context(), laptop, s.transport()) }()
	printed := func() string { return string(must(os.ReadFile(laptop.Stderr.Name()))) }
	link := ""
	for pattern := regexp.MustCompile(`(/enrol/\S+)\n`); link == ""; {
		select {
		case err := <-done:
			t.Fatal(err)
		case <-time.After(10 * time.Millisecond):
		}
		if found := pattern.FindStringSubmatch(printed()); found != nil {
			link = found[1]
		}
	}
	gwen := s.phone("gwen")
	key := gwen.key.Key()
	wantText(t, gwen.get(link), "gwen", `id="enrol"`)
	wantText(t, gwen.enrol(link).Fingerprint, key.Fingerprint())
	s.must(<-done)
	wantText(t, printed(), string(key)+"\n", key.Fingerprint(), "pim-ssh policy person")
	wantText(t, s.phone("mallory").enrol(link).Message, errNoInvitation.Error())
	wantText(t, gwen.get(link), "!gwen")

	wantText(t, gwen.tap("/sign-in", nil).Message, errUnlisted.Error())
	s.listPasskeys("gwen", key)
	gwen.tap("/sign-in", nil)
	wantText(t, gwen.get("/"), "No requests are waiting for you")
}

func TestOnlyAListedKeyInvitesAndOnlyItsNewestLinkWorks(t *testing.T) {
	s := newSite(t, nil)
	invite := func(key ssh.Signer, code string) (io.ReadCloser, error) {
		return openInvitation(t.Context(), s.laptop("gwen", key), s.transport(), code)
	}
	_, err := invite(s.Keys["mallory"], "first")
	wantText(t, fmt.Sprint(err), errNoInviter.Error())
	first, second := must(invite(s.Keys["gwen"], "first")), must(invite(s.Keys["gwen"], "second"))
	defer first.Close()
	defer second.Close()
	if got := must(io.ReadAll(first)); len(got) > 0 {
		t.Errorf("the older command got %s", got)
	}
	gwen := s.phone("gwen")
	wantText(t, gwen.get("/enrol/first"), errNoInvitation.Error()[1:])
	gwen.key.Flags = signtest.Presence
	wantText(t, gwen.enrol("/enrol/second").Message, "does not verify the user")
	gwen.key = signtest.NewPasskey("gwen", "https://other.example")
	wantText(t, gwen.enrol("/enrol/second").Message, "a different site")

	s.skew.Store(600)
	_, err = invite(s.Keys["gwen"], "third")
	wantText(t, fmt.Sprint(err), "server's clock")
}

func FuzzCredential(f *testing.F) {
	challenge := []byte("challenge")
	good := create(brokertest.Passkey("bob"), challenge)
	f.Add(good.authenticatorData, good.clientData, good.publicKey)
	f.Fuzz(func(t *testing.T, authenticatorData, clientData, publicKey []byte) {
		key, err := credential{authenticatorData, clientData, publicKey}.passkey(brokertest.Page, challenge)
		if err == nil && key.RelyingParty() != brokertest.Page.Host() {
			t.Errorf("took %s", key)
		}
	})
}
