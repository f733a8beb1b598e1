package login

import (
	"context"
	"encoding/pem"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/agent"

	"pim-ssh/broker/api/issuer/issuertest"
	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/sso"
	"pim-ssh/packaging/test/ports"
	"pim-ssh/packaging/test/wait"
)

func TestFirstSSOLoginCreatesKeyThatLaterLoginsReuse(t *testing.T) {
	t.Parallel()
	c := newComputer(t, nil)
	c.login().want(1, "try: pim-ssh login CHAINFILE")
	c.run(t.Context(), c.env(), LogoutCommand).want(0, "you were not logged in")
	c.login(c.chain).want(0, "created an SSH key for you", c.corp.URL+"/authorize?", "\nzoe@corp\n", "uses: corp:dba\n",
		"joined deployment "+c.deployment.Chain.Deployment().String())
	first := c.signedIn()
	info, err := os.Stat(filepath.Join(c.variables["HOME"], ".local/state/pim-ssh", sso.UserKeyFile))
	c.must(err)
	if info.Mode().Perm() != 0o600 {
		t.Errorf("the key has mode %s", info.Mode())
	}

	c.corp.Rotate(t)
	c.corp.Add(issuertest.User{Name: "zoe"})
	c.login("corp").want(0, "corp does not list you in any group that the policy uses")
	if second := c.signedIn(); second.Key != first.Key || len(second.Groups) != 0 {
		t.Errorf("the first sign-in is %+v, and the second %+v", first, second)
	}

	c.run(t.Context(), c.env(), LogoutCommand).want(0, "logged out of corp")
	if c.signedIn() != nil || slices.Contains(c.files(), sso.UserKeyFile) {
		t.Errorf("after logout there are %v", c.files())
	}
	c.run(t.Context(), c.env(), LogoutCommand).want(0, "you were not logged in")
}

func TestLoginPrefersSSHKeyListedInPolicy(t *testing.T) {
	t.Parallel()
	c := newComputer(t, nil)
	c.corp.Add(issuertest.User{Name: "robert", Subject: "id-bob"})
	c.variables["BROWSER"] = c.corp.BrowserCommand(t, "robert")
	c.login(c.chain).want(0, "\nbob\n", "so you only get the roles of your groups at corp")

	c.startAgent("bob")
	c.login().want(0, "\nbob\n")
	if !c.signedIn().Listed {
		t.Errorf("with bob's key in the ssh-agent: %+v", c.signedIn())
	}

	c.variables["BROWSER"] = c.corp.BrowserCommand(t, "zoe")
	c.login().want(3, "the key belongs to bob", "subject id-zoe", "from the identity provider's administrator")
	if c.signedIn().Person != "bob" {
		t.Errorf("zoe's token replaced bob's: %+v", c.signedIn())
	}
}

func (c *computer) startAgent(person statement.Person) {
	keys := agent.NewKeyring()
	c.must(keys.Add(agent.AddedKey{PrivateKey: c.deployment.PrivateKeys[person]}))
	c.variables["SSH_AUTH_SOCK"] = filepath.Join(c.t.TempDir(), "agent")
	listener, err := net.Listen("unix", c.variables["SSH_AUTH_SOCK"])
	c.must(err)
	c.t.Cleanup(func() { listener.Close() })
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go agent.ServeAgent(keys, conn)
		}
	}()
}

func TestLoginRemembersKeyGivenWithKeyFlag(t *testing.T) {
	t.Parallel()
	c := newComputer(t, nil)
	private, key, err := client.NewKey(c.env().Random)
	c.must(err)
	block, err := ssh.MarshalPrivateKey(private, "")
	c.must(err)
	path := filepath.Join(t.TempDir(), "id")
	c.must(os.WriteFile(path, pem.EncodeToMemory(block), 0o600))
	for _, args := range [][]string{{c.chain, "--key", path}, {}} {
		c.login(args...).want(0)
		if c.signedIn().Key != key {
			t.Errorf("login %v took another key", args)
		}
	}
	c.run(t.Context(), c.env(), LogoutCommand).want(0)
	_, err = os.Stat(path)
	c.must(err)
}

