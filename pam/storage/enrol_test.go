package storage

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/go-json-experiment/json"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
)

func TestEnrolRefuses(t *testing.T) {
	d := brokertest.New(t, nil)
	honest := func() TokenFile {
		var f TokenFile
		if err := json.Unmarshal(d.HostToken("db1", map[string]string{"tier": "db"}), &f); err != nil {
			t.Fatal(err)
		}
		return f
	}
	token := func(by statement.Person, edit func(*statement.HostToken)) func(*TokenFile) {
		return func(f *TokenFile) {
			opened, err := statement.Open(f.Token)
			if err != nil {
				t.Fatal(err)
			}
			body := opened.Body.(statement.HostToken)
			edit(&body)
			f.Token = d.Sign(body, by)
		}
	}
	attacker := brokertest.New(t, nil)
	cases := map[string]func(*TokenFile){
		"a token signed by nobody of importance": token("mallory", func(b *statement.HostToken) {
			b.Person = "mallory"
		}),
		"a token that mallory signed as dave": token("mallory", func(*statement.HostToken) {}),
		"an expired token": token("dave", func(b *statement.HostToken) {
			b.Created, b.NotAfter, b.Expires = brokertest.Now()-7200, brokertest.Now()-3600, brokertest.Now()-3600
		}),
		"another deployment's chain": func(f *TokenFile) { f.Chain = attacker.Chain.Proofs() },
		"a token for another deployment": token("dave", func(b *statement.HostToken) {
			b.Deployment = attacker.Chain.Deployment()
		}),
		"a token of a policy it does not hold": token("dave", func(b *statement.HostToken) { b.Policy.Revision = 2 }),
		"no chain":                             func(f *TokenFile) { f.Chain = nil },
		"another secret": func(f *TokenFile) {
			f.Secret = base64.StdEncoding.EncodeToString(bytes.Repeat([]byte{7}, 32))
		},
		"a short secret": func(f *TokenFile) { f.Secret = "AAAA" },
		"a request in place of the token": func(f *TokenFile) {
			f.Token = d.Ask("dave", "db-admin", "db1", 60, brokertest.Key(t), nil)
		},
	}
	for sentence, edit := range cases {
		t.Run(sentence, func(t *testing.T) {
			s, err := NewSpool(t.TempDir(), slog.New(slog.DiscardHandler), time.Now)
			if err != nil {
				t.Fatal(err)
			}
			f := honest()
			edit(&f)
			if _, err := s.Enrol(encode(t, f), machineID, statement.Ed25519, rand.Reader); err == nil {
				t.Error("enrolled")
			}
			if _, err := s.Load(); err == nil || !strings.Contains(err.Error(), "pim-hostd enrol") {
				t.Errorf("after a refused enrolment: %v", err)
			}
		})
	}
}

func TestEnrolTwiceIsRefused(t *testing.T) {
	d := brokertest.New(t, nil)
	s := newEnrolled(t, d, io.Discard)
	if _, err := s.Enrol(d.HostToken("db2", nil), machineID, statement.Ed25519, rand.Reader); err == nil {
		t.Error("a second token replaced the first")
	}
	if c := loadSpool(t, s); c.Enrolment.Host.Name != "db1" || c.Enrolment.Host.Labels["tier"] != "db" {
		t.Errorf("host is %v", c.Enrolment.Host)
	}
}
