package mobile

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/fxamacker/cbor/v2"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
	"pim-ssh/packaging/test/wait"
)

func coseKey(key *ecdsa.PublicKey) []byte {
	point := must(key.Bytes())
	return must(cbor.Marshal(map[int]any{1: 2, 3: -7, -1: 1, -2: point[1:33], -3: point[33:]}))
}

func coseKeyOf(key signtest.Passkey) []byte {
	return coseKey(key.PublicKey().(ssh.CryptoPublicKey).CryptoPublicKey().(*ecdsa.PublicKey))
}

// attestation returns the attestation object that navigator.credentials.create would return. See
// https://www.w3.org/TR/webauthn-2/#sctn-attestation.
func attestation(key signtest.Passkey, public []byte) []byte {
	party := sha256.Sum256([]byte(key.Key().RelyingParty()))
	data := slices.Concat(party[:], []byte{key.Flags | 0x40}, make([]byte, 4+16), []byte("\x00\x02id"), public)
	return must(cbor.Marshal(map[string]any{"fmt": "none", "attStmt": map[string]any{}, "authData": data}))
}

func (p *phone) create(link string, public []byte) reply {
	p.t.Helper()
	browser := fmt.Appendf(nil, `{"type":"webauthn.create","challenge":%q,"origin":%q}`,
		base64.RawURLEncoding.EncodeToString(p.post(link+"/draft", nil).Challenge), p.key.Origin)
	return p.post(link+"/trial", url.Values{"attestation": inBase64(attestation(p.key, public)), "client": inBase64(browser)})
}

func (p *phone) enrol(link string) reply {
	p.t.Helper()
	trial := p.create(link, coseKeyOf(p.key))
	if trial.Challenge == nil {
		return trial
	}
	return p.sign(link, trial)
}

// laptop returns the CLI's connection for a user who signs with this SSH key.
func (s *site) laptop(person statement.Person, key ssh.Signer) *cli.Connection {
	env := s.env()
	env.Stdout = env.Stderr
	env.Now = s.now
	env.OpenTerminal()
	config := client.Config{Dir: filepath.Join(s.t.TempDir(), "state"), Person: person, Signer: key, Now: s.now}
	return &cli.Connection{Env: env, Client: must(client.Join(config, must(os.ReadFile(s.settings.Chain))))}
}

func TestEnrolledPasskeyWorksOnlyOnceListedInPolicy(t *testing.T) {
	s := newSite(t, nil)
	laptop := s.laptop("gwen", s.Keys["gwen"])
	done := make(chan error, 1)
	go func() { done <- addPasskey(t.Context(), laptop, s.transport()) }()
	printed := func() string { return string(must(os.ReadFile(laptop.Stderr.Name()))) }
	pattern := regexp.MustCompile(`(/enrol/\S+)\n`)
	wait.For(t, "the link is printed", func() bool {
		select {
		case err := <-done:
			t.Fatal(err)
		default:
		}
		return pattern.MatchString(printed())
	})
	link := pattern.FindStringSubmatch(printed())[1]
	gwen := s.phone("gwen")
	key := gwen.key.Key()
	wantText(t, gwen.get(link), "gwen", `id="enrol"`)
	wantText(t, gwen.enrol(link).Fingerprint, key.Fingerprint())
	s.must(<-done)
	wantText(t, printed(), string(key)+"\n", key.Fingerprint(), "pim-ssh user add gwen --passkey")
	wantText(t, s.phone("mallory").enrol(link).Message, errNoInvitation.Error())
	wantText(t, gwen.get(link), "!gwen")

	wantText(t, gwen.tap("/sign-in", nil).Message, errUnlisted.Error())
	s.listPasskeys("gwen", key)
	gwen.tap("/sign-in", nil)
	wantText(t, gwen.get("/"), "No requests are waiting for you")
}

func TestOnlyAKeyInThePolicyCanCreateAPasskeyEnrolmentLink(t *testing.T) {
	s := newSite(t, nil)
	invite := func(key ssh.Signer, code string) (io.ReadCloser, error) {
		return openInvitation(t.Context(), s.laptop("gwen", key), s.transport(), code)
	}
	_, err := invite(s.Keys["mallory"], "first")
	wantText(t, fmt.Sprint(err), errNoInviter.Error())
	first := must(invite(s.Keys["gwen"], "first"))
	second := must(invite(s.Keys["gwen"], "second"))
	defer first.Close()
	defer second.Close()
	if got := must(io.ReadAll(first)); len(got) > 0 {
		t.Errorf("the older command got %s", got)
	}
	gwen := s.phone("gwen")
	wantText(t, gwen.get("/enrol/first"), errNoInvitation.Error()[1:])
	gwen.key.Origin += ":8443"
	wantText(t, gwen.enrol("/enrol/second").Message, "a different site")
	gwen.key.Flags = signtest.Presence
	wantText(t, gwen.enrol("/enrol/second").Message, "does not verify the user")
	gwen.key = signtest.NewPasskey("gwen", "https://other.example")
	wantText(t, gwen.enrol("/enrol/second").Message, "a different site")

	s.skew.Store(600)
	_, err = invite(s.Keys["gwen"], "third")
	wantText(t, fmt.Sprint(err), "server's clock")
}

