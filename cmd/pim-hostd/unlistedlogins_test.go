package main

import (
	"maps"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/enforce/configfiles"
)

func TestLoginsWithPasswordOrUnlistedKeyAreCountedFromJournal(t *testing.T) {
	doc := brokertest.New(t, nil).Chain.Current()
	listed := doc.People["alice"].Keys[0]
	ca := doc.CAKeys()[0]
	p := configfiles.Plan{CAs: doc.CAKeys(), GrantOnly: []statement.Account{"oracle"}, ListedKeys: &configfiles.ListedKeys{Directory: true,
		Keys: map[statement.Account][]statement.Key{"alice": {listed}, "leaver": nil}, Except: []statement.Account{"svc"}}}
	var journal string
	for _, login := range [][3]string{
		{"publickey", "alice", ": ED25519 " + listed.Fingerprint()},
		{"publickey", "zoe", ": ED25519-CERT SHA256:grant ID zoe (serial 7) CA ED25519 " + ca.Fingerprint()},
		{"password", "svc"}, {"password", "deploy"}, {"password", "oracle"},
		{"password", "alice"}, {"password", "zoe"}, {"password", "zoe"}, {"publickey", "leaver", ": RSA SHA256:old"},
	} {
		journal += "Accepted " + login[0] + " for " + login[1] + " from 10.0.0.1 port 4000 ssh2" + login[2] + "\n"
	}
	got := countUnlistedLogins(journal, p, func(a statement.Account) bool { return a == "deploy" || a == "leaver" })
	want := map[login]int{{"alice", "password"}: 1, {"zoe", "password"}: 2, {"leaver", "publickey SHA256:old"}: 1}
	if !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
