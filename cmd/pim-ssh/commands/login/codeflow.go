package login

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/browser"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/sso"
	"pim-ssh/cmd/pim-ssh/term"
)

// browsing holds the options for the browser step of a login.
type browsing struct {
	port      int // the callback port; 0 lets listen choose
	noBrowser bool
	// maySkip lets the user press Enter to skip the SSO login. This matters when ssh has started pim-ssh: Ctrl-C would
	// kill ssh too, although ssh might still get in with another key.
	maySkip bool
	timeout statement.Seconds // 0 means defaultTimeout
}

const defaultTimeout statement.Seconds = 5 * 60

// codeFlow is one authorization code flow with PKCE.
type codeFlow struct {
	*sso.Provider
	browsing
	nonce  string
	maxAge statement.Seconds // how long ago the user may have authenticated; 0 makes the provider ask again
	fresh  bool              // the user must authenticate again, because they asked to or a role requires it
}

// acceptToken handles the ID token from a login. The returned page or error is shown in the browser.
type acceptToken func(token string) (page string, err error)

var errMFARefused = errors.New("refused the request for MFA")

// run performs the login. If the provider rejects the request for MFA, it retries without, so that the user can still
// use roles that need no MFA. This is safe because only the token decides whether a session counts as MFA.
func (f codeFlow) run(ctx context.Context, env *cli.Env, accept acceptToken) error {
	err := f.attempt(ctx, env, accept, f.mfaParameters())
	if errors.Is(err, errMFARefused) {
		env.Term.Warn("%s; trying again without requesting MFA", err)
		return f.attempt(ctx, env, accept, nil)
	}
	return err
}

func (f codeFlow) attempt(ctx context.Context, env *cli.Env, accept acceptToken, mfa []oauth2.AuthCodeOption) error {
	state := oauth2.GenerateVerifier()
	verifier := oauth2.GenerateVerifier()
	back, err := listen(f.port, state)
	if err != nil {
		return err
	}
	defer back.close()
	if f.port == 0 && !slices.Contains(usualPorts, back.port) {
		env.Term.Warn("ports %v are in use, possibly by other logins; the identity provider may reject port %d", usualPorts, back.port)
	}

	config := f.config(back.address())
	address := config.AuthCodeURL(state, append(slices.Concat(f.parameters(), mfa), oauth2.S256ChallengeOption(verifier))...)
	answer, err := f.await(ctx, env, back, address)
	if err != nil {
		return err
	}

	var page string
	token, err := f.redeem(ctx, config, answer, verifier)
	if code := answer.Get("error"); len(mfa) > 0 && (code == "unmet_authentication_requirements" || code == "invalid_request") {
		err = fmt.Errorf("%s %w: %s", f.Name, errMFARefused, sso.Excerpt(code+" "+answer.Get("error_description")))
	}
	if err == nil {
		page, err = accept(token)
	}
	if err != nil {
		page = "Login failed: " + err.Error() + "."
	}
	back.reply("pim-ssh: " + page + "\nYou can close this page and return to the terminal.")
	return err
}

func (f codeFlow) config(redirect string) *oauth2.Config {
	scopes := append([]string{oidc.ScopeOpenID}, lists.Without(f.Scopes, oidc.ScopeOpenID)...)
	// Without an explicit AuthStyle, oauth2 may send the code twice, and strict providers invalidate it on the first
	// attempt.
	return &oauth2.Config{ClientID: f.Client, ClientSecret: f.ClientSecret, RedirectURL: redirect, Scopes: scopes,
		Endpoint: oauth2.Endpoint{AuthURL: f.Discovery.AuthURL, TokenURL: f.Discovery.TokenURL, AuthStyle: oauth2.AuthStyleInParams}}
}