func TestLoginReauthenticatesIfSSOSessionWouldEndBeforeGrant(t *testing.T) {
	t.Parallel()
	c := newComputer(t, nil)
	c.login(c.chain).want(0)
	window := c.deployment.Chain.Current().Roles["db-admin"].Longest.Std()
	onDemand := func(need client.SignInNeed) func() {
		return func() {
			connection, err := c.env().Offline()
			c.must(err)
			c.must(OnDemand(t.Context(), connection, need))
		}
	}
	for name, test := range map[string]struct {
		age       time.Duration
		signIn    func()
		asksAgain bool
	}{
		"an hour old":                    {time.Hour, func() { c.login().want(0) }, false},
		"an hour old, with --fresh":      {time.Hour, func() { c.login("--fresh").want(0) }, true},
		"seconds old, with --fresh":      {3 * time.Second, func() { c.login("--fresh").want(0) }, true},
		"room for a window, but no wait": {24*time.Hour - window - time.Minute, func() { c.login().want(0) }, true},
		"a request that fits":            {time.Hour, onDemand(client.SignInNeed{Left: 3600}), false},
		"a request for late tonight":     {time.Hour, onDemand(client.SignInNeed{Left: 23 * 3600}), true},
	} {
		before := time.Now().Add(-test.age)
		c.corp.Add(issuertest.User{Name: "zoe", AuthTime: before})
		test.signIn()
		if asked := c.signedIn().At != statement.TimeOf(before); asked != test.asksAgain {
			t.Errorf("%s: asked again: %v", name, asked)
		}
	}
}

func TestLoginSendsTheClientSecretOfThePolicy(t *testing.T) {
	t.Parallel()
	c := newComputer(t, withCorp(func(corp *policy.Issuer) { corp.ClientSecret = "for everybody" }))
	c.corp.RequireSecret("another")
	c.login(c.chain).want(3, "invalid_client", "client_secret")
	c.corp.RequireSecret("for everybody")
	c.login(c.chain).want(0)
}

func TestFailedLoginExplainsWhyAndSavesNoSession(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		edit func(*computer, *policy.Document)
		args []string
		code int
		says string
	}{
		"a leaver":        {func(c *computer, _ *policy.Document) { c.corp.Remove("zoe") }, nil, 3, "corp refused the login: access_denied"},
		"a dropped nonce": {withTokenClaims(func(c issuertest.Claims) { delete(c, "nonce") }), nil, 3, "was not issued for key"},
		"a session that is over": {withTokenClaims(func(c issuertest.Claims) { c["auth_time"] = time.Now().AddDate(0, 0, -2).Unix() }),
			nil, 6, "corp ignored max_age"},
		"keys of somebody else": {func(c *computer, doc *policy.Document) {
			withCorp(func(corp *policy.Issuer) {
				corp.KeysURL = c.github.KeysURL
				corp.CA = corp.CA + c.github.CA
			})(c, doc)
		}, nil, 3, "does not list the key that signed the token"},
		"another CA": {func(c *computer, doc *policy.Document) {
			withCorp(func(corp *policy.Issuer) { corp.CA = c.github.CA })(c, doc)
		}, nil, 3, "cannot verify the TLS certificate of corp"},
		"the provider is down": {func(c *computer, _ *policy.Document) { c.corp.Down() }, nil, 69, "keys listed in the policy still work"},
		"nobody comes back":    {nil, []string{"--no-browser", "--timeout", "1s"}, 6, "ssh -N -L"},
		"a key that is gone":   {nil, []string{"--key", "/no/key"}, 1, "cannot read the key"},
		"no port":              {nil, []string{"--port", "70000"}, 2, "between 1 and 65535"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newComputer(t, test.edit)
			c.login(append(test.args, c.chain)...).want(test.code, test.says)
			if slices.Contains(c.files(), "sign-in") || slices.Contains(c.files(), "chain") {
				t.Errorf("it saved %v", c.files())
			}
		})
	}
}

func TestSSOOutageKeepsSessionAndDoesNotSuggestBreakGlass(t *testing.T) {
	t.Parallel()
	c := newComputer(t, nil)
	c.login(c.chain).want(0)
	c.corp.Down()
	down := c.login().want(69, "identity provider corp at "+c.corp.URL+" is down")
	if c.signedIn() == nil || strings.Contains(down.output, "break-glass") {
		t.Errorf("signed in: %v, after:\n%s", c.signedIn(), down.output)
	}
}

