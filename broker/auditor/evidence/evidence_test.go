package evidence

import (
	"bytes"
	"encoding/json/v2"
	"errors"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// The indexes of the events in a story's audit log.
const (
	atRequest = 5
	atOpened  = 7
	atErins   = 9
	atReturn  = 12
)

func TestEvidenceFolderVerdictReportsMissingAndForgedData(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*story)
		sound  bool
		want   string
	}{
		"a recorded login": {func(*story) {}, true, `(?s)That it is complete.*all brokers collude.*alice requested db-admin on db1.*` +
			`bob approved.*Revision 2 of the policy proves.*s-1 began, through sshd as postgres.*alice returned it.*chunks in this folder: 3`},
		"the holder was removed since": {func(s *story) {
			s.revise(func(doc *policy.Document) {
				delete(doc.People, "alice")
				delete(doc.Roles, "root")
				doc.Groups["engineers"] = []statement.Person{"erin"}
			})
		}, true, `(?s)Revision 2 of the policy proves.*newest revision in this folder, 3, would no longer grant it.*alice returned it`},
		"the broker was removed since": {func(s *story) {
			s.revise(func(doc *policy.Document) { delete(doc.Brokers, "b1") })
		}, true, `That broker b1 signed its checkpoint while its key was valid`},
		"the broker has a new log key": {func(s *story) {
			s.LogKey = brokertest.Key(s.T)
			s.revise(func(doc *policy.Document) {
				b1 := doc.Brokers["b1"]
				b1.Log = must(statement.KeyOf(s.LogKey.PublicKey()))
				doc.Brokers["b1"] = b1
			})
		}, true, `Revision 2 of the policy proves`},
		"the recording expired": {func(s *story) {
			s.chunks = nil
			s.config.Now = s.grant.From.Add(40 * statement.Day)
		}, true, `expired: `},
		"a piece is lost": {func(s *story) { s.chunks = slices.Delete(s.chunks, 1, 2) }, false, `missing: .*chunk 2`},
		"brokers hide a report": {func(s *story) { s.Events = slices.Delete(s.Events, atErins, atErins+1) }, false,
			`reports-missing: the audit log lacks 1 of the reports of db1`},
		"brokers hide a report, and the folder has all others": {func(s *story) {
			s.Events = slices.Delete(s.Events, atErins, atErins+1)
			s.config.AllReports = true
		}, false, `reports-missing: the audit log lacks 1 of the reports of db1`},
		"brokers open a grant that nobody approved": {func(s *story) { s.Events = slices.Delete(s.Events, atRequest+1, atRequest+2) },
			false, `unapproved: `},
		"brokers open a longer window": {func(s *story) { s.Events[atOpened].(*event.GrantOpened).Grant.Until++ }, false,
			`unapproved: .*a different user, role, hosts, accounts or time window`},
		"brokers record a return that mallory signed": {func(s *story) {
			s.Events[atReturn].(*event.GrantReturned).Proof = s.Sign(statement.End{Head: s.Head(statement.KindEnd, "alice"),
				Grant: string(s.grant.ID), How: statement.Return}, "mallory")
		}, false, `forged: event 12 failed verification`},
		"the stewards signed two policies": {func(s *story) { s.config.Disputed = true }, false, `unconfirmed: the policy history is forked`},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStory(t)
			c.change(s)
			if _, v := s.write(); v.Sound != c.sound || !regexp.MustCompile(c.want).MatchString(textOf(v)) {
				t.Errorf("sound is %v; want %v and %s in\n%s", v.Sound, c.sound, c.want, textOf(v))
			}
		})
	}
}

func TestSSOAuditorCanSignEvidenceFolder(t *testing.T) {
	s := newStory(t)
	corp := brokertest.NewProvider(t, "corp")
	s.revise(func(doc *policy.Document) {
		corp.AddTo(doc)
		doc.AuditorGroups = []policy.Name{"corp:audit"}
		doc.V = doc.MinVersion()
	})
	v, err := s.writeTo(filepath.Join(t.TempDir(), "new"), s.signer(s.Join(corp, "zoe", "audit")))
	if err != nil || !v.Sound || v.Auditor != "zoe@corp" {
		t.Errorf("%v: %+v", err, v)
	}
	_, err = s.writeTo(filepath.Join(t.TempDir(), "new"), s.signer(s.Join(corp, "yan", "canteen")))
	if err == nil || !strings.Contains(err.Error(), "yan@corp signed the folder, but is not an auditor") {
		t.Errorf("somebody of another group signed: %v", err)
	}
}

