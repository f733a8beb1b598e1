// Package enroltest enrols many hosts with real brokers, for tests that need a large fleet. It starts no agent for
// these hosts, so they open no stream and send no reports.
package enroltest

import (
	"context"
	"crypto/rand"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/lib/backoff"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
	"pim-ssh/pam/pool/tokenfile"
	"pim-ssh/pam/storage"
)

// WithTokens enrols a host for each token file in dir, in the same way as pim-hostd enrol. It sets config.Policy
// itself, from the policy in the token files.
func WithTokens(t testing.TB, dir string, config api.Config) error {
	files, err := filepath.Glob(filepath.Join(dir, "*.token"))
	if err != nil {
		return err
	}

	var chain policy.Chain
	machines := make([]storage.Enrolment, len(files))
	for n, file := range files {
		agentDir, err := newHost(t, file)
		if err != nil {
			return err
		}
		if machines[n], err = agentDir.LoadEnrolment(); err != nil {
			return err
		}
		if chain, _, err = agentDir.Policy(); err != nil {
			return err
		}
	}

	config.Policy = chain.Current()
	return Submit(config, len(files), func(n int) (statement.Proof, error) {
		head, err := tokenfile.NewHead(statement.KindEnrolment, chain, brokertest.Now(), statement.Day, rand.Reader)
		if err != nil {
			return statement.Proof{}, err
		}
		head.Host = machines[n].Host.Name
		hostKeys := []statement.Key{signtest.Public(brokertest.Key(t))}
		return machines[n].Sign(head, machineID(files[n]), hostKeys)
	})
}

func machineID(tokenFile string) statement.Hash { return statement.HashOf([]byte(tokenFile)) }

// newHost returns the state directory of a new host that has read its enrolment token.
func newHost(t testing.TB, tokenFile string) (*storage.AgentDir, error) {
	token, err := os.ReadFile(tokenFile)
	if err != nil {
		return nil, err
	}
	agentDir, err := storage.NewAgentDir(filepath.Join(t.TempDir(), "host"), slog.New(slog.DiscardHandler), time.Now)
	if err != nil {
		return nil, err
	}
	_, err = agentDir.Enrol(token, machineID(tokenFile), statement.Ed25519, rand.Reader)
	return agentDir, err
}

// Submit sends count enrolments. It retries each for a minute, because brokers limit their rate.
func Submit(config api.Config, count int, sign func(n int) (statement.Proof, error)) error {
	brokers, err := api.NewClient(config)
	if err != nil {
		return err
	}
	defer brokers.Close()

	enrolling, ctx := errgroup.WithContext(context.Background())
	enrolling.SetLimit(8)
	for n := range count {
		enrolling.Go(func() error {
			proof, err := sign(n)
			if err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(ctx, time.Minute)
			defer cancel()
			for {
				_, err := brokers.Submit(ctx, proof)
				if err == nil || broker.KindOf(err) != broker.Unavailable || !backoff.Sleep(ctx, 20*time.Millisecond) {
					return err
				}
			}
		})
	}
	return enrolling.Wait()
}
