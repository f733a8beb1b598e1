//go:build browser

package browsertest

import "github.com/chromedp/cdproto/webauthn"

// An Authenticator is a phone's own, in one tab. Its owner agrees to every prompt.
type Authenticator struct {
	tab *Tab
	id  webauthn.AuthenticatorID
}

// Authenticator gives the tab an empty authenticator that keeps discoverable passkeys and verifies its user.
func (tab *Tab) Authenticator() *Authenticator {
	tab.t.Helper()
	call(tab, webauthn.Enable, webauthn.EnableParams{})
	added := call(tab, webauthn.AddVirtualAuthenticator, webauthn.AddVirtualAuthenticatorParams{
		Options: &webauthn.VirtualAuthenticatorOptions{
			Protocol: webauthn.AuthenticatorProtocolCtap2, Transport: webauthn.AuthenticatorTransportInternal,
			HasResidentKey: true, HasUserVerification: true, IsUserVerified: true, AutomaticPresenceSimulation: true,
		}})
	return &Authenticator{tab, added.AuthenticatorID}
}

// Add stores a passkey for a host name. The key is P-256, in PKCS #8.
func (a *Authenticator) Add(host, user string, key []byte) {
	a.tab.t.Helper()
	call(a.tab, webauthn.AddCredential, webauthn.AddCredentialParams{AuthenticatorID: a.id,
		Credential: &webauthn.Credential{CredentialID: []byte(user + "@" + host), IsResidentCredential: true,
			RpID: host, PrivateKey: key, UserHandle: []byte(user)}})
}