func TestAPasskeyThatHostsWouldRejectIsNotEnrolled(t *testing.T) {
	s := newSite(t, nil)
	terminal := must(openInvitation(t.Context(), s.laptop("gwen", s.Keys["gwen"]), s.transport(), "code"))
	defer terminal.Close()
	const link, rejected = "/enrol/code", "hosts would reject"
	gwen := s.phone("gwen")
	for want, public := range map[string]map[int]any{
		"RS256":              {1: 3, 3: -257, -1: make([]byte, 256), -2: []byte{1, 0, 1}},
		"does not use ES256": {1: 1, 3: -8, -1: 6, -2: make([]byte, 32)},
		"cannot be read":     {1: 2, 3: -7, -1: 1, -2: make([]byte, 32), -3: make([]byte, 32)},
	} {
		wantText(t, gwen.create(link, must(cbor.Marshal(public))).Message, want, "security key")
	}

	trial := gwen.create(link, append(coseKeyOf(gwen.key), "\xa1\x6bcredProtect\x02"...))
	for name, change := range map[string]func(*signtest.Passkey){
		"another key signs":                  func(k *signtest.Passkey) { *k = brokertest.Passkey("bob") },
		"it does not verify the user":        func(k *signtest.Passkey) { k.Flags = signtest.Presence },
		"it keeps the flags of its creation": func(k *signtest.Passkey) { k.Flags |= 0x40 },
		"it names another port":              func(k *signtest.Passkey) { k.Origin += ":8443" },
		"it claims to be in a frame":         func(k *signtest.Passkey) { k.After = `,"crossOrigin":true}` },
	} {
		faulty := s.phone("gwen")
		change(&faulty.key)
		if got := faulty.sign(link, trial); !strings.Contains(got.Message, rejected) {
			t.Errorf("%s: %+v", name, got)
		}
	}
	wantText(t, gwen.enrolWithSortedClientData(link).Message, rejected)
	wantText(t, gwen.sign(link, reply{Challenge: trial.Challenge}).Message, errNoTicket.Error())

	wantText(t, gwen.sign(link, trial).Fingerprint, gwen.key.Key().Fingerprint())
	wantText(t, string(must(io.ReadAll(terminal))), string(gwen.key.Key()))
}

// enrolWithSortedClientData signs correctly, but orders the fields in a way that hosts do not accept:
// https://github.com/keepassxreboot/keepassxc/issues/12116.
func (p *phone) enrolWithSortedClientData(link string) reply {
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	trial := p.create(link, coseKey(&key.PublicKey))
	authenticator, _, _ := p.key.Get(nil)
	browser := fmt.Appendf(nil, `{"challenge":%q,"crossOrigin":false,"origin":%q,"type":"webauthn.get"}`,
		base64.RawURLEncoding.EncodeToString(trial.Challenge), p.key.Origin)
	hash := sha256.Sum256(browser)
	signed := sha256.Sum256(slices.Concat(authenticator, hash[:]))
	return p.post(link, url.Values{"ticket": {trial.Ticket}, "authenticator": inBase64(authenticator), "client": inBase64(browser),
		"signature": inBase64(must(ecdsa.SignASN1(rand.Reader, key, signed[:])))})
}

func FuzzCredential(f *testing.F) {
	bob := brokertest.Passkey("bob")
	f.Add(attestation(bob, coseKeyOf(bob)))
	f.Fuzz(func(t *testing.T, data []byte) {
		key, id, err := parseCredential(data, brokertest.Page)
		if err == nil && (key.RelyingParty() != brokertest.Page.Host() || len(id) == 0) {
			t.Errorf("took %s", key)
		}
	})
}

func TestPrintedAddPasskeyCommandIsNotWrapped(t *testing.T) {
	s := newSite(t, nil)
	laptop := s.laptop("gwen", s.Keys["gwen"])
	var screen strings.Builder
	laptop.Term = term.New(&screen, &screen, term.Options{WrapMessages: 80})
	key := s.phone("gwen").key.Key()
	s.must(printPasskey(laptop, key))
	wantText(t, screen.String(), `pim-ssh user add gwen --passkey "`+string(key)+`"`)
}
