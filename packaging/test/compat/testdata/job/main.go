// Command job is a program of somebody else, written against broker/client of 0.2.0. It is never changed: later builds
// must compile and run it as it is.
//
// Its arguments are the chain file, a directory, and the key files of alice and bob.
package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
)

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	alice, bob := connect(ctx, "alice", os.Args[3]), connect(ctx, "bob", os.Args[4])
	defer alice.Close()
	defer bob.Close()

	policy := alice.Policy()
	fmt.Println("eligible:", policy.Eligible("alice", "db-admin"), policy.Approvers("db-admin"))
	fmt.Println("host:", must(alice.Hosts(ctx))["db1"].AnswersTo("db1"))

	body := must(alice.NewRequest("db-admin", "db1"))
	_, key, err := client.NewKey(rand.Reader)
	check(err)
	body.Reason, body.Duration, body.Keys = "nightly schema check", 600, []statement.Key{key}
	request := must(alice.Request(ctx, body))
	_, err = alice.Decide(ctx, request, statement.Decision{Verdict: statement.Approve})
	fmt.Println("own approval:", broker.KindOf(err))
	must(bob.Decide(ctx, must(bob.Find(ctx, string(request.ID()))), statement.Decision{Verdict: statement.Approve}))

	granted := must(alice.Wait(ctx, request, nil))
	fmt.Println("grant:", granted.Grant.Role, granted.Grant.Accounts, granted.Grant.Until.Sub(granted.Grant.From).Std())
	fmt.Println("principals:", len(must(alice.Certificate(ctx, &granted, key)).ValidPrincipals))
	must(alice.End(ctx, statement.End{How: statement.Return, Grant: string(granted.GrantID())}))
	fmt.Println("at the end:", must(alice.Grant(ctx, string(granted.GrantID()))).Dossier.Ended.How)
}

func connect(ctx context.Context, person statement.Person, keyFile string) *client.Client {
	config := client.Config{Dir: filepath.Join(os.Args[2], string(person)), Person: person,
		Signer: must(ssh.ParsePrivateKey(must(os.ReadFile(keyFile))))}
	check(must(client.Join(config, must(os.ReadFile(os.Args[1])))).Pin())
	return must(client.Connect(ctx, config))
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
