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

// OwnAccounts makes the own accounts of holders, and knows whom it made each for.
type OwnAccounts interface {
	// CheckOwner refuses an account that was made for somebody else than the grant's holder. It asks no directory.
	CheckOwner(chain policy.Chain, g broker.Grant, account statement.Account) error
	// Make creates, renames or repairs an account; see accounts.Maker.
	Make(ctx context.Context, order accounts.Order) error
	// NeedsRepair reports whether Make may have left an account unfinished.
	NeedsRepair(account statement.Account) bool
	// Note tells the PAM module that an account belongs to somebody from a directory.
	Note(account statement.Account) (isNew bool, err error)
}

// mayHaveClaims reports whether a grant under the policy can have an account that is not known to be here.
func mayHaveClaims(doc *policy.Document) bool {
	for _, role := range doc.Roles {
		if role.OwnAccount == policy.OwnAccountCreate {
			return true
		}
	}
	return len(doc.Issuers) > 0
}

// checkOwner refuses a grant that gives something to an account which was made for somebody else.
func (a *Agent) checkOwner(g broker.Grant, account statement.Account) error {
	if a.config.OwnAccounts == nil || !needsAccount(g) {
		return nil
	}
	return a.config.OwnAccounts.CheckOwner(a.ledger.Chain(), g, account)
}

// checkGivesLogin refuses an account that is neither the role's, nor the holder's own under a role that opens that.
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

// grantCertificates returns the keys in sshd's SSH_AUTH_INFO_0 that may name a grant. It must find all that
// pim_used_grant_certificate finds, or the module would take the answer about another login for a yes to them.
func grantCertificates(info string) (found []string) {
	for line := range strings.Lines(info) {
		key, isKey := strings.CutPrefix(strings.TrimSuffix(line, "\n"), "publickey ")
		_, text, _ := strings.Cut(key, " ")
		blob, err := base64.StdEncoding.DecodeString(text)
		if isKey && (err != nil || bytes.Contains(blob, []byte(broker.Stem("").Principal()))) {
			found = append(found, key)
		}
	}
	return found
}

// resolveOwn returns the account of this host that is the holder's own, and first makes it if the role says so. Stewards
// have signed that of a listed person, so it is only looked for.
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
	if own == nil || err != nil || listed { // open checks the owner for listed people
		return account, err
	}
	if err := a.checkOwner(g, account); err != nil {
		return "", fmt.Errorf("%w; %w", err, errAccountTaken)
	}
	if g.OwnAccount != policy.OwnAccountNone || doc.ListedKeysOnly != nil {
		if isNew, err := own.Note(account); err != nil {
			a.log.Error("cannot save that an account belongs to an SSO user; it may still accept keys that the "+
				"policy does not list", "account", account, "error", err)
		} else if isNew {
			a.log.Warn("a local account is now treated as an SSO user's own account, so listed_keys_only applies to it", "account", account,
				"person", g.Person, "grant", g.ID, "undo", "see directory-accounts in pim-hostd(8)")
		}
	}
	return account, nil
}
