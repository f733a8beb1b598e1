package login

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"pim-ssh/broker/api/issuer/issuertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/sso"
)

// job logs in as a GitHub Actions job whose tokens have these claims.
func (c *computer) job(job sso.Job, claims issuertest.Claims) result {
	for _, variable := range c.github.Job(claims) {
		if name, value, _ := strings.Cut(variable, "="); !strings.HasPrefix(c.variables[name], "wrong:") {
			c.variables[name] = value
		}
	}
	job.ChainFile = c.chain
	job.Role = "db-admin"
	env := c.env()
	_, err := job.SignIn(c.t.Context(), env)
	return c.resultOf(env, err)
}

// withStaging returns a policy edit that adds a second workload identity, staging, which may also request db-admin.
func withStaging(claims map[string]string) func(*computer, *policy.Document) {
	return func(_ *computer, doc *policy.Document) {
		doc.Machines["staging"] = policy.Machine{Issuer: "github", Lasts: 3600, Claims: claims}
		role := doc.Roles["db-admin"]
		role.Eligible = append(role.Eligible, "staging")
		doc.Roles["db-admin"] = role
	}
}

func TestCIJobLogsInAsTheWorkloadIdentityThatMatchesItsClaims(t *testing.T) {
	t.Parallel()
	c := newComputer(t, withStaging(map[string]string{"repository_id": "42", "ref": "refs/heads/next"}))
	var keys []statement.Key
	for ref, machine := range map[string]statement.Person{"refs/heads/main": "deploy", "refs/heads/next": "staging"} {
		c.github.FailNext(1)
		c.job(sso.Job{}, issuertest.Claims{"ref": ref}).want(0, "as workload identity "+string(machine))
		s := c.signedIn()
		if s.Person != machine || slices.Contains(keys, s.Key) || !slices.Contains(c.files(), sso.JobKeyFile) {
			t.Errorf("%s: %+v, after keys %v", ref, s, keys)
		}
		keys = append(keys, s.Key)
	}
}

// A step that is killed after it saved the login, but before it saved the key, leaves no key or an earlier job's key.
func TestCIJobLoginCanBeRetriedIfItsKeyWasNotSaved(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(path string, earlier []byte) error{
		"no key":               func(path string, _ []byte) error { return os.Remove(path) },
		"an earlier job's key": func(path string, earlier []byte) error { return os.WriteFile(path, earlier, 0o600) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newComputer(t, nil)
			c.job(sso.Job{}, nil).want(0)
			path, err := c.env().StatePath(sso.JobKeyFile)
			c.must(err)
			earlier, err := os.ReadFile(path)
			c.must(err)
			c.job(sso.Job{}, nil).want(0)
			c.must(lose(path, earlier))

			repeated, err := sso.Job{ChainFile: c.chain, Role: "db-admin"}.SignIn(t.Context(), c.env())
			c.must(err)
			if _, err := repeated.Keys("").Find(t.Context(), path, []statement.Key{c.signedIn().Key}); err != nil {
				t.Errorf("the repeated step cannot sign with the key of its login: %v", err)
			}
		})
	}
}

func TestCIJobCanGetIDTokenFromExternalCommand(t *testing.T) {
	t.Parallel()
	c := newComputer(t, nil)
	audience := filepath.Join(t.TempDir(), "audience")
	token := filepath.Join(t.TempDir(), "token")
	c.must(errors.Join(syscall.Mkfifo(audience, 0o600), syscall.Mkfifo(token, 0o600)))
	go func() { // a failure here fails the job
		asked, _ := os.ReadFile(audience)
		_ = os.WriteFile(token, []byte(c.github.Token(t, string(asked), issuertest.Claims{"sub": "by command"})), 0)
	}()
	c.job(sso.Job{TokenCommand: `printf %s "$PIM_SSH_AUDIENCE" >` + audience + "; cat " + token}, nil).want(0)
	if s := c.signedIn(); s.Person != "deploy" || s.Subject != "by command" {
		t.Errorf("signed in as %+v", s)
	}
}

func TestRefusedCIJobLoginExplainsWhyAndSavesNoSession(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		edit   func(*computer, *policy.Document)
		job    sso.Job
		claims issuertest.Claims
		code   int
		says   string
	}{
		"another branch":   {claims: issuertest.Claims{"ref": "refs/heads/try"}, code: 3, says: `has the claim ref set to "refs/heads/try"`},
		"a fork":           {claims: issuertest.Claims{"repository_id": "43"}, code: 3, says: "not workload identity deploy"},
		"a fixed audience": {claims: issuertest.Claims{"aud": "https://gitlab.example"}, code: 3, says: "use a key that is listed"},
		"two machines fit": {edit: withStaging(map[string]string{"repository_id": "42"}), code: 2, says: "try: add --machine deploy"},
		"a misspelt name":  {job: sso.Job{Machine: "depoly"}, code: 4, says: "did you mean deploy?"},
		"a command fails":  {job: sso.Job{TokenCommand: "echo no credentials >&2; false"}, code: 1, says: "no credentials"},
		"no JWT":           {job: sso.Job{TokenCommand: "echo token"}, code: 1, says: "not a signed JWT"},
		"another bearer": {edit: func(c *computer, _ *policy.Document) { c.variables["ACTIONS_ID_TOKEN_REQUEST_TOKEN"] = "wrong:" }, code: 1,
			says: "401 Unauthorized"},
		"no TLS": {edit: func(c *computer, _ *policy.Document) { c.variables["ACTIONS_ID_TOKEN_REQUEST_URL"] = "wrong:" }, code: 1, says: "not an https URL"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newComputer(t, test.edit)
			c.job(test.job, test.claims).want(test.code, test.says)
			if len(c.files()) > 0 {
				t.Errorf("it saved %v", c.files())
			}
		})
	}
}

func TestCIJobLoginErrorNamesMissingIDTokenPermission(t *testing.T) {
	t.Parallel()
	c := newComputer(t, nil)
	env := c.env()
	_, err := sso.Job{ChainFile: c.chain, Role: "db-admin"}.SignIn(t.Context(), env)
	c.resultOf(env, err).want(2, "id-token: write")
}

func TestCIJobLoginDoesNotReplaceUsersSSOSession(t *testing.T) {
	t.Parallel()
	c := newComputer(t, nil)
	c.login(c.chain).want(0)
	c.job(sso.Job{}, nil).want(3, "zoe@corp is logged in under this account")
}
