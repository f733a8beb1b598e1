package client_test

import (
	"context"
	"log"
	"os"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
)

// A job joins a deployment once, with the file of policies that a steward hands out.
func ExampleJoin() {
	signer, chainFile := readFiles()
	c, err := client.Join(client.Config{Dir: "/var/lib/nightly", Person: "nightly", Signer: signer}, chainFile)
	if err != nil {
		log.Fatal(err)
	}
	if err := c.Pin(); err != nil {
		log.Fatal(err)
	}
}

// From then on it asks for a role, waits until somebody approves, and has a certificate for ssh.
func Example() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Hour)
	defer cancel()
	signer, _ := readFiles()
	c, err := client.Connect(ctx, client.Config{Dir: "/var/lib/nightly", Person: "nightly", Signer: signer,
		Warn: log.Printf})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	body, err := c.NewRequest("db-admin", "db1")
	if err != nil {
		log.Fatal(err)
	}
	private, key, err := c.NewGrantKey()
	if err != nil {
		log.Fatal(err)
	}
	body.Reason = "nightly schema check"
	body.Keys = []statement.Key{key}
	request, err := c.Request(ctx, body)
	if err != nil {
		log.Fatal(err)
	}
	granted, err := c.Wait(ctx, request, nil)
	if err != nil {
		log.Fatal(err)
	}
	certificate, err := c.Certificate(ctx, &granted, key)
	if err != nil {
		log.Fatal(err)
	}
	identity, err := ssh.NewSignerFromKey(private)
	if err != nil {
		log.Fatal(err)
	}
	login, err := ssh.NewCertSigner(certificate, identity)
	if err != nil {
		log.Fatal(err)
	}
	_ = ssh.PublicKeys(login) // one of the Auth methods of an ssh.ClientConfig

	end := statement.End{How: statement.Return, Grant: string(granted.GrantID())}
	if _, err := c.End(ctx, end); err != nil {
		log.Fatal(err)
	}
}

// readFiles reads the job's own key and the file of policies.
func readFiles() (ssh.Signer, []byte) {
	secret, err := os.ReadFile("/etc/nightly/id_ed25519")
	if err != nil {
		log.Fatal(err)
	}
	signer, err := ssh.ParsePrivateKey(secret)
	if err != nil {
		log.Fatal(err)
	}
	chainFile, err := os.ReadFile("/etc/nightly/chain")
	if err != nil {
		log.Fatal(err)
	}
	return signer, chainFile
}