// b1 pads its log, so that the folder's events lie after the end of b2's.
func TestEvidenceExportDetectsForkedLogEvenIfBrokerAddsFillerEvents(t *testing.T) {
	s := newStory(t)
	s.others = []AuditLog{s.auditLog("b2", s.secondLog)}
	padding := make([]event.Event, len(s.Events))
	for i := range padding {
		padding[i] = &event.GrantLapsed{Grant: broker.StemOf(statement.HashOf([]byte{byte(i)})).Grant()}
	}
	events := s.Events
	s.Events = events[:1:1]
	s.Add(slices.Concat(padding, events[1:])...)
	if v, err := s.writeTo(filepath.Join(t.TempDir(), "new"), s.signer("frank")); !errors.Is(err, logtree.ErrForked) {
		t.Errorf("b2 signed a different log, but the folder is signed by %v: %v", v.Brokers, err)
	}
}

func TestEvidenceIncludesOtherUsersReportsOnlyOnRequest(t *testing.T) {
	s := newStory(t)
	for _, s.config.AllReports = range []bool{false, true} {
		var all []byte
		for _, file := range s.folder() {
			all = append(all, file.Data...)
		}
		if bytes.Contains(all, []byte("erins-affair")) != s.config.AllReports || bytes.Contains(all, []byte(`"person":"erin"`)) {
			t.Errorf("with all reports %v, the folder has too much or too little of erin", s.config.AllReports)
		}
	}
}

// wantNamed checks that Open refuses an evidence folder, and that its error names the file and the cause.
func wantNamed(t *testing.T, dir fs.FS, deployment statement.Hash, file, why string) {
	t.Helper()
	var damage *Damage
	if _, err := Open(dir, deployment); !errors.As(err, &damage) {
		t.Errorf("%s: want damage, got %v", file, err)
	} else if !slices.ContainsFunc(damage.Faults, func(f Fault) bool {
		return (f.File == file || strings.Contains(f.Why, file)) && strings.Contains(f.Why, why)
	}) {
		t.Errorf("want %s: %s, got %v", file, why, damage.Faults)
	}
}

func TestEvidenceCheckReportsAlteredMissingSwappedOrAddedFiles(t *testing.T) {
	s := newStory(t)
	s.others = []AuditLog{s.auditLog("b2", s.secondLog)}
	whole := s.folder()
	foreign := newStory(t).folder()
	id := s.Chain.Deployment()
	for name, file := range whole {
		files := maps.Clone(whole)
		delete(files, name)
		wantNamed(t, files, id, name, "missing")
		files[name] = &fstest.MapFile{Data: append(bytes.Clone(file.Data), '\n')}
		wantNamed(t, files, id, name, "altered")
		if other := foreign[name]; other != nil && !bytes.Equal(other.Data, file.Data) {
			files[name] = other
			wantNamed(t, files, id, name, "altered")
		}
	}
	for added, named := range map[string]string{"notes.txt": "notes.txt", "events/99.json": "events/99.json", "more/1.json": "more"} {
		files := maps.Clone(whole)
		files[added] = &fstest.MapFile{}
		wantNamed(t, files, id, named, "added")
	}
	wantNamed(t, foreign, id, fileManifest, "does not belong to deployment")
	mailed := maps.Clone(whole)
	changed := []string{fileSignature, fileSums, fileContents, "recordings/1.jsonl"}
	for _, name := range changed {
		mailed[name] = &fstest.MapFile{Data: bytes.ReplaceAll(whole[name].Data, []byte("\n"), []byte("\r\n"))}
	}
	for _, name := range changed {
		wantNamed(t, mailed, id, name, "altered")
	}
}

