package configfiles

import (
	"errors"
	"io/fs"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestPersonalAccountsAuthorizeOnlyKeysThatAreInThePolicyOrExempt(t *testing.T) {
	p := db1(Debian())
	if len(p.OwnKeyFiles()) > 0 || strings.Contains(p.SSHD(), "*,") {
		t.Fatalf("a policy without own accounts has:\n%s%v", p.SSHD(), p.OwnKeyFiles())
	}
	p.ListedKeys = &ListedKeys{Directory: true, Except: []statement.Account{"robot"},
		Keys: map[statement.Account][]statement.Key{"alice": {ca}, "made": {ca}, "robot": {ca}, "leaver": nil, "postgres": nil}}
	p.ExemptKeys = []policy.ExemptKey{{Account: "leaver", Key: ca, Command: "dump"}, {Account: "svc", Key: ca, Command: "dump"}}
	p = p.WithMadeAccounts([]statement.Account{"made", "zoe"})
	want := map[statement.Account]string{"alice": header + string(ca) + "\n", "made": header,
		"leaver": header + `restrict,command="dump" ` + string(ca) + "\n", directoryFile: header + "leaver:\nrobot:\nsvc:\n"}
	if diff := cmp.Diff(want, p.OwnKeyFiles()); diff != "" {
		t.Error(diff)
	}
	for _, ownMethods := range []bool{false, true} {
		p.OwnAuthMethods = ownMethods
		_, block, found := strings.Cut(p.SSHD(), "Match User alice,leaver,made\n")
		if !found || strings.Contains(block, "AuthenticationMethods") == ownMethods {
			t.Errorf("with the host's own methods %v:\n%s", ownMethods, p.SSHD())
		}
	}
}

func TestNobodyCanCreateThePrincipalsFileThatPersonalAccountsUse(t *testing.T) {
	_, file, found := strings.Cut(matchUser("*", db1(Debian()).CertificateSettings()), "AuthorizedPrincipalsFile ")
	file = strings.TrimSpace(file)
	if !found || !strings.HasPrefix(file, "/proc/") {
		t.Fatalf("the file is %q", file)
	}
	if _, err := os.OpenFile(file, os.O_CREATE|os.O_WRONLY, 0o600); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("making it: %v", err)
	}
}

func TestRestrictionToKeysInThePolicyAppliesOnlyToSelectedHosts(t *testing.T) {
	db := map[string]string{"tier": "db"}
	web := map[string]string{"tier": "web"}
	chain := brokertest.New(t, func(doc *policy.Document) {
		doc.V = 5
		doc.ListedKeysOnly = &policy.ListedKeysOnly{Hosts: policy.Selector{Labels: db}}
	}).Chain
	files := ForChain(Debian(), chain, "db1", db).OwnKeyFiles()
	if key := string(chain.Current().People["alice"].Keys[0]); files["alice"] != header+key+"\n" ||
		files[directoryFile] != "" {
		t.Errorf("on a selected host: %q", files)
	}
	for _, p := range []Plan{ForChain(Debian(), chain, "web1", web),
		ForChain(Debian(), brokertest.New(t, nil).Chain, "db1", db)} {
		p = p.WithMadeAccounts([]statement.Account{"alice"})
		if len(p.OwnKeyFiles()) > 0 ||
			p.ListedKeySettings() != nil {
			t.Errorf("on another host, or without the setting: %q", p.OwnKeyFiles())
		}
	}
}

func TestCAFileKeepsFormerCAKeysAsComments(t *testing.T) {
	d := brokertest.New(t, nil)
	former := string(d.Chain.Current().Brokers["b1"].CA)
	d.AdoptPolicy(d.SignPolicyWith(d.NextPolicy(func(doc *policy.Document) {
		b1 := doc.Brokers["b1"]
		b1.CA = ca
		doc.Brokers["b1"] = b1
	}), d.Keys["dave"]))
	p := ForChain(Debian(), d.Chain, "db1", nil)
	if got := p.CAKeys(); got != ca+"\n#"+former+" refused by pam_pim.so\n" {
		t.Error(got)
	}
	p.CAFileShared = true
	if got := p.CAKeys(); !strings.Contains(got, "\n#"+ca) || !strings.Contains(got, "\n#"+former) {
		t.Error(got)
	}
}
