//go:build root

package system

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/hosttest/mounttest"
)

func TestGetentResolvesAccountToCanonicalNameOfItsUID(t *testing.T) {
	getent := Getent(t.TempDir() + "/getent")
	must(t, os.WriteFile(string(getent), []byte(`#!/bin/sh
case $3 in
ALICE) echo ALICE:x:7:7::: ;;
7) echo alice:x:7:7::: ;;
twice) echo twice:x:7:7:::; echo twice:x:0:0::: ;;
unnamed) echo unnamed:x:8:8::: ;;
misled) echo misled:x:9:9::: ;;
9) echo root:x:0:0::: ;;
broken) exit 1 ;;
killed) kill -9 $$ ;;
*) exit 2
esac`), 0o755))
	for name, want := range map[statement.Account]string{"ALICE": "alice <nil>", "ghost": ErrNoAccount.Error(),
		"twice": ErrNoAccount.Error(), "unnamed": ErrNoAccount.Error(), "misled": ErrNoAccount.Error(),
		"broken": "cannot query the name service: exit status 1", "killed": "did not answer"} {
		if got, err := getent.Account(t.Context(), name); !strings.Contains(fmt.Sprint(got.Name, " ", err), want) {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
	if got, err := Getent("/nonexistent").Accounts(t.Context(), []statement.Account{"alice"}); err == nil {
		t.Errorf("without getent: %+v", got)
	}
}

func TestSystemAccountsAreRecognizedByUIDOrNologinShell(t *testing.T) {
	for account, want := range map[Account]bool{{UID: 999}: true, {UID: 1000}: false, {UID: 65534}: true,
		{UID: 65535}:     true,
		{UID: 1<<32 - 3}: false, {UID: 1<<32 - 2}: true, {UID: 1000, Shell: "/sbin/nologin"}: true,
		{UID: 1000, Shell: "/bin/false"}: true} {
		if account.IsSystem() != want {
			t.Errorf("%+v: want %v", account, want)
		}
	}
}

func TestLocalSystemAccountMustHaveASystemUIDInThePasswdFile(t *testing.T) {
	if !mounttest.InNamespace(t) {
		return
	}
	passwd := t.TempDir() + "/passwd"
	must(t, os.WriteFile(passwd, []byte("root:x:0:0:::\nalice:x:1000:1000:::\n"), 0o644))
	must(t, unix.Mount(passwd, PasswdFile, "", unix.MS_BIND, ""))
	for name, want := range map[string]bool{"root": true, "alice": false, "ghost": false} {
		if IsLocalSystemAccount(name) != want {
			t.Errorf("%s: want %v", name, want)
		}
	}
}
