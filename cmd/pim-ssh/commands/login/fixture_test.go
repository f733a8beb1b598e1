package login

import (
	"context"
	"crypto/rand"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"pim-ssh/broker/api/issuer/issuertest"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// computer is a user's machine with a signed policy file and two identity providers. The policy's only broker closes
// every connection, which must not prevent an SSO login.
type computer struct {
	t          *testing.T
	corp       *issuertest.Provider
	github     *issuertest.Actions
	deployment *brokertest.Deployment
	chain      string
	variables  map[string]string
}

// newComputer returns a computer whose policy lets the group corp:dba and the CI job deploy request db-admin. $BROWSER
// logs in as zoe, who is in dba.
func newComputer(t *testing.T, edit func(*computer, *policy.Document)) *computer {
	t.Helper()
	c := &computer{t: t, corp: issuertest.New(t), github: issuertest.NewActions(t), chain: filepath.Join(t.TempDir(), "chain")}
	c.corp.Add(issuertest.User{Name: "zoe", Groups: []string{"dba", "all"}, AMR: []string{"pwd", "mfa"}})
	c.variables = map[string]string{"HOME": t.TempDir(), "XDG_RUNTIME_DIR": t.TempDir(), "BROWSER": c.corp.BrowserCommand(t, "zoe")}
	address := startHangUpServer(t)
	c.deployment = brokertest.New(t, func(doc *policy.Document) {
		b1 := doc.Brokers["b1"]
		role := doc.Roles["db-admin"]
		b1.Address = address
		role.Sudo = nil
		role.Eligible = []policy.Name{"corp:dba", "deploy"}
		doc.Brokers["b1"] = b1
		doc.Roles["db-admin"] = role
		doc.Issuers = map[statement.IssuerName]policy.Issuer{"corp": c.corp.Issuer(), "github": c.github.Issuer()}
		doc.Machines = map[statement.Person]policy.Machine{"deploy": {Issuer: "github", Lasts: 3600,
			Claims: map[string]string{"repository_id": "42", "ref": "refs/heads/main"}}}
		for person, entry := range doc.People {
			entry.Subjects = map[statement.IssuerName]string{"corp": "id-" + string(person)}
			doc.People[person] = entry
		}
		if edit != nil {
			edit(c, doc)
		}
	})
	data, err := client.FormatChainFile(c.deployment.Chain.Proofs())
	c.must(err)
	c.must(os.WriteFile(c.chain, data, 0o600))
	return c
}

// withCorp returns a policy edit that changes the settings of the identity provider corp.
func withCorp(change func(*policy.Issuer)) func(*computer, *policy.Document) {
	return func(_ *computer, doc *policy.Document) {
		corp := doc.Issuers["corp"]
		change(&corp)
		doc.Issuers["corp"] = corp
	}
}

// withTokenClaims returns an edit that changes the claims in the tokens that corp issues.
func withTokenClaims(amend func(issuertest.Claims)) func(*computer, *policy.Document) {
	return func(c *computer, _ *policy.Document) { c.corp.Amend(amend) }
}

func startHangUpServer(t *testing.T) (address string) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			conn.Close()
		}
	}()
	return listener.Addr().String()
}

func (c *computer) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// env returns a cli.Env that writes stdout and stderr to the same file.
func (c *computer) env() *cli.Env {
	output, err := os.CreateTemp(c.t.TempDir(), "")
	c.must(err)
	c.t.Cleanup(func() { output.Close() })
	env := &cli.Env{Stdout: output, Stderr: output, Getenv: func(name string) string { return c.variables[name] },
		Now: time.Now, Random: rand.Reader, UID: os.Getuid()}
	env.OpenTerminal()
	return env
}

// result is the exit code and combined output of a command.
type result struct {
	t      *testing.T
	code   int
	output string
}

func (c *computer) resultOf(env *cli.Env, err error) result {
	env.ShowError(err)
	output, _ := os.ReadFile(env.Stdout.Name())
	return result{c.t, cli.ExitCode(err), string(output)}
}

func (c *computer) run(ctx context.Context, env *cli.Env, command func(*cli.Env) *cobra.Command, args ...string) result {
	cmd := command(env)
	cmd.SilenceErrors = true
	cmd.SilenceUsage = true
	cmd.SetArgs(append([]string{}, args...))
	return c.resultOf(env, cmd.ExecuteContext(ctx))
}

func (c *computer) login(args ...string) result {
	return c.run(c.t.Context(), c.env(), Command, args...)
}

func (r result) want(code int, texts ...string) result {
	r.t.Helper()
	if r.code != code {
		r.t.Fatalf("exit %d, want %d:\n%s", r.code, code, r.output)
	}
	for _, text := range texts {
		if !strings.Contains(r.output, text) {
			r.t.Errorf("no %q in:\n%s", text, r.output)
		}
	}
	return r
}

// signedIn returns the saved SSO login, as a later command would load it.
func (c *computer) signedIn() *policy.SignIn {
	c.t.Helper()
	opened, err := c.env().Offline()
	c.must(err)
	return opened.SignedIn()
}

// files returns the names of all files under the home directory.
func (c *computer) files() (names []string) {
	c.must(filepath.WalkDir(c.variables["HOME"], func(_ string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			names = append(names, entry.Name())
		}
		return err
	}))
	return names
}