// await opens the URL in a browser, and returns the query of the provider's redirect. The user can also paste the
// redirect's URL into the terminal.
func (f codeFlow) await(ctx context.Context, env *cli.Env, back *callback, address string) (url.Values, error) {
	var pasted <-chan string
	if term.IsTerminal(env.Stderr) {
		lines, stop := env.Term.PastedLines()
		defer stop()
		pasted = lines
	}

	env.Term.Warn("to log in with %s, open this URL in your browser:\n  %s", f.Name, address)
	var failed <-chan error
	if command := browser.Command(env.Getenv, runtime.GOOS, address); command != nil && !f.noBrowser {
		failed = browser.Start(command)
	}
	if pasted != nil {
		env.Term.Warn("if the browser ends at a page on 127.0.0.1 that does not load, paste that page's URL here and press Enter")
		if f.maySkip {
			env.Term.Warn("to skip the login, press Enter")
		}
	} else if failed == nil {
		printForwardingHint(env, back.port)
	}

	timeout := cmp.Or(f.timeout, defaultTimeout)
	late := time.NewTimer(timeout.Std())
	defer late.Stop()
	for {
		select {
		case answer := <-back.answers:
			back.browserWaits = true
			return answer, nil
		case line := <-pasted:
			if line == "" && f.maySkip {
				return nil, cli.Denied("pim-ssh login", "you skipped the SSO login")
			}
			if answer, ok := back.parsePasted(line); ok {
				return answer, nil
			}
			env.Term.Warn("that is not the URL that this login is waiting for; copy all of the one that starts with %s", back.address())
		case err := <-failed: // keep waiting: explorer.exe and others fail even though they opened the URL
			env.Term.Warn("%s; if no page opened, open the URL yourself", err)
			if pasted == nil {
				printForwardingHint(env, back.port)
			}
		case <-late.C:
			return nil, broker.Refusef(broker.Expired,
				"pim-ssh login; if the identity provider rejected the redirect URI, ask its administrator to register "+back.address(),
				"the browser did not return from %s within %s", f.Name, timeout.Text())
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

func printForwardingHint(env *cli.Env, port int) {
	env.Term.Warn("if your browser is on another computer, first run this there: ssh -N -L %d:127.0.0.1:%d THIS-HOST", port, port)
}

// redeem exchanges the code in the provider's answer for the ID token, and drops the other tokens.
func (f codeFlow) redeem(ctx context.Context, config *oauth2.Config, answer url.Values, verifier string) (string, error) {
	switch {
	case answer.Has("iss") && answer.Get("iss") != f.URL: // RFC 9207: never send a code to a provider that did not issue it
		return "", cli.Denied(checkHint, "the browser returned from %q instead of %s", sso.Excerpt(answer.Get("iss")), f.Name)
	case answer.Has("error"):
		return "", f.refusal("the login", answer.Get("error"), answer.Get("error_description"))
	case answer.Get("code") == "":
		return "", cli.Invalid(checkHint, "the browser returned from %s without an authorisation code", f.Name)
	}

	tokens, err := config.Exchange(oidc.ClientContext(ctx, f.HTTP), answer.Get("code"), oauth2.VerifierOption(verifier))
	var refused *oauth2.RetrieveError
	if errors.As(err, &refused) && refused.ErrorCode != "" {
		return "", f.refusal("the authorisation code that it issued", refused.ErrorCode, refused.ErrorDescription)
	}
	if err != nil {
		return "", f.ExplainError("did not exchange the authorisation code for tokens", err)
	}

	token, _ := tokens.Extra("id_token").(string)
	if token == "" {
		return "", cli.Invalid("ask the identity provider's administrator to allow the openid scope for client "+f.Client, "%s did not return an ID token", f.Name)
	}
	return token, nil
}

// refusal turns an OAuth error response (RFC 6749) into an error with a hint.
func (f codeFlow) refusal(what, code, description string) error {
	said := sso.Excerpt(strings.TrimSuffix(code+": "+description, ": "))
	hint := "send this error to the identity provider's administrator"
	switch code {
	case "server_error", "temporarily_unavailable":
		return sso.ProviderDownError(f.Name, f.URL, errors.New(said))
	case "access_denied":
		hint = "ask the identity provider's administrator whether you are allowed to use client " + f.Client
	case "invalid_client", "unauthorized_client":
		hint = "ask the identity provider's administrator to register client " + f.Client + " as a native, public client that uses the authorisation code flow; " +
			"Google also requires client_secret in the policy"
	case "invalid_scope":
		hint = "ask a steward to correct scopes for this identity provider in the policy"
	}
	return cli.Denied(hint, "%s refused %s: %s", f.Name, what, said)
}
