//go:build root

package storage

import (
	"bytes"
	"crypto/rand"
	"encoding/json/v2"
	"io"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/hosttest/mounttest"
)

func TestEnrolRefusesInvalidExpiredOrForeignTokens(t *testing.T) {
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
			b.Created = brokertest.Now() - 7200
			b.NotAfter = brokertest.Now() - 3600
			b.Expires = brokertest.Now() - 3600
		}),
		"another deployment's chain": func(f *TokenFile) { f.Chain = attacker.Chain.Proofs() },
		"a token for another deployment": token("dave", func(b *statement.HostToken) {
			b.Deployment = attacker.Chain.Deployment()
		}),
		"a token of a policy it does not hold": token("dave", func(b *statement.HostToken) { b.Policy.Revision = 2 }),
		"no chain":                             func(f *TokenFile) { f.Chain = nil },
		"another secret": func(f *TokenFile) {
			f.Secret = bytes.Repeat([]byte{7}, 32)
		},
		"a short secret": func(f *TokenFile) { f.Secret = f.Secret[:3] },
		"a request in place of the token": func(f *TokenFile) {
			f.Token = d.SignRequest("dave", "db-admin", "db1", 60, brokertest.Key(t), nil)
		},
	}
	for sentence, edit := range cases {
		t.Run(sentence, func(t *testing.T) {
			s, err := NewAgentDir(t.TempDir(), slog.New(slog.DiscardHandler), time.Now)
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
	if c := loadAgentDir(t, s); c.Enrolment.Host.Name != "db1" || c.Enrolment.Host.Labels["tier"] != "db" {
		t.Errorf("host is %v", c.Enrolment.Host)
	}
}

func TestEnrolSaysWhatIsWrongWithATokenFile(t *testing.T) {
	d := brokertest.New(t, nil)
	edited := func(edit func(*TokenFile)) []byte {
		var f TokenFile
		must(t, json.Unmarshal(d.HostToken("db1", nil), &f))
		edit(&f)
		return encode(t, f)
	}
	unsigned := d.SignPolicy(d.NextPolicy(func(*policy.Document) {}), "mallory")
	_, notFirst := policy.Genesis(unsigned)
	_, notSigned := d.Chain.Adopt(unsigned)
	for want, data := range map[string][]byte{
		"after top-level value":     append(d.HostToken("db1", nil), '{'),
		"not signed by an operator": d.HostTokenBy("bob", d.Keys["bob"], "db1", nil, nil).File(t),
		"does not match the token":  edited(func(f *TokenFile) { f.Secret = nil }),
		notFirst.Error():            edited(func(f *TokenFile) { f.Chain[0] = unsigned }),
		notSigned.Error():           edited(func(f *TokenFile) { f.Chain = append(f.Chain, unsigned) }),
	} {
		_, err := openAgentDir(t, t.TempDir()).Enrol(data, machineID, statement.Ed25519, rand.Reader)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestHostTokenWorksOnlyUntilTheEarlierOfItsTwoExpiryTimes(t *testing.T) {
	d := brokertest.New(t, nil)
	end := brokertest.Now() + 100
	for _, ends := range [][2]statement.Time{{end, end + 50}, {end + 50, end}} {
		token := d.HostTokenBy("dave", d.Keys["dave"], "db1", nil, func(b *statement.HostToken) {
			b.Expires = ends[0]
			b.NotAfter = ends[1]
		}).File(t)
		for _, now := range []statement.Time{end, end + 1} {
			s := openAgentDir(t, t.TempDir())
			s.now = now.Std
			if _, err := s.Enrol(token, machineID, statement.Ed25519, rand.Reader); (err == nil) != (now == end) {
				t.Errorf("ends %v, at %s: %v", ends, now, err)
			}
		}
	}
}

func TestEnrollingAgainKeepsTheNewestRevision(t *testing.T) {
	d := brokertest.New(t, nil)
	s := newEnrolled(t, d, io.Discard)
	if !s.HasRef(NewestPolicyFile, d.Chain.Ref()) {
		t.Error("the token's revision is not noted")
	}
	must(t, s.CheckNewest(withOperators(t, d, "dave", "gwen")), s.Put(nil, UnknownHostFile))
	_, err := s.Enrol(d.HostToken("db2", nil), machineID, statement.Ed25519, rand.Reader)
	must(t, err)
	if loadAgentDir(t, s).PolicyError == nil {
		t.Error("an old token brought back an old policy")
	}
}

func TestEnrolmentOnAFullDiskFailsOrIsComplete(t *testing.T) {
	if !mounttest.InNamespace(t) {
		return
	}
	token := brokertest.New(t, nil).HostToken("db1", nil)
	disk := mounttest.NewDisk(t, 1)
	for free := 0; ; free += 4096 {
		must(t, os.RemoveAll(disk.Dir+"/host"), os.WriteFile(disk.Dir+"/filler", make([]byte, 1<<20-free), 0o600))
		s := openAgentDir(t, disk.Dir+"/host")
		if _, err := s.Enrol(token, machineID, statement.Ed25519, rand.Reader); !IsFull(err) {
			must(t, err, loadAgentDir(t, s).PolicyError)
			return
		}
	}
}

func TestDamagedEnrolmentIsAnError(t *testing.T) {
	d := brokertest.New(t, nil)
	for want, damage := range map[string]func(s *AgentDir){
		"not a regular file": func(s *AgentDir) { occupy(t, s.Path(EnrolmentFile)) },
		"after top-level":    func(s *AgentDir) { writeAgentFile(t, s, append(d.HostToken("db1", nil), '{'), EnrolmentFile) },
		"identity key":       func(s *AgentDir) { writeAgentFile(t, s, nil, identityFile) },
		"not signed by an operator": func(s *AgentDir) {
			writeAgentFile(t, s, d.HostTokenBy("bob", d.Keys["bob"], "db1", nil, nil).File(t), EnrolmentFile)
		},
	} {
		s := newEnrolled(t, d, io.Discard)
		damage(s)
		if _, _, err := s.Policy(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		if addresses := ReadAddresses(s.dir, s.log); addresses != nil {
			t.Errorf("%s: it has the addresses %q", want, addresses)
		}
	}
}

func TestStateDirectoryBelongsToOneMachine(t *testing.T) {
	s := openAgentDir(t, t.TempDir())
	other := statement.HashOf([]byte("m2"))
	must(t, s.CheckMachine(machineID), s.CheckMachine(machineID))
	if s.CheckMachine(other) == nil {
		t.Error("another machine may use it")
	}
	occupy(t, s.Path(machineFile))
	if err := s.CheckMachine(machineID); err == nil || strings.Contains(err.Error(), "copied") {
		t.Errorf("an unreadable machine-id: %v", err)
	}
}

func TestEnrolmentFailsIfOldFilesCannotBeRemovedOrNoKeyCanBeCreated(t *testing.T) {
	if !mounttest.InNamespace(t) {
		return
	}
	token := brokertest.New(t, nil).HostToken("db1", nil)
	s := openAgentDir(t, t.TempDir())
	if _, err := s.Enrol(token, machineID, statement.Ed25519, strings.NewReader("")); err == nil {
		t.Fatal("it enrolled without an identity")
	}
	s = enrolWith(t, token)
	must(t, s.Put(nil, UnknownHostFile))
	must(t, unix.Mount("tmpfs", s.Path(DossierDir), "tmpfs", 0, "")) // a mount point cannot be removed
	defer func() { must(t, unix.Unmount(s.Path(DossierDir), 0)) }()
	if _, err := s.Enrol(token, machineID, statement.Ed25519, rand.Reader); err == nil {
		t.Error("it enrolled beside the files of an earlier enrolment")
	}
}
