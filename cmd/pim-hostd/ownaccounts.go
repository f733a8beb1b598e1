package main

import (
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/accounts"
	"pim-ssh/pam/enforce"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/system"
)

// accountOrderFile passes an accounts.Order to make-account. It is a file because systemd expands $ and % in arguments.
const accountOrderFile = runDir + "/make-account.json"

// makeAccountLimit is the timeout of one make-account run, including its lookups in a directory service.
const makeAccountLimit = time.Minute

// ownAccounts lets the agent look up and create users' personal Unix accounts. The agent never creates two accounts
// concurrently.
type ownAccounts struct{ accounts.Files }

// notedDisk puts a timeout on the disk access in ownAccounts.Note, so that a hung disk does not block account checks.
var notedDisk storage.Waiter

// Note writes a marker file to say that a local account belongs to an SSO user (see accounts.Files.Note). It gives up
// quickly if the disk hangs.
func (o ownAccounts) Note(account statement.Account) (isNew bool, err error) {
	return notedDisk.Wait(func() (bool, error) { return o.Files.Note(account) })
}

// Make creates an account by running make-account in a separate unit, because the agent's unit cannot write to /etc or
// /home.
func (ownAccounts) Make(ctx context.Context, o accounts.Order) error {
	order, err := json.Marshal(o)
	if err != nil {
		return err
	}
	if err := atomicfile.Write(accountOrderFile, order, 0o600); err != nil {
		return err
	}
	defer os.Remove(accountOrderFile)
	refusal, err := runInUnit(ctx, accountUnit, makeAccountLimit, urgent, platform.Programs.Hostd, "make-account")
	if err == nil && len(refusal) > 0 {
		return errors.New(strings.TrimSpace(string(refusal)))
	}
	return err
}

// makeAccount is `pim-hostd make-account`. It creates the account that the agent described in accountOrderFile, or
// prints why it cannot.
func makeAccount(ctx context.Context) error {
	var order accounts.Order
	data, err := os.ReadFile(accountOrderFile)
	if err == nil {
		err = statement.DecodeStrict(data, &order)
	}
	if err != nil {
		return fmt.Errorf("make-account is an internal command that only the agent runs: %w", err)
	}

	settings, _ := currentConfig(configFile, lastConfig) // doctor reports a mistake in the file
	maker := accounts.Maker{Files: accounts.Machine, Homes: "/home", UIDs: settings.AccountUIDs,
		NameService: accounts.NameService{Switch: "/etc/nsswitch.conf", SSSD: "/etc/sssd"}}
	if err := maker.Make(ctx, order); err != nil {
		fmt.Fprintln(stdout, "cannot create the account:", err)
	}

	if enforce.Enforcing() {
		return enforce.RemoveKeysOfMade(order.Account)
	}
	// The host stopped enforcing while the account was being created. Mark all accounts that pim-ssh has created as
	// expired, so that the new account is disabled too.
	return maker.Expire(ctx, system.Runner{}.Run)
}
