package agent

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/accounts"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/system"
)

// OwnAccounts creates users' own accounts, and remembers whom each was created for.
type OwnAccounts interface {
	// CheckOwner refuses an account that was created for anyone but the grant's user. It reads only local files, and
	// never waits for a directory service such as LDAP.
	CheckOwner(chain policy.Chain, g broker.Grant, account statement.Account) error
	// Make creates, renames or repairs an account; see accounts.Maker.
	Make(ctx context.Context, order accounts.Order) error
	// NeedsRepair reports whether Make may have left an account unfinished.
	NeedsRepair(account statement.Account) bool
	// Note tells the PAM module that an account belongs to an SSO user.
	Note(account statement.Account) (isNew bool, err error)
}

// mayHaveClaims reports whether the agent may have to check or create users' accounts under this policy. That is so if
// the policy has an identity provider, or a role that creates accounts.
func mayHaveClaims(doc *policy.Document) bool {
	for _, role := range doc.Roles {
		if role.OwnAccount == policy.OwnAccountCreate {
			return true
		}
	}
	return len(doc.Issuers) > 0
}

// checkOwner refuses a grant that gives access to an account which was created for another user.
func (a *Agent) checkOwner(g broker.Grant, account statement.Account) error {
	if a.config.OwnAccounts == nil || !needsAccount(g) {
		return nil
	}
	return a.config.OwnAccounts.CheckOwner(a.ledger.Chain(), g, account)
}

// checkGivesLogin returns an error unless the grant allows logging in to the account. A grant allows the accounts that
// its role lists and, if the role says so, the user's personal account.
func (a *Agent) checkGivesLogin(g ledger.Grant, account statement.Account) error {
	switch {
	case slices.Contains(g.Accounts, account):
		return nil
	case g.OpensOwn(account) && !a.isGrantOnly(account):
		return a.checkOwner(g.Grant, account)
	case g.OwnAccount != policy.OwnAccountNone && g.Claim != nil && !g.IsClaimChecked:
		return fmt.Errorf("grant %s: %w", g.ID, errNotOpen)
	}
	return fmt.Errorf("grant %s %w %q", g.ID, errOtherAccount, account)
}

var errOtherAccount = errors.New("does not allow logging in as")

// grantCertificates returns the keys of a login that could be a grant's certificate. info is sshd's SSH_AUTH_INFO_0,
// which lists how the user authenticated.
//
// The result must include every key that the PAM module treats as such a certificate (see its C function
// pim_used_grant_certificate). Otherwise the agent could allow the login without checking that certificate.
func grantCertificates(info string) (found []string) {
	principalPrefix := []byte(broker.Stem("").Principal())
	for line := range strings.Lines(info) {
		key, isKey := strings.CutPrefix(strings.TrimSuffix(line, "\n"), "publickey ")
		_, text, _ := strings.Cut(key, " ")
		blob, err := base64.StdEncoding.DecodeString(text)
		if isKey && (err != nil || bytes.Contains(blob, principalPrefix)) {
			found = append(found, key)
		}
	}
	return found
}

// resolveOwn returns the personal account of a grant's user on this host, and first creates it if the role says so. A
// name from an identity provider is checked by resolveClaim. A name from the signed policy is trusted, so that account
// only has to exist.
func (a *Agent) resolveOwn(ctx context.Context, chain policy.Chain, g broker.Grant, others func() *otherAccounts) (statement.Account, error) {
	doc := chain.Current()
	_, listed := doc.People[g.Person]
	resolve := func() (statement.Account, error) {
		if !listed {
			return a.resolveClaim(ctx, g.Account, others())
		}
		if _, err := system.Getent(a.config.Names.Getent).Account(ctx, g.Account); err != nil {
			return "", err
		}
		return g.Account, nil
	}

	account, err := resolve()
	own := a.config.OwnAccounts
	isTaken := !listed && a.checkOwner(g, g.Account) != nil
	if a.mayMakeAccount(g) && (isTaken || errors.Is(err, system.ErrNoAccount)) {
		if err := a.makeAccount(ctx, chain, g, others); err != nil {
			if isTaken {
				err = fmt.Errorf("%w; %w", err, errAccountTaken)
			}
			return "", err
		}
		account, err = resolve()
	}

	// Skip the owner check below for a user who is listed in the policy. Agent.open does that check for them.
	if own == nil || err != nil || listed {
		return account, err
	}
	if err := a.checkOwner(g, account); err != nil {
		return "", fmt.Errorf("%w; %w", err, errAccountTaken)
	}

	if g.OwnAccount != policy.OwnAccountNone || doc.ListedKeysOnly != nil {
		isNew, err := own.Note(account)
		if err != nil {
			a.log.Error("cannot save that an account belongs to an SSO user; it may still accept keys that the "+
				"policy does not list", "account", account, "error", err)
		} else if isNew {
			a.log.Warn("a local account is now treated as an SSO user's own account, so listed_keys_only applies to it", "account", account,
				"person", g.Person, "grant", g.ID, "undo", "see directory-accounts in pim-hostd(8)")
		}
	}
	return account, nil
}
