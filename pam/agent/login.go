package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/hostverify"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/text"
	"pim-ssh/certs"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/doctor/finding"
	"pim-ssh/pam/module/wire"
	"pim-ssh/pam/system"
)

// sshd asks three times for one login: pim-principals asks about the certificate (answerPrincipals), PAM's account
// phase about the account (judgeLogin), and open_session about both (openLogin). The last one alone starts something,
// and it relies on neither of the others.

// openLogin decides on a login and, if it is allowed, has moved sshd's process into the grant's unit.
func (a *Agent) openLogin(ctx context.Context, q *wire.Open, p *system.Peer) verdict {
	account := statement.Account(q.User)
	session := system.Session{Process: system.Process{PID: p.PID}, Service: q.Service, Account: account}
	if keys := grantCertificates(q.AuthInfo); len(keys) > 0 && !a.isGrantOnly(account) {
		return a.openOwnLogin(ctx, keys, session, p)
	}
	if a.isPersonal(account) {
		grants, r := a.judgePersonalLogin(account)
		if !r.allow {
			return r
		}
		return a.moveIntoUnit(grants, session, p)
	}
	if a.isExemptLogin(account, q.AuthInfo) {
		return verdict{allow: true}
	}
	cert, err := authCertificate(q.AuthInfo)
	if err != nil {
		return deny(err, a.suggestCommand("", account))
	}
	g, err := a.awaitLogin(ctx, account, cert)
	if err != nil {
		return deny(err, a.suggestCommand("", account)).under(g.Stem)
	}
	session.Record = g.Record
	return a.moveIntoUnit([]ledger.Grant{g}, session, p)
}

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

// answerPrincipals answers sshd's AuthorizedPrincipalsCommand. Also on a host that only observes, a certificate gets a
// principal only when a live grant calls for it: an answer here gives access.
func (a *Agent) answerPrincipals(ctx context.Context, q *wire.Principals, p *system.Peer) wire.Answer {
	g, err := a.judgePrincipals(ctx, q)
	isCatchingUp := err != nil && a.catchUp(ctx)
	if isCatchingUp {
		g, err = a.judgePrincipals(ctx, q)
	}
	if err != nil && a.shouldAskAgain(q, g.Stem, err, isCatchingUp) {
		return wire.Answer{Seconds: 1} // pim-principals asks again
	}
	if err != nil {
		return wire.Answer{Text: a.reportRefusedCertificate(q, p, g.Stem, err)}
	}
	s := system.Session{Account: statement.Account(q.Account), Record: g.Record}
	if err := a.checkRecording(&s); err != nil && a.IsEnforcing() {
		// PAM refuses, and can tell the person why. Its account phase does not learn whose login it is.
		a.observer.Refused("sshd", s.Account, g.Stem, err.Error())
	}
	return wire.Answer{Allow: true, Principal: g.Stem.Principal(), Record: recorderOf(s)}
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

// judgeLogin allows sshd to go on when anybody holds a live grant for the account, or it has an exempt key. Whose
// certificate or which key it is, sshd says only in open_session.
func (a *Agent) judgeLogin(ctx context.Context, account statement.Account) (r verdict) {
	if a.isPersonal(account) {
		_, r := a.judgePersonalLogin(account)
		return r
	}
	if len(a.exemptKeys(account)) > 0 {
		return verdict{allow: true}
	}
	_ = a.retryWhenOpen(ctx, func() error {
		r = a.judgeLoginNow(account)
		return r.why
	})
	return r
}

func (a *Agent) judgeLoginNow(account statement.Account) verdict {
	s := a.Snapshot()
	fits := func(g broker.Grant) bool {
		return slices.Contains(g.Accounts, account) && hostverify.CheckHost(g, s.Host) == nil
	}
	why := fmt.Errorf("no active grant allows logging in as %q on %s", account, s.Host.Name)
	firstLive := func(grants []ledger.Grant) verdict {
		for _, g := range grants {
			left, err := a.timeLeft(s, g.Grant, finding.Logins)
			if err == nil {
				err = a.checkRecording(&system.Session{Account: account, Record: g.Record})
			}
			if err == nil {
				return verdict{allow: true, left: left, grant: g.Stem}
			}
			if !errors.Is(why, errNotOpen) { // retryWhenOpen waits for it, whatever other reasons there are
				why = err
			}
		}
		return verdict{}
	}
	r := firstLive(a.ledger.FindAmong(a.openGrants.forLogin(account), fits))
	if !r.allow { // the whole ledger is searched only when none of the few open grants allows it
		r = firstLive(a.ledger.Find(fits))
	}
	if !r.allow {
		return deny(why, a.suggestCommand("", account))
	}
	return r
}

// judgePersonalLogin decides on a login to a person's own account, and returns the grants whose groups the login would
// have: it belongs into their units. The module asks only about accounts that are in a group by a grant, so without
// such a grant the groups are ending, or beginning, at this moment.
func (a *Agent) judgePersonalLogin(account statement.Account) ([]ledger.Grant, verdict) {
	grants := a.groupGrants(account, true)
	s := a.Snapshot()
	command := "ssh " + text.ShellWord(string(account)+"@"+string(s.Host.Name))
	if len(grants) == 0 {
		return nil, deny(fmt.Errorf("a grant is changing the groups of %q right now", account), command)
	}
	r := verdict{allow: true}
	for i, g := range grants {
		left, err := a.timeLeft(s, g.Grant, "")
		if err != nil {
			return nil, deny(fmt.Errorf("the groups that a grant added %q to are being removed: %w", account, err), command)
		}
		if i == 0 || left < r.left {
			r.left, r.grant = left, g.Stem
		}
	}
	return grants, r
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