func TestAuditorKeyCannotForgeEvidence(t *testing.T) {
	s := newStory(t)
	whole := s.folder()
	id := s.Chain.Deployment()
	first := s.Chain.Until(1)
	put := func(files fstest.MapFS, name string, data []byte) { files[name] = &fstest.MapFile{Data: data} }
	sibling := s.SignPolicy(first.Next(*must(policy.Parse(first.Proofs()[0].Payload)), brokertest.Now()+1000), "dave")
	for name, c := range map[string]struct {
		change    func(fstest.MapFS)
		signer    statement.Person
		policy    statement.PolicyRef
		file, why string
	}{
		"somebody else signs": {func(fstest.MapFS) {}, "alice", s.Chain.Ref(), fileSignature, "is not an auditor"},
		"an event is changed": {func(f fstest.MapFS) {
			put(f, "events/6.json", bytes.Replace(f["events/6.json"].Data, []byte("bob"), []byte("eve"), 1))
		}, "frank", s.Chain.Ref(), "events/6.json", "its proof does not show"},
		"an event of another grant takes its place": {func(f fstest.MapFS) { put(f, "events/6.json", must(event.Encode(s.Events[3]))) },
			"frank", s.Chain.Ref(), "events/6.json", "its proof does not show"},
		"a statement is changed": {func(f fstest.MapFS) { put(f, "statements/5.request.json", []byte("{}")) },
			"frank", s.Chain.Ref(), "statements/5.request.json", "does not match the policy and the events"},
		"a signer is added": {func(f fstest.MapFS) { put(f, fileSigners, []byte("bob ssh-ed25519 AAAA\n")) },
			"frank", s.Chain.Ref(), fileSigners, "does not match the policy and the events"},
		"a statement is added": {func(f fstest.MapFS) { put(f, "statements/4.decision.json", nil) },
			"frank", s.Chain.Ref(), "statements/4.decision.json", "nothing in contents.json refers to it"},
		"the events are given to another grant": {func(f fstest.MapFS) {
			put(f, fileContents, bytes.ReplaceAll(f[fileContents].Data, []byte(s.grant.ID), []byte("g-other")))
		}, "frank", s.Chain.Ref(), "events/5.json", "does not belong to any grant"},
		"no broker signed the checkpoint": {func(f fstest.MapFS) { put(f, "checkpoints/1.txt", s.auditLog("b1", s.Keys["frank"]).Signed.Text) },
			"frank", s.Chain.Ref(), "checkpoints/1.txt", "not signed"},
		"the chain is cut": {func(f fstest.MapFS) {
			delete(f, "policy/2.json")
			delete(f, "policy/2.1.sig")
		}, "frank", first.Ref(), "policy/2.json", "history is incomplete"},
		"the chain is forked": {func(f fstest.MapFS) {
			put(f, "policy/2.json", sibling.Payload)
			put(f, "policy/2.1.sig", armour(sibling.Signatures[0]))
		}, "frank", statement.PolicyRef{Revision: 2, Hash: sibling.Hash()}, "policy/2.json", "history is forked"},
		"no steward signed a revision": {func(f fstest.MapFS) {
			put(f, "policy/2.1.sig", armour(must(statement.SignPayload(statement.KindPolicy, f["policy/2.json"].Data,
				s.Keys["frank"])).Signatures[0]))
		}, "frank", s.Chain.Ref(), "policy/2.json", "broken or forked"},
	} {
		t.Run(name, func(t *testing.T) {
			files := maps.Clone(whole)
			c.change(files)
			s.signAgain(files, c.signer, c.policy)
			wantNamed(t, files, id, c.file, c.why)
		})
	}
	lines := bytes.SplitAfter(whole["recordings/1.jsonl"].Data, []byte("\n"))
	put(whole, "recordings/1.jsonl", slices.Concat(lines[0], lines[2]))
	s.signAgain(whole, "frank", s.Chain.Ref())
	if v := must(Open(whole, id)).Verdict(); v.Sound || !strings.Contains(textOf(v), "chunk 2") {
		t.Errorf("a piece was cut out:\n%s", textOf(v))
	}
}

func TestEvidenceExportFailsIfBrokersCheckpointsDisagree(t *testing.T) {
	s := newStory(t)
	s.others = []AuditLog{s.auditLog("b2", s.secondLog)}
	s.open("erin") // b2 is behind
	if _, v := s.write(); !slices.Equal(v.Brokers, []statement.BrokerName{"b1", "b2"}) {
		t.Errorf("signed by %v", v.Brokers)
	}
	s.Events[2].(*event.RequestFiled).Person = "gwen"
	if _, err := s.writeTo(filepath.Join(t.TempDir(), "new"), s.signer("frank")); !errors.Is(err, logtree.ErrForked) {
		t.Errorf("brokers signed two records: %v", err)
	}
}

func TestSSHKeygenVerifiesEverySignedMessageInEvidenceFolder(t *testing.T) {
	dir, _ := newStory(t).write()
	run := func(stdin []byte, words ...string) error {
		cmd := exec.Command(words[0], words[1:]...)
		cmd.Dir = dir
		cmd.Stdin = bytes.NewReader(stdin)
		if out, err := cmd.CombinedOutput(); err != nil {
			return errors.New(string(out))
		}
		return nil
	}
	signatures := append(must(fs.Glob(os.DirFS(dir), "*/*.sig")), fileSignature)
	for _, name := range signatures {
		payload := must(os.ReadFile(filepath.Join(dir, regexp.MustCompile(`(\.[0-9])?\.sig$`).ReplaceAllString(name, ".json"))))
		var head struct {
			Kind   statement.Kind `json:"kind"`
			Person string         `json:"person"`
			Host   string         `json:"host"`
		}
		must(0, json.Unmarshal(payload, &head))
		if head.Kind == statement.KindPolicy {
			head.Person = "dave"
		} else if head.Person == "" {
			head.Person = "host:" + head.Host
		}
		words := []string{"ssh-keygen", "-Y", "verify", "-f", fileSigners, "-I", head.Person, "-n", head.Kind.Namespace(), "-s", name}
		if err := run(payload, words...); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if name == "statements/5.request.1.sig" && run(append(payload, ' '), words...) == nil {
			t.Errorf("%s holds for other bytes", name)
		}
	}
	if err := run(nil, "sha256sum", "-c", fileSums); err != nil || len(signatures) != 12 {
		t.Errorf("%d signatures: %v", len(signatures), err)
	}
}

