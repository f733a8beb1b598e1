package evidence

import (
	"bufio"
	"bytes"
	"encoding/json/v2"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"slices"

	"golang.org/x/mod/sumdb/tlog"

	"pim-ssh/broker/auditlog/verifylog"
	"pim-ssh/broker/auditor/accesscheck"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// Folder is an evidence folder that Open has found intact: an auditor of the deployment signed its files, and its
// events are proved to be in the audit log. The Accesses field and the Verdict method say what those events prove about
// each grant.
type Folder struct {
	Accesses []*Access

	files       *files
	manifest    manifest
	signers     []statement.Signer // who signed the manifest
	contents    contents
	chain       policy.Chain // includes the identity providers' keys from the audit log
	checkpoints []logtree.Signed
	events      map[uint64]event.Event
	removals    map[int]statement.Proof
	doubts      []string // caveats specific to this folder, for Verdict.Limits
	errNewer    error    // set if only a later release can read the folder
}

// Open verifies an evidence folder whose policy history must contain the revision with the hash anchor. The first
// revision's hash is the deployment's ID. Open follows no symbolic links. If any files are wrong, it returns an error of
// type *Damage that names them. Recordings are read later, on demand, so dir must stay readable until then.
func Open(dir fs.FS, anchor statement.Hash) (*Folder, error) {
	files := &files{fs: dir, present: map[string]bool{}, used: map[string]bool{}, faults: map[string]string{}}
	if err := files.list("."); err != nil {
		return nil, err
	}
	f := &Folder{files: files, events: map[uint64]event.Event{}, removals: map[int]statement.Proof{}}
	if !files.present[fileManifest] && !files.present[fileSums] {
		return nil, ErrNoFolder
	}

	hasChain := f.readManifest() && f.readChain()
	if hasChain && f.chain.RevisionOf(anchor) == 0 {
		// Do not show the deployment ID from the folder. A user might just retry with that ID, which would defeat the
		// check.
		why := fmt.Sprintf("it does not belong to deployment %s, or was exported before the revision with that hash", anchor)
		return nil, &Damage{Faults: []Fault{{File: fileManifest, Why: why}}, IsForeign: true}
	}
	if hasChain && f.readContents() && f.readCheckpoints() {
		f.readEvents()
		f.checkWriter()
	}

	if len(files.faults) == 0 {
		if f.errNewer != nil {
			return nil, verifylog.TooOld("this evidence", f.errNewer)
		}
		for _, listed := range f.contents.Accesses {
			f.Accesses = append(f.Accesses, f.verifyAccess(listed))
		}
		f.checkRest()
	}

	if damage := files.damage(); damage != nil {
		return nil, damage
	}
	return f, nil
}

// ErrNoFolder means that a directory has neither a manifest nor SHA256SUMS.
var ErrNoFolder = errors.New("it is not an evidence folder: it has no " + fileManifest)

// readManifest reads the signed list of files, and compares every file with it. checkWriter checks the signer later,
// once the policy has been read.
func (f *Folder) readManifest() bool {
	payload, hasPayload := f.files.readUnlisted(fileManifest, maxDocument)
	text, hasSignature := f.files.readUnlisted(fileSignature, maxSmall)
	list, hasList := f.files.readUnlisted(fileSums, maxList)
	if !hasPayload || !hasSignature || !hasList {
		return false
	}

	var version struct {
		Format int `json:"format"`
	}
	if bytes.Contains(text, []byte("\r\n")) {
		f.files.fault(fileSignature, "it was altered: its line endings were changed")
		text = bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n"))
	}
	signature, err := unarmour(text)
	if err != nil {
		f.files.fault(fileSignature, "it was altered: %v", err)
		return false
	}

	if f.signers, err = statement.OpenPayload(Kind, statement.Proof{Payload: payload, Signatures: [][]byte{signature}}); err != nil {
		f.files.fault(fileManifest, "it or %s was altered: %v", fileSignature, err)
	} else if json.Unmarshal(payload, &version) == nil && version.Format > currentFormat {
		f.errNewer = fmt.Errorf("it has format %d", version.Format)
		return false
	} else if err = statement.DecodeStrict(payload, &f.manifest); err != nil || f.manifest.Format < firstFormat || f.manifest.Kind != Kind {
		f.files.fault(fileManifest, "it is not an evidence manifest")
	}
	if _, isWrong := f.files.faults[fileManifest]; isWrong {
		return false
	}

	if statement.HashOf(list) != f.manifest.Sums {
		f.files.fault(fileSums, "it was altered: its hash does not match %s", fileManifest)
	}
	// Continue with Unix line endings, so that other files whose line endings were changed are reported too.
	list = bytes.ReplaceAll(list, []byte("\r\n"), []byte("\n"))
	if f.files.sums, err = parseSums(list); err != nil {
		f.files.fault(fileSums, "%v", err)
		return false
	}
	f.files.compareAll(f.manifest.Bytes)
	return true
}

func unarmour(text []byte) ([]byte, error) {
	block, _ := pem.Decode(text)
	if block == nil || !bytes.Equal(armour(block.Bytes), text) {
		return nil, errors.New("it is not a single ASCII-armoured SSH signature")
	}
	return block.Bytes, nil
}

// readChain reads and verifies the policy history, starting with the revision whose hash is the deployment's id.
func (f *Folder) readChain() bool {
	for revision := uint64(1); revision <= max(f.manifest.Policy.Revision, 1); revision++ {
		name := policyName(revision) + ".json"
		p, read := f.readProof(policyName(revision))
		if !read {
			return false
		}
		if err := f.advance(p); err != nil {
			f.files.fault(name, "the policy history is broken or forked at this revision: %v", err)
			return false
		}
	}

	if f.chain.Ref() != f.manifest.Policy {
		f.files.fault(policyName(f.chain.Ref().Revision)+".json", "the policy history is forked: %s refers to a "+
			"different revision %d",
			fileManifest, f.manifest.Policy.Revision)
	}
	return f.chain.Ref() == f.manifest.Policy
}

func (f *Folder) readProof(name string) (p statement.Proof, read bool) {
	p.Payload, read = f.files.read(name+".json", statement.MaxPolicy)
	for n := 1; read && (n == 1 || f.files.present[signatureFile(name, n)]); n++ {
		text, has := f.files.read(signatureFile(name, n), maxSmall)
		signature, err := unarmour(text)
		if err != nil {
			f.files.fault(signatureFile(name, n), "%v", err)
		}
		p.Signatures = append(p.Signatures, signature)
		read = has && err == nil
	}
	return p, read
}

func (f *Folder) advance(p statement.Proof) (err error) {
	if f.chain.Ref().Revision == 0 {
		if p.Hash() != f.manifest.Deployment {
			return errors.New("its hash is not the deployment's id")
		}
		f.chain, err = policy.Genesis(p)
		return err
	}

	next, err := f.chain.Advance(p)
	if early := (*policy.Announced)(nil); errors.As(err, &early) && len(early.Stewards) > 0 {
		next, err = f.chain.Adopt(p)
		f.doubt("That no steward stopped a policy revision during its delay. Compare the newest revision with pim-ssh policy log.")
	} else if early != nil {
		next, err = f.chain.Adopt(p)
		f.doubt("That policy revision %d took effect. Custodians signed it instead of the stewards, who could "+
			"override it during a waiting period.", next.Ref().Revision)
	}

	if err == nil {
		f.chain = next
	}
	return err
}

func (f *Folder) doubt(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(f.doubts, text) {
		f.doubts = append(f.doubts, text)
	}
}

func (f *Folder) readContents() bool {
	data, read := f.files.read(fileContents, maxList)
	if !read {
		return false
	}
	err := statement.DecodeStrict(data, &f.contents)
	if err == nil && (f.contents.Checkpoints < 1 || len(f.contents.Accesses) == 0) {
		err = errors.New("it lists no checkpoint, or no grant or break-glass session")
	}
	if err != nil {
		f.files.fault(fileContents, "%v", err)
	}
	return err == nil
}

// readCheckpoints verifies the brokers' checkpoints, and that each is consistent with the first.
func (f *Folder) readCheckpoints() bool {
	for n := 1; n <= f.contents.Checkpoints; n++ {
		name := checkpointName(n) + ".txt"
		text, read := f.files.read(name, maxSmall)
		if !read {
			return false
		}

		signed, err := verifylog.OpenCheckpoint(f.chain, text)
		if err == nil && slices.ContainsFunc(f.checkpoints, func(c logtree.Signed) bool { return c.Broker == signed.Broker }) {
			err = fmt.Errorf("it is a second checkpoint from broker %s", signed.Broker)
		}
		if err == nil && n > 1 {
			err = f.checkAgrees(checkpointName(n)+".proof", signed)
		}
		if err != nil {
			f.files.fault(name, "%v", err)
			return false
		}

		if _, err := logtree.Open(text, f.chain.Deployment(), f.chain.Current().LogKeys()); err != nil {
			f.doubt("That broker %s signed its checkpoint while its key was valid. The newest policy in this folder "+
				"no longer lists that key.",
				signed.Broker)
		}
		f.checkpoints = append(f.checkpoints, signed)
	}
	return true
}

func (f *Folder) checkAgrees(name string, newer logtree.Signed) error {
	older := f.checkpoints[0]
	if older.Size > newer.Size {
		older, newer = newer, older
	}
	proof, read := f.readHashes(name)
	if read && tlog.CheckTree(proof, int64(newer.Size), tlog.Hash(newer.Root), int64(older.Size), tlog.Hash(older.Root)) != nil {
		return fmt.Errorf("%s does not prove that brokers %s and %s signed the same audit log", name, older.Broker, newer.Broker)
	}
	return nil
}

func (f *Folder) readHashes(name string) ([]tlog.Hash, bool) {
	text, read := f.files.read(name, maxSmall)
	hashes, err := parseHashes(text)
	if err != nil {
		f.files.fault(name, "%v", err)
	}
	return hashes, read && err == nil
}

func (f *Folder) readEvents() {
	var keys []policy.KeySet
	for _, index := range f.contents.ProviderKeys {
		switch e := f.readEvent(index).(type) {
		case nil:
		case *event.ProviderKeysChanged:
			keys = append(keys, e.Set)
		default:
			f.files.fault(eventName(index)+".json", "it does not contain an identity provider's keys")
		}
	}
	f.chain = f.chain.WithKeys(keys)

	for _, listed := range f.contents.Accesses {
		for i, index := range listed.Events {
			if i > 0 && index <= listed.Events[i-1] {
				f.files.fault(fileContents, "the events of %.80s are out of order", listed.ID)
			}
			f.readEvent(index)
		}
		for _, index := range listed.Causes {
			f.readEvent(index)
		}
		for _, n := range listed.Removals {
			if _, has := f.removals[n]; !has && len(f.files.faults) < maxFaults {
				f.removals[n], _ = f.readProof(removalName(n))
			}
		}
	}
}

// readEvent reads an event and verifies that every checkpoint covers it. It returns nil after a fault, or if only a
// later release can decode the event.
func (f *Folder) readEvent(index uint64) event.Event {
	name := eventName(index) + ".json"
	if f.files.used[name] || len(f.files.faults) == maxFaults {
		return f.events[index]
	}

	leaf, hasLeaf := f.files.read(name, maxDocument)
	proof, hasProof := f.readHashes(eventName(index) + ".proof")
	if !hasLeaf || !hasProof {
		return nil
	}

	first := f.checkpoints[0]
	if slices.ContainsFunc(f.checkpoints, func(c logtree.Signed) bool { return c.Size <= index }) ||
		tlog.CheckRecord(proof, int64(first.Size), tlog.Hash(first.Root), int64(index), tlog.RecordHash(leaf)) != nil {
		f.files.fault(name, "its proof does not show that it is event %d of the audit log that the brokers signed", index)
		return nil
	}

	e, err := event.Decode(leaf)
	if errors.Is(err, event.ErrUnknownVersion) {
		f.errNewer = err
		return nil
	}
	if err == nil && e.Head().Index != index {
		err = fmt.Errorf("it claims to be event %d", e.Head().Index)
	}
	if err != nil {
		f.files.fault(name, "%v", err)
		return nil
	}

	f.checkPlace(e)
	f.events[index] = e
	return e
}

// checkPlace checks that the folder contains the policy revision under which an event's message was signed, and reports
// a fault if not.
func (f *Folder) checkPlace(e event.Event) {
	p, _ := event.ProofOf(e)
	var head statement.Head
	if json.Unmarshal(p.Payload, &head) != nil || head.Deployment != f.chain.Deployment() || head.Policy.Revision == 0 {
		return // The signed message is absent or forged. f.verifyAccess reports a forgery when it checks the grant.
	}
	switch name := policyName(head.Policy.Revision) + ".json"; f.chain.Place(head.Policy) {
	case policy.Ahead:
		f.files.fault(name, "the policy history is incomplete: event %d refers to this revision", e.Head().Index)
	case policy.Foreign:
		f.files.fault(name, "the policy history is forked: event %d refers to a different revision %d", e.Head().Index,
			head.Policy.Revision)
	case policy.Known:
	}
}

// checkWriter checks that the manifest was signed by an auditor under the folder's newest revision.
func (f *Folder) checkWriter() {
	then, err := identify(f.chain, signedBy(f.manifest.Head, f.signers))
	switch {
	case err != nil:
		f.files.fault(fileSignature, "the folder is not signed by an auditor: %v", err)
	case !then.Current().MayBe(statement.Auditor, f.manifest.Person):
		f.files.fault(fileSignature, "%s signed the folder, but is not an auditor", f.manifest.Person)
	default:
		f.doubtSignIn(then, f.manifest.Head)
	}
}

// checkRest checks the files that are derived from others, and reports files that nothing refers to.
func (f *Folder) checkRest() {
	loose := newLooseFiles(f.chain, f.files.expect)
	for _, e := range f.events {
		loose.add(e)
	}
	for n, p := range f.removals {
		loose.addRemoval(n, p)
	}
	loose.close(f.manifest.Head)

	f.files.used[fileReadme] = true
	for _, listed := range f.contents.Accesses {
		for _, rec := range listed.Recordings {
			name := recordingFile(rec.File)
			if _, has := f.files.sums[name]; rec.File != 0 && (!has || f.files.used[name]) {
				f.files.fault(name, "it is missing, or is listed for two recordings")
			}
			f.files.used[name] = rec.File != 0
		}
	}

	for _, name := range lists.SortedKeys(f.files.sums) {
		if !f.files.used[name] {
			f.files.fault(name, "it was added: nothing in %s refers to it", fileContents)
		}
	}
	f.checkBelonging()
}

// Stores returns the source of a recording's chunks in the folder, for accesscheck.Access.Read.
func (a *Access) Stores(rec *accesscheck.Recording) []accesscheck.Store {
	name, has := a.files[recordingKey{rec.Host, rec.ID, rec.Session}]
	if !has {
		return nil
	}
	return []accesscheck.Store{{Name: name, Chunks: func(accesscheck.Listed) iter.Seq2[[]byte, error] { return lines(a.dir, name) }}}
}

func lines(dir fs.FS, name string) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		file, err := dir.Open(name)
		if err != nil {
			yield(nil, err)
			return
		}
		defer file.Close()

		scanner := bufio.NewScanner(file)
		scanner.Buffer(nil, recording.MaxChunk+1)
		for scanner.Scan() {
			if !yield(bytes.Clone(scanner.Bytes()), nil) {
				return
			}
		}
		if err := scanner.Err(); err != nil {
			yield(nil, err)
		}
	}
}
