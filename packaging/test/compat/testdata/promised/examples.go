// This is broker/client/example_test.go of 0.7.0. It names fixed paths and logs in to a host, so it is only compiled.

package promised

import (
	"bytes"
	"context"
	"errors"
	"log"
	"net"
	"os"
	"strings"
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

// From then on it requests a role, waits until somebody approves, logs in, and returns the grant.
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
	hosts, err := c.Hosts(ctx)
	if err != nil {
		log.Fatal(err)
	}
	if err := runOn(hosts["db1"], login, "id"); err != nil {
		log.Print(err) // the grant is still returned
	}

	end := statement.End{How: statement.Return, Grant: string(granted.GrantID())}
	if _, err := c.End(ctx, end); err != nil {
		log.Fatal(err)
	}
}

// runOn runs a command as postgres. It accepts only the SSH host keys that the host signed.
func runOn(host client.Host, login ssh.Signer, command string) error {
	config := &ssh.ClientConfig{User: "postgres", Auth: []ssh.AuthMethod{ssh.PublicKeys(login)}, Timeout: time.Minute}
	config.HostKeyCallback = func(_ string, _ net.Addr, offered ssh.PublicKey) error {
		for _, key := range host.Keys {
			if bytes.Equal(key.Public().Marshal(), offered.Marshal()) {
				return nil
			}
		}
		return errors.New("unknown host key")
	}

	for _, key := range host.Keys {
		config.HostKeyAlgorithms = append(config.HostKeyAlgorithms, strings.Replace(key.Type(), "ssh-rsa", "rsa-sha2-512", 1))
	}

	address := string(host.Token.Name)
	if len(host.Token.Addresses) > 0 {
		address = host.Token.Addresses[0]
	}
	if _, _, err := net.SplitHostPort(address); err != nil {
		address = net.JoinHostPort(address, "22")
	}
	connection, err := ssh.Dial("tcp", address, config)
	if err != nil {
		return err
	}
	defer connection.Close()

	session, err := connection.NewSession()
	if err != nil {
		return err
	}
	session.Stdout = os.Stdout
	session.Stderr = os.Stderr
	return session.Run(command)
}

// readFiles reads the job's private key and the signed policy file.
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
