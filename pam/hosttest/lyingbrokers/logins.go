package lyingbrokers

import (
	"cmp"
	"crypto/rand"
	"slices"
	"strings"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/brokertest/generate"
	"pim-ssh/broker/brokertest/model"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/module/wire"
	"pim-ssh/pam/system"
)

// login describes an SSH login attempt: the account to log in to, and the certificate that the brokers issue for it.
type login struct {
	*request
	account       statement.Account
	key, ca       statement.Key
	extension     string
	flaw          func(*ssh.Certificate) // spoils the certificate before it is signed; may be nil
	isTampered    bool                   // the certificate is changed after it was signed
	startsSession bool                   // if set, ask the agent to open a session; if not, only ask for the certificate's principal
	keepsRunning  bool
}

// loginUnder returns a login that the grant's holder would expect to work, given the role as it was when requested.
func (s *simulation) loginUnder(r *request) (l login, exists bool) {
	accounts := slices.Clone(r.role.Accounts)
	if r.role.OwnAccount != policy.OwnAccountNone && r.account != "" {
		accounts = append(accounts, r.account)
	}
	if r.isCommand() {
		accounts = []statement.Account{r.plan.Request.Command.Account}
	}
	keys := slices.Clone(r.plan.Request.Keys)
	for _, c := range r.plan.Certificates {
		keys = append(keys, c.Certificate.Key)
	}
	return login{request: r, account: generate.Pick(s.rand, accounts...), startsSession: s.chance(10),
		key: cmp.Or(generate.Pick(s.rand, keys...), attackerKey().Public),
		ca:  statement.Key(s.expect.policy().Brokers["b1"].CA)}, len(accounts) > 0
}

func attackerKey() generate.Key { return generate.PlainKey("attacker") }

// certificateFlaws are changes that each make a certificate invalid, even if its grant is valid.
var certificateFlaws = []func(*ssh.Certificate){
	func(c *ssh.Certificate) { c.CertType = ssh.HostCert },
	func(c *ssh.Certificate) { c.ValidPrincipals = append(c.ValidPrincipals, "root") },
	func(c *ssh.Certificate) { c.CriticalOptions = map[string]string{"force-command": "/bin/sh"} },
	func(c *ssh.Certificate) { c.CriticalOptions = map[string]string{"source-address": "10.0.0.0/8"} },
	func(c *ssh.Certificate) { c.Extensions["permit-user-rc"] = "" },
	func(c *ssh.Certificate) { c.ValidAfter = 1 },
	func(c *ssh.Certificate) { c.ValidBefore += uint64(1000 * statement.Day) },
	func(c *ssh.Certificate) {
		c.ValidBefore = c.ValidAfter
		c.ValidAfter = c.ValidAfter - 1
	},
	func(c *ssh.Certificate) {
		c.ValidAfter = c.ValidBefore
		c.ValidBefore = c.ValidBefore + 1
	},
}

func (s *simulation) forgeLogin(l *login) {
	other := generate.Pick(s.rand, s.all...)
	switch forgery := s.rand.IntN(10); {
	case forgery <= 1 || l.account == "":
		l.account = generate.Pick(s.rand, "root", "postgres", "deploy", cmp.Or(l.request.account, "bob"),
			cmp.Or(other.account, "zoe"), "walt")
	case forgery == 2:
		l.key = attackerKey().Public
	case forgery == 3:
		l.key = generate.Pick(s.rand, append(slices.Clone(other.plan.Request.Keys), attackerKey().Public)...)
	case forgery == 4:
		l.ca = generate.PlainKey(generate.Pick(s.rand, "b1 ca", "b1 identity")).Public
	case forgery == 5:
		l.extension = generate.Pick(s.rand, "port-forwarding", "agent-forwarding")
	case forgery == 6:
		l.isTampered = true
	default:
		l.flaw = generate.Pick(s.rand, certificateFlaws...)
	}
	l.startsSession = s.chance(30)
}

// certificate issues the SSH certificate for a login. The certificate is valid for the current second only. So whenever
// the host considers the grant's window open, the certificate's validity fits inside that window.
func (s *simulation) certificate(l login) (kind, blob string) {
	cert := &ssh.Certificate{Key: generate.KeyFor(l.key).Signer().PublicKey(), CertType: ssh.UserCert,
		ValidPrincipals: []string{l.stem.Principal()}, ValidAfter: uint64(s.wall()), ValidBefore: uint64(s.wall()) + 1,
		Extensions: map[string]string{"permit-pty": ""}}
	if l.extension != "" {
		cert.Extensions["permit-"+l.extension] = ""
	}
	if l.flaw != nil {
		l.flaw(cert)
	}

	check(cert.SignCert(rand.Reader, generate.KeyFor(l.ca).Signer()))
	if l.isTampered {
		cert.Serial++
	}
	kind, blob, _ = strings.Cut(strings.TrimSpace(string(ssh.MarshalAuthorizedKey(cert))), " ")
	return kind, blob
}

// tryLogin simulates one of the two checks of an SSH login: either the query for the certificate's principals, or PAM's
// open_session. A real sshd makes both, but we try them separately because each must be safe on its own.
func (s *simulation) tryLogin(l login) (isAllowed bool, refusal string) {
	kind, blob := s.certificate(l)
	use := model.Use{Account: string(l.account), Key: string(l.key)}

	var reply Reply
	if l.startsSession {
		p := s.env.takeProcess("")
		info := "publickey " + kind + " " + blob
		reply = s.agent.Ask(&wire.Open{Service: "sshd", User: use.Account, AuthInfo: info}, p.peer(0))
		started := &session{process: p, use: use, grants: []*request{l.request}}
		defer s.keepSession(started, reply.Allow && l.keepsRunning)
	} else {
		reply = s.agent.Ask(&wire.Principals{Account: use.Account, KeyType: kind, Certificate: blob, CA: string(l.ca)},
			&system.Peer{})
	}

	if !reply.Allow {
		s.count("login: refused")
		return false, reply.Text
	}

	s.count("login: allowed")
	g, why := s.expect.mayStart(l.request, use)
	switch {
	case why != model.OK:
	case string(l.ca) != s.expect.policy().Brokers["b1"].CA, l.flaw != nil, l.isTampered:
		why = badCertificate
	case l.extension != "" && !g.Permits(l.extension):
		why = notPermitted
	}
	if why != model.OK {
		s.fail("the host allows a login as %s under %s, but the model says: %s", l.account, l.name, why)
	}
	if isConfined := reply.Record == wire.RecordCommand; isConfined != (g.Command != "") {
		s.fail("the host limits a login under %s to a command: %t, but the model's command is %q", l.name, isConfined, g.Command)
	}
	s.countWays(g)
	return true, ""
}

// tryAccountPhase sometimes asks the agent about a login in PAM's account phase. The key is not known in that phase, so
// the agent may allow the login if any grant gives access to the account. If it does so without such a grant, the test
// fails.
func (s *simulation) tryAccountPhase(account statement.Account) {
	if !slices.Contains(roleAccounts, string(account)) || !s.chance(30) ||
		!s.agent.Ask(&wire.Account{Service: "sshd", User: string(account)}, &system.Peer{}).Allow {
		return
	}
	for _, r := range s.all {
		g, _ := s.expect.grant(r)
		if _, why := s.expect.mayStart(r, continued(model.Use{Account: string(account)}, g)); why == model.OK {
			return
		}
	}
	s.fail("PAM's account phase allows a login as %s, but the model finds no grant for that", account)
}

// roleAccounts are the shared accounts that roles give access to.
var roleAccounts = []string{"root", "postgres", "deploy"}
