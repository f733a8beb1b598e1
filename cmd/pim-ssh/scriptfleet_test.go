package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
	"pim-ssh/pam/pool/tokenfile"
	"pim-ssh/pam/storage"
)

// enrolfleet N enrols the hosts node0000, node0001 and so on, with tokens of dave and the label tier=db.
func (s *script) enrolFleet(ts *testscript.TestScript, _ bool, args []string) {
	size, err := strconv.Atoi(args[0])
	ts.Check(err)
	data, err := os.ReadFile(filepath.Join(s.work, "dev", "chain"))
	ts.Check(err)
	d := brokertest.New(s.t, nil)
	d.Chain, err = client.ReadChain(data)
	ts.Check(err)
	d.Keys["dave"], err = ssh.ParsePrivateKey([]byte(ts.ReadFile(filepath.Join(s.keys, "dave"))))
	ts.Check(err)
	submitEnrolments(ts, d.Chain, size, func(n int) statement.Proof {
		return d.Enrolment(statement.HostName(fmt.Sprintf("node%04d", n)), "db", brokertest.Key(s.t))
	})
}

// enroltokens DIRECTORY enrols a machine with each token file, with the code of pim-hostd enrol.
func (s *script) enrolTokens(ts *testscript.TestScript, _ bool, args []string) {
	files, err := filepath.Glob(filepath.Join(ts.MkAbs(args[0]), "*.token"))
	ts.Check(err)
	var chain policy.Chain
	var machines []storage.Enrolment
	for _, file := range files {
		spool, err := storage.NewSpool(ts.MkAbs("machine-"+filepath.Base(file)), slog.New(slog.DiscardHandler), time.Now)
		ts.Check(err)
		_, err = spool.Enrol([]byte(ts.ReadFile(file)), statement.HashOf([]byte(file)), statement.Ed25519, rand.Reader)
		ts.Check(err)
		machine, err := spool.LoadEnrolment()
		ts.Check(err)
		machines = append(machines, machine)
		chain, _, err = spool.Policy()
		ts.Check(err)
	}
	submitEnrolments(ts, chain, len(files), func(n int) statement.Proof {
		head, headErr := tokenfile.NewHead(statement.KindEnrolment, chain, brokertest.Now(), statement.Day, rand.Reader)
		head.Host = machines[n].Host.Name
		hostKeys := []statement.Key{signtest.Public(brokertest.Key(s.t))}
		proof, err := machines[n].Sign(head, statement.HashOf([]byte(files[n])), hostKeys)
		if err := errors.Join(headErr, err); err != nil {
			s.t.Error(err)
		}
		return proof
	})
}

func submitEnrolments(ts *testscript.TestScript, chain policy.Chain, size int, sign func(n int) statement.Proof) {
	brokers, err := api.NewClient(api.Config{Policy: chain.Current()})
	ts.Check(err)
	defer brokers.Close()
	const atOnce = 8
	var enrolling sync.WaitGroup
	var errs [atOnce]error
	for worker := range atOnce {
		enrolling.Go(func() {
			for n := worker; n < size && errs[worker] == nil; n += atOnce {
				proof := sign(n)
				gaveUp := waitFor(func() bool { // brokers limit the rate of enrolments
					_, errs[worker] = brokers.Submit(context.Background(), proof)
					return errs[worker] == nil || broker.KindOf(errs[worker]) != broker.Unavailable
				})
				errs[worker] = errors.Join(errs[worker], gaveUp)
			}
		})
	}
	enrolling.Wait()
	ts.Check(errors.Join(errs[:]...))
}
