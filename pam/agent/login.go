package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
	"pim-ssh/certs"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/doctor/finding"
	"pim-ssh/pam/module/wire"
)

// awaitLogin is checkLogin for a grant that may be opening just now. After the wait everything is checked again: the
// grant may have been closed because a policy revision took the account away.
func (a *Agent) awaitLogin(ctx context.Context, account statement.Account, cert *ssh.Certificate) (g ledger.Grant, err error) {
	err = a.retryWhenOpen(ctx, func() error {
		g, err = a.checkLogin(account, cert)
		return err
	})
	return g, err
}

// checkLogin is the whole rule for a login by certificate. The certificate only names a grant and a key: this host
// has proved the grant itself, and checks everything in the certificate against it. With an error it
// returns the grant only if the certificate passed that check: a forged one must accuse nobody.
func (a *Agent) checkLogin(account statement.Account, cert *ssh.Certificate) (ledger.Grant, error) {
	// The certificate names a grant that people's signatures prove, and that has not ended.
	if len(cert.ValidPrincipals) != 1 {
		return ledger.Grant{}, fmt.Errorf("the certificate has %d principals, but a grant's certificate has exactly one", len(cert.ValidPrincipals))
	}
	stem, err := broker.ParsePrincipal(cert.ValidPrincipals[0])
	if err != nil {
		return ledger.Grant{}, fmt.Errorf("the certificate's principal %.60q is not a grant", cert.ValidPrincipals[0])
	}
	g, err := a.ledger.Proved(stem)
	if err != nil {
		return ledger.Grant{}, err
	}

	// The grant gives this account.
	if err := a.checkGivesLogin(g, account); err != nil {
		return ledger.Grant{}, err
	}

	// The certificate is for a key that the holder named, and gives no more than the grant.
	s := a.Snapshot()
	want := certs.Want{Principal: g.Stem.Principal(), Keys: g.Keys, From: g.From, Until: g.Certified,
		CAs: s.Chain.Current().CAKeys(), Extensions: g.Extensions()}
	if err := certs.Check(cert, want, s.Now()); err != nil {
		return ledger.Grant{}, fmt.Errorf("grant %s: %w", g.ID, err)
	}

	// The grant may start something here and now, and the timers that end it exist.
	if err := s.Findings.WhyAccountWithheld(account, g.Grant); err != nil {
		return g, err
	}
	_, err = a.timeLeft(s, g.Grant, finding.Logins)
	return g, err
}

// authCertificate reads sshd's SSH_AUTH_INFO_0, which must be one line: publickey and one certificate.
func authCertificate(info string) (*ssh.Certificate, error) {
	line, rest, _ := strings.Cut(info, "\n")
	method, key, _ := strings.Cut(line, " ")
	if method != "publickey" || rest != "" {
		return nil, errors.New("this account requires a grant, so it accepts exactly one certificate and no other " +
			"authentication method")
	}
	return certs.Parse([]byte(key))
}

func (a *Agent) judgePrincipals(ctx context.Context, q *wire.Principals) (ledger.Grant, error) {
	cert, err := certs.Parse([]byte(q.KeyType + " " + q.Certificate))
	if err != nil {
		return ledger.Grant{}, err
	}
	ca, err := statement.KeyOf(cert.SignatureKey)
	_, blob, _ := strings.Cut(string(ca), " ") // sshd's %K is the base64, with or without a type before it
	if err != nil || q.CA != blob && q.CA != string(ca) {
		return ledger.Grant{}, errors.New("the CA that sshd passed is not the CA that signed the certificate")
	}
	return a.awaitLogin(ctx, statement.Account(q.Account), cert)
}

// groupGrants returns the open grants that put an account into groups here; with onlyJoined, those whose userdb files
// may exist.
func (a *Agent) groupGrants(account statement.Account, onlyJoined bool) []ledger.Grant {
	gives := func(g broker.Grant) bool { return len(g.Groups) > 0 && g.Account == account }
	return slices.DeleteFunc(a.ledger.FindAmong(a.openGrants.forHolder(account), gives), func(g ledger.Grant) bool {
		open, joined := a.windows.state(g.Stem)
		return open == nil || len(open.membership.Groups) == 0 || onlyJoined && !joined
	})
}