func TestLoginListsIdentityProvidersIfChoiceIsMissingOrUnknown(t *testing.T) {
	t.Parallel()
	c := newComputer(t, func(c *computer, doc *policy.Document) { doc.Issuers["partner"] = issuertest.New(t).Issuer() })
	c.login(c.chain).want(2, "several identity providers", "try: pim-ssh login corp")
	c.login("copr", c.chain).want(4, "unknown identity provider copr")
	c.login("github", c.chain).want(1, "only workload identities can use it")
	c.login("corp").want(1, "signed policy file")
	c.login("corp", c.chain).want(0)
	c.login("Corp").want(4, "unknown identity provider Corp; the policy has corp,github,partner")
	c.login("zoe@corp").want(4, "unknown identity provider zoe@corp; the policy has corp")
	c.login("./chain").want(1, "signed policy file")
}

// startLogin starts login --no-browser. It returns the URL that the command prints, and a channel for its result.
func (c *computer) startLogin(ctx context.Context, args ...string) (*url.URL, <-chan result) {
	return c.startLoginAndWaitFor(ctx, "", append(args, "--no-browser")...)
}

// startLoginAndWaitFor is like startLogin, but does not add --no-browser. It also waits until the command has printed
// text.
func (c *computer) startLoginAndWaitFor(ctx context.Context, text string, args ...string) (*url.URL, <-chan result) {
	env := c.env()
	ended := make(chan result, 1)
	go func() { ended <- c.run(ctx, env, Command, append(args, c.chain)...) }()
	var printed *url.URL
	wait.For(c.t, "login prints its URL", func() bool {
		output, _ := os.ReadFile(env.Stdout.Name())
		for word := range strings.FieldsSeq(string(output)) {
			if address, err := url.Parse(word); err == nil && address.Query().Has("state") && strings.Contains(string(output), text) {
				printed = address
				return true
			}
		}
		if len(ended) > 0 {
			c.t.Fatal((<-ended).output)
		}
		return false
	})
	return printed, ended
}

func (c *computer) browse(address, want string) {
	c.t.Helper()
	if page, err := c.corp.Browse("zoe", address); !strings.Contains(page, want) {
		c.t.Errorf("the browser shows %q (%v), want %q", page, err, want)
	}
}

func TestLoginAcceptsOnlyCallbackWithMatchingOAuthState(t *testing.T) {
	t.Parallel()
	c := newComputer(t, nil)
	address, ended := c.startLogin(t.Context())
	query := address.Query()
	other := *address
	if query.Get("code_challenge_method") != "S256" || !strings.HasPrefix(query.Get("redirect_uri"), "http://127.0.0.1:") {
		t.Errorf("it asks with %v", query)
	}
	c.browse(query.Get("redirect_uri")+"?error=access_denied", "not the login that your terminal is waiting for")
	query.Set("state", "of another sign-in")
	other.RawQuery = query.Encode()
	c.browse(other.String(), "not the login that your terminal is waiting for")
	c.browse(address.String(), "You are logged in as zoe@corp.")
	(<-ended).want(0)
}

func TestLoginFailureIsShownInBrowser(t *testing.T) {
	t.Parallel()
	c := newComputer(t, nil)
	for answer, want := range map[string]string{
		"code=1&iss=https://other.example": `the browser returned from "https://other.example"`,
		"code=made-up":                     "corp refused the authorisation code that it issued: invalid_grant",
		"":                                 "the browser returned from corp without an authorisation code",
		"error=temporarily_unavailable":    "identity provider corp at",
	} {
		address, ended := c.startLogin(t.Context())
		query := address.Query()
		c.browse(query.Get("redirect_uri")+"?state="+query.Get("state")+"&"+answer, "Login failed: "+want)
		if r := <-ended; r.code == 0 {
			t.Errorf("%s: %s", answer, r.output)
		}
	}
}

func TestCtrlCEndsLoginAndFreesItsPort(t *testing.T) {
	c := newComputer(t, nil)
	port, err := ports.Reserve()
	c.must(err)
	other, err := net.Listen("tcp", "127.0.0.1:"+port)
	c.must(err)
	c.login(c.chain, "--port", port).want(1, "cannot listen for the browser")
	other.Close()
	ctx, interrupt := context.WithCancelCause(t.Context())
	_, ended := c.startLogin(ctx, "--port", port)
	interrupt(cli.ErrInterrupted)
	(<-ended).want(1, "interrupted", "-L "+port+":127.0.0.1:"+port)
	c.login(c.chain, "--port", port).want(0)
}