func TestMacOSAndWindowsMetadataFilesAreMarkedUnverified(t *testing.T) {
	s := newStory(t)
	files := s.folder()
	for _, name := range []string{".DS_Store", "events/._5.json", "__MACOSX/events/._5.json", "policy/Thumbs.db", "Desktop.ini"} {
		files[name] = &fstest.MapFile{}
	}
	want := []string{fileReadme, ".DS_Store", "Desktop.ini", "__MACOSX", "events/._5.json", "policy/Thumbs.db"}
	if v := must(Open(files, s.Chain.Deployment())).Verdict(); !v.Sound || !slices.Equal(v.Unverified, want) {
		t.Errorf("sound is %v, unverified are %v", v.Sound, v.Unverified)
	}
}

func TestNonUTF8FileNameIsReportedInJSONVerdict(t *testing.T) {
	s := newStory(t)
	files := s.folder()
	files["._caf\xe9"] = &fstest.MapFile{}
	if _, err := json.Marshal(must(Open(files, s.Chain.Deployment())).Verdict()); err != nil {
		t.Error(err)
	}
	files["caf\xe9"] = &fstest.MapFile{}
	wantNamed(t, files, s.Chain.Deployment(), "caf\ufffd", "added")
}

func TestEvidenceCheckRefusesSymlinksAndOversizedFiles(t *testing.T) {
	s := newStory(t)
	dir, _ := s.write()
	for _, name := range []string{"events/5.json", "policy"} {
		outside := filepath.Join(t.TempDir(), "outside")
		must(0, errors.Join(os.Rename(filepath.Join(dir, name), outside), os.Symlink(outside, filepath.Join(dir, name))))
		wantNamed(t, os.DirFS(dir), s.Chain.Deployment(), name, "link")
	}
	must(0, os.Truncate(filepath.Join(dir, "recordings/1.jsonl"), 1<<36))
	wantNamed(t, os.DirFS(dir), s.Chain.Deployment(), "recordings/1.jsonl", "and the limit is")
	for _, name := range []string{"../x", "/etc/passwd", "events/../1.json", `events\1.json`, "events/1.json\r", "events/con.json"} {
		if _, err := parseSums(sums{name: {1}}.encode()); err == nil {
			t.Errorf("%s may list %q", fileSums, name)
		}
	}
}

func TestEvidenceExportIsAtomicAndNeverOverwrites(t *testing.T) {
	s := newStory(t)
	parent := t.TempDir()
	dir := filepath.Join(parent, "new")
	errLocked := errors.New("the key is locked")
	_, err := s.writeTo(dir, func(func(statement.Head) ([]byte, error)) (statement.Proof, error) {
		return statement.Proof{}, errLocked
	})
	if left := must(os.ReadDir(parent)); !errors.Is(err, errLocked) || len(left) > 0 {
		t.Errorf("%v left %v", err, left)
	}
	_, err = s.writeTo(dir, func(encode func(statement.Head) ([]byte, error)) (statement.Proof, error) {
		must(0, os.Mkdir(dir, 0o700))
		return s.signer("frank")(encode)
	})
	if left := must(os.ReadDir(parent)); !errors.Is(err, fs.ErrExist) || len(left) != 1 || len(must(os.ReadDir(dir))) > 0 {
		t.Errorf("a folder came meanwhile: %v left %v", err, left)
	}
}

// FuzzOpen replaces one file. With the auditor's signature on it, the file reaches its parser.
func FuzzOpen(f *testing.F) {
	s := newStory(f)
	s.others = []AuditLog{s.auditLog("b2", s.secondLog)}
	whole := s.folder()
	names := slices.Sorted(maps.Keys(whole))
	for i, name := range names {
		f.Add(uint8(i), whole[name].Data[:len(whole[name].Data)/2], true)
	}
	f.Add(uint8(slices.Index(names, fileContents)), whole[fileContents].Data, true)
	f.Fuzz(func(t *testing.T, at uint8, data []byte, signed bool) {
		files := maps.Clone(whole)
		name := names[int(at)%len(names)]
		files[name] = (&fstest.MapFile{Data: data})
		if signed {
			s.signAgain(files, "frank", s.Chain.Ref())
		}
		folder, err := Open(files, s.Chain.Deployment())
		if err != nil {
			return
		}
		folder.Verdict()
		if !signed && !bytes.Equal(data, whole[name].Data) {
			t.Errorf("%s was altered, and the folder is intact", name)
		}
	})
}
