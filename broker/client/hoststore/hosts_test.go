package hoststore

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"crypto/ed25519"
	"crypto/sha256"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/statement"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// testHost returns the host named after n. Each generation is another machine with that name. Some hosts have an
// enrolment that is too long for one read.
func testHost(n, generation int) *Host {
	id := fmt.Sprint(n, ".", generation)
	return &Host{
		Summary:   Summary{Names: []string{fmt.Sprint("h", n), "[10.0." + id + "]:2222"}, Labels: map[string]string{"id": id}},
		Keys:      []statement.Key{keyOf(id)},
		Enrolment: statement.Proof{Payload: []byte(id + strings.Repeat("x", n%5*readSize/2))},
	}
}

func keyOf(id string) statement.Key {
	seed := sha256.Sum256([]byte(id))
	public, _ := ssh.NewPublicKey(ed25519.NewKeyFromSeed(seed[:]).Public())
	key, _ := statement.KeyOf(public)
	return key
}

type fleet map[statement.HostName]*Host

func fleetOf(size, generation int) fleet {
	all := fleet{}
	for n := range size {
		host := testHost(n, generation)
		all[host.Name()] = host
	}
	return all
}

func (f fleet) save(dir string) (*Unsaved, error) {
	s := Edit(dir, nil)
	defer s.Close()
	for name, host := range f {
		s.ReplaceHost(name, host)
	}
	return s.Save()
}

func (f fleet) mustSave(t testing.TB, dir string) {
	t.Helper()
	_, err := f.save(dir)
	must(t, err)
}

// want checks that the store has exactly these hosts, and finds each by name, address and key.
func (f fleet) want(t *testing.T, dir string, unsaved *Unsaved) {
	t.Helper()
	s := Open(dir, unsaved)
	defer s.Close()
	for name, host := range f {
		for _, found := range []fleet{s.Find([]string{"[" + strings.ToUpper(host.Names[0]) + ".]:7"}), s.Find(host.Names[1:]), s.Find(nil, host.Keys...)} {
			if len(found) != 1 || found[name].Enrolment.Hash() != host.Enrolment.Hash() {
				t.Fatalf("%s is lost or outdated: %v", name, s.Err)
			}
		}
	}
	if len(Hosts.All(s)) != len(f) || len(s.Summaries("")) != len(f) || len(s.list(aliasKey)) != 3*len(f) {
		t.Fatal("the store has a different number of hosts, summaries or aliases than the fleet")
	}
	must(t, s.Err)
}

func TestHostStoreFindsEveryHostAfterRandomChanges(t *testing.T) {
	dir := t.TempDir()
	random := rand.New(rand.NewPCG(1, 2))
	all := fleetOf(30, 0)
	all.mustSave(t, dir)
	bases := map[string]bool{}
	for generation := 1; generation < 40; generation++ {
		host := testHost(random.IntN(40), generation)
		all[host.Name()] = host
		if random.IntN(4) == 0 {
			delete(all, host.Name())
		}
		fleet{host.Name(): all[host.Name()]}.mustSave(t, dir)
		all.want(t, dir, nil)
		s := Open(dir, nil)
		bases[s.get(baseKey)] = true
		s.Close()
	}
	if len(bases) < 2 || len(bases) > 10 {
		t.Errorf("the base was written %d times", len(bases))
	}
}

func TestHostStoreRepairsAnySingleDamagedFile(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for name, damage := range map[string]func(data, outdated []byte) []byte{
		"outdated":  func(_, outdated []byte) []byte { return outdated },
		"cut short": func(data, _ []byte) []byte { return data[:random.IntN(len(data))] },
		"a flipped bit": func(data, _ []byte) []byte {
			data[random.IntN(len(data))] ^= 1
			return data
		},
		"a missing line": func(data, _ []byte) []byte {
			all := slices.Collect(bytes.Lines(data))
			all[random.IntN(len(all))] = nil
			return bytes.Join(all, nil)
		},
	} {
		for _, file := range []string{File, copyFile, File + baseSuffix, copyFile + baseSuffix} {
			t.Run(name+"/"+file, func(t *testing.T) {
				dir := t.TempDir()
				read := func(name string) []byte {
					data, err := os.ReadFile(filepath.Join(dir, name))
					must(t, err)
					return data
				}
				fleetOf(20, 0).mustSave(t, dir)
				outdated := read(file)
				all := fleetOf(20, 1)
				changes := fleetOf(4, 2)
				all.mustSave(t, dir)
				changes.mustSave(t, dir)
				maps.Copy(all, changes)
				must(t, os.WriteFile(filepath.Join(dir, file), damage(read(file), outdated), 0o600))
				all.want(t, dir, nil)
				s := Edit(dir, nil)
				s.Preload()
				_, err := s.Save()
				s.Close()
				must(t, err)
				all.want(t, dir, nil)
				if !bytes.Equal(read(File), read(copyFile)) || !bytes.Equal(read(File+baseSuffix), read(copyFile+baseSuffix)) {
					t.Error("the copies still differ")
				}
			})
		}
	}
}

