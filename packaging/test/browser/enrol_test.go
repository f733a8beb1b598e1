//go:build browser

package browser

import (
	"strings"
	"testing"

	"pim-ssh/packaging/test/browser/browsertest"
)

// extension is JavaScript that imitates a password manager's browser extension, which replaces the functions of
// navigator.credentials. Its after(name, change) wraps one of those functions, and passes its results through change.
const extension = `
const after = (name, change) => {
	const real = navigator.credentials[name].bind(navigator.credentials);
	navigator.credentials[name] = async (options) => change(await real(options));
};
const fail = (error) => { throw error; };
const denied = () => fail(new Error("Permission denied to access object"));
const plain = ({ response: { attestationObject, clientDataJSON } }, more) => ({ response: { attestationObject, clientDataJSON, ...more } });
let creates = 0, gets = 0;
`

func TestPasskeyEnrolmentCopesWithQuirksOfBrowsersAndPasswordManagers(t *testing.T) {
	d, _ := smallDeployment(t)
	d.startMobileServer()
	browser := browsertest.Start(t, browsertest.Name{Host: mobileHost, Address: d.address})
	const enrolled = "SHA256:"
	for name, c := range map[string]struct {
		script string
		shows  []string // after each tap
	}{
		// https://github.com/dodobrands/WebAuthn.Net/issues/8, https://github.com/passwordless-id/webauthn/issues/50
		"1Password on Firefox denies access to what the getters return": {
			`after("create", (c) => plain(c, { getPublicKey: denied, getAuthenticatorData: denied }))`, []string{enrolled}},
		// https://github.com/keepassxreboot/keepassxc-browser/issues/2061
		"KeePassXC has no getters": {`after("create", plain)`, []string{enrolled}},
		// https://github.com/bitwarden/clients/issues/23069
		"Bitwarden on Firefox throws when it signs": {
			`after("get", () => fail(new ReferenceError("AuthenticatorAssertionResponse is not defined")))`,
			[]string{"browser or password manager"}},
		"an extension rejects without an error": {`after("create", () => fail())`, []string{"browser or password manager"}},
		"the browser reports an unsupported algorithm": {
			`after("create", () => fail(new DOMException("", "NotSupportedError")))`, []string{"only RS256"}},
		// https://github.com/koesie10/webauthn-demo/issues/3
		"Windows offers only security keys, and the user cancels": {
			`after("create", () => fail(new DOMException("", "NotAllowedError")))`, []string{"only RS256"}},
		"the browser wants a new tap for the trial": {
			`after("create", (c) => creates++ ? denied() : c);
			after("get", (c) => gets++ ? c : fail(new DOMException("", "NotAllowedError")))`, []string{"Test passkey", enrolled}},
		"the first passkey signs wrongly, and a second one works": {
			`after("get", (c) => { if (!gets++) new Uint8Array(c.response.signature)[10] ^= 1; return c; })`,
			[]string{"hosts would reject", enrolled}},
	} {
		t.Run(name, func(t *testing.T) {
			phone := browser.Phone(t, d.passkey) // the trial must not use this older passkey
			phone.Open(d.invite())
			browsertest.Eval[bool](phone, "{"+extension+c.script+"}; true")
			for _, want := range c.shows {
				browsertest.Eval[bool](phone, `document.querySelector("#enrol").click(); true`)
				phone.Wait(`!document.querySelector("[aria-busy]")`)
				if got := phone.Text(); !strings.Contains(got, want) || (want != enrolled && strings.Contains(got, enrolled)) {
					t.Fatalf("want %q, but the page shows %q", want, got)
				}
			}
		})
	}
}
