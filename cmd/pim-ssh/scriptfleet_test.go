package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"sync"

	"github.com/rogpeppe/go-internal/testscript"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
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
	brokers, err := api.NewClient(api.Config{Policy: d.Chain.Current()})
	ts.Check(err)
	defer brokers.Close()
	const atOnce = 8
	var enrolling sync.WaitGroup
	var errs [atOnce]error
	for worker := range atOnce {
		enrolling.Go(func() {
			for n := worker; n < size && errs[worker] == nil; n += atOnce {
				proof := d.Enrolment(statement.HostName(fmt.Sprintf("node%04d", n)), "db", brokertest.Key(s.t))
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