func TestHostChangesThatFailedToSaveApplyUntilAnotherProgramSaves(t *testing.T) {
	dir := t.TempDir()
	fleetOf(2, 0).mustSave(t, dir)
	obstacle := filepath.Join(dir, copyFile+baseSuffix)
	must(t, os.Mkdir(obstacle, 0o700))
	unsaved, err := fleetOf(20, 1).save(dir)
	if err == nil {
		t.Fatal("it was saved")
	}
	fleetOf(20, 1).want(t, dir, unsaved)
	fleetOf(2, 0).want(t, dir, nil)
	fleetOf(2, 2).mustSave(t, dir)
	fleetOf(2, 2).want(t, dir, unsaved)
}

func TestReadersSeeAnIntactStoreWhileItIsWritten(t *testing.T) {
	dir := t.TempDir()
	fleetOf(20, 0).mustSave(t, dir)
	var isDone atomic.Bool
	var reading sync.WaitGroup
	defer reading.Wait()
	defer isDone.Store(true)
	reading.Go(func() {
		for !isDone.Load() {
			if got := len(Enrolled(dir, "")); got != 20 {
				t.Errorf("read %d hosts", got)
			}
		}
	})
	for generation := range 15 {
		fleetOf(20, generation).mustSave(t, dir)
	}
}

// Whatever one copy holds, the other one is used.
func FuzzHostsFile(f *testing.F) {
	f.Add(lines{"host:h0": "{}", baseKey: "1"}.encode())
	f.Add([]byte("00000000\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		dir := t.TempDir()
		all := fleetOf(2, 0)
		all.mustSave(t, dir)
		must(t, os.WriteFile(filepath.Join(dir, File), data, 0o600))
		all.want(t, dir, nil)
	})
}

// Whatever the files of an earlier release hold, a new host can be saved.
func FuzzLegacyFiles(f *testing.F) {
	f.Add("web-* \ndb1,a {}\n", "2026-01-01T00:00:00Z\nssh-ed25519 AAAA\tapp-1\t\t2026-02-01T00:00:00Z\t{}\nother\n")
	f.Add("~host:db1 \n~host:x\n~~ 0\n", `{"a\nb": "2026-01-01T00:00:00Z"}`)
	f.Add("a\tb {}\n\xff \n, x\n", `{"db1": {"keys": [""], "by": "?"}}`)
	f.Fuzz(func(t *testing.T, hosts, others string) {
		dir := t.TempDir()
		must(t, os.WriteFile(filepath.Join(dir, legacyFile), []byte(hosts), 0o600))
		for _, name := range strings.Fields("hosts-changes hosts-former hosts-listed hosts-progress hosts-removed pools-left pools-listed") {
			must(t, os.WriteFile(filepath.Join(dir, name), []byte(others), 0o600))
		}
		fleetOf(1, 0).mustSave(t, dir)
		s := Open(dir, nil)
		defer s.Close()
		s.Preload()
		s.State()
		FormerHosts.All(s)
		if Hosts.All(s)["h0"] == nil || s.Err != nil {
			t.Errorf("the new host is lost: %v", s.Err)
		}
	})
}

// Named pipes in place of the bases hold the reader up, while a writer finishes the first copy behind it.
func TestSlowReaderGetsAllHostsEvenWhileStoreIsRewritten(t *testing.T) {
	dir := t.TempDir()
	next := t.TempDir()
	fleetOf(20, 0).mustSave(t, dir)
	fleetOf(21, 1).mustSave(t, next)
	firstBase := filepath.Join(dir, File+baseSuffix)
	secondBase := filepath.Join(dir, copyFile+baseSuffix)
	for _, base := range []string{firstBase, secondBase} {
		must(t, os.Remove(base))
		must(t, syscall.Mkfifo(base, 0o600))
	}
	read := make(chan int)
	go func() { read <- len(Enrolled(dir, "")) }()
	must(t, os.WriteFile(firstBase, nil, 0))
	for _, name := range []string{File + baseSuffix, File} {
		must(t, os.Rename(filepath.Join(next, name), filepath.Join(dir, name)))
	}
	pipe, err := os.OpenFile(secondBase, os.O_WRONLY, 0)
	must(t, err)
	defer pipe.Close()
	if got := <-read; got != 21 {
		t.Errorf("read %d hosts", got)
	}
}

func TestOpenReaderDoesNotBlockOtherReadersOrWriters(t *testing.T) {
	dir := t.TempDir()
	fleetOf(20, 0).mustSave(t, dir)
	waiting := Open(dir, nil)
	defer waiting.Close()
	fleetOf(20, 0).want(t, dir, nil)
	fleetOf(21, 1).mustSave(t, dir)
	fleetOf(21, 1).want(t, dir, nil)
	runtime.GC()
	if got := len(Hosts.All(waiting)); got != 20 {
		t.Errorf("the earlier reader has %d hosts: %v", got, waiting.Err)
	}
}

func TestARunningProgramSeesFilesThatWereRestoredInPlace(t *testing.T) {
	dir := t.TempDir()
	backup := t.TempDir()
	fleetOf(1, 0).mustSave(t, dir)
	fleetOf(1, 0).want(t, dir, nil)
	fleetOf(3, 1).mustSave(t, backup)
	for _, name := range []string{File, copyFile} {
		data, err := os.ReadFile(filepath.Join(backup, name))
		must(t, err)
		must(t, os.WriteFile(filepath.Join(dir, name), data, 0o600))
	}
	fleetOf(3, 1).want(t, dir, nil)
}
