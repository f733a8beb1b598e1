package evidence

import (
	"bufio"
	"cmp"
	"crypto/sha256"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"

	"golang.org/x/mod/sumdb/tlog"
	"golang.org/x/sync/errgroup"

	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/auditor/accesscheck"
	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// AuditLog is one broker's audit log with its signed checkpoint.
type AuditLog struct {
	Signed logtree.Signed
	Source logtree.Source
}

// Config holds the inputs for writing an evidence folder.
type Config struct {
	Chain        policy.Chain
	Record       AuditLog // The broker's log and checkpoint against which each event's Merkle inclusion proof is built.
	ProviderKeys []*event.ProviderKeysChanged
	Question     Question
	Now          statement.Time
	AllReports   bool // include hosts' reports about other users, so that a verifier can check for gaps
	Disputed     bool // the stewards signed two versions of the newest revision
}

// Gathered is what the audit log and the brokers have about one grant or break-glass session.
type Gathered struct {
	Own    []event.Event // the request, decisions, end, review and host reports of this access
	Causes []event.Event // the events that indirectly revoked the grant; see eventcheck.Access
	Input  accesscheck.Input
	Stores func(*accesscheck.Recording) []accesscheck.Store
}

// Signer is a function that signs a folder's manifest. It must create the message header, pass the header to encode to
// get the manifest's bytes, and sign those bytes as a message of kind "evidence".
type Signer func(encode func(statement.Head) ([]byte, error)) (statement.Proof, error)

// Writer writes an evidence folder under a temporary name, and renames it once it is complete and verified.
type Writer struct {
	config    Config
	dir, temp string
	hashes    tlog.HashReader
	loose     *looseFiles
	contents  contents
	sums      sums
	removals  map[statement.Hash]int
	largest   int64
	newest    uint64 // the highest index of an event
	files     int    // how many recording files have been written
	err       error  // the first error; nothing is written after it
}

// Create starts a folder at a path that must not exist yet. The caller must call Discard, even after Finish.
func Create(dir string, c Config) (*Writer, error) {
	dir = filepath.Clean(dir)
	if err := CheckAbsent(dir); err != nil {
		return nil, err
	}
	temp, err := os.MkdirTemp(filepath.Dir(dir), "unfinished-evidence-")
	if err != nil {
		return nil, fmt.Errorf("cannot create a temporary folder next to %s: %w", dir, err)
	}

	w := &Writer{config: c, dir: dir, temp: temp, sums: sums{}, removals: map[statement.Hash]int{},
		hashes:   logtree.ProvenHashes(c.Record.Signed.LogHead, tiles.Cached(c.Record.Source, 1024)),
		contents: contents{Question: c.Question, Copied: c.Now, AllReports: c.AllReports, Disputed: c.Disputed}}

	for _, name := range directories {
		w.fail(os.Mkdir(filepath.Join(temp, name), 0o700))
	}

	var keys []policy.KeySet
	for _, e := range c.ProviderKeys {
		keys = append(keys, e.Set)
		w.contents.ProviderKeys = append(w.contents.ProviderKeys, e.Index)
	}
	w.loose = newLooseFiles(c.Chain.WithKeys(keys), w.put)
	for _, e := range c.ProviderKeys {
		w.putEvent(e)
	}
	return w, nil
}

// CheckAbsent returns an error that matches fs.ErrExist if anything exists at the path.
func CheckAbsent(dir string) error {
	_, err := os.Lstat(dir)
	switch {
	case err == nil:
		return fmt.Errorf("%s: %w", dir, fs.ErrExist)
	case errors.Is(err, fs.ErrNotExist):
		return nil
	}
	return err
}

// Discard removes the temporary folder. It does nothing after Finish has succeeded.
func (w *Writer) Discard() { os.RemoveAll(w.temp) }

// Add adds a grant or break-glass session, with the verified chunks of its recordings. It returns the problems that it
// found in the brokers' copies of those chunks.
func (w *Writer) Add(g Gathered) (ofStores []accesscheck.Remark, err error) {
	// Ignore the enrolments that this client has verified by other means, because a reader of the folder will not have
	// them.
	g.Input.Known = nil
	access := accesscheck.Open(g.Input)
	listed := listedAccess{ID: g.Input.ID}
	listed.AllHosts = g.Input.AllHosts && g.Input.Host == "" && access.Grant != nil && access.Grant.HasOpenHosts()

	if g.Input.Adopted != nil && len(access.Recordings) > 0 {
		w.contents.Adopted = g.Input.Adopted
	}
	listed.LoggedUnder = neededRevisions(g.Input, access)

	hosts := map[statement.HostName]bool{}
	for _, e := range w.needed(g, access) {
		w.putEvent(e)
		listed.Events = append(listed.Events, e.Head().Index)
		switch e := e.(type) {
		case *event.HostEnrolled:
			hosts[e.Host] = true
		case *event.HostRenewed:
			hosts[e.Host] = true
		}
	}
	for _, e := range g.Causes {
		w.putEvent(e)
		listed.Causes = append(listed.Causes, e.Head().Index)
	}

	for _, p := range g.Input.Removals {
		if removal, err := hostverify.VerifyRemoval(w.config.Chain, p); err == nil && hosts[removal.Body().Name] {
			listed.Removals = append(listed.Removals, w.putRemoval(p))
		}
	}
	for _, r := range access.Remarks {
		if isReportGap(r) && !w.config.AllReports {
			listed.Holes = append(listed.Holes, r)
		}
	}

	for _, rec := range access.Recordings {
		file, remarks := w.putRecording(access, rec, g.Stores(rec))
		listed.Recordings = append(listed.Recordings, listedRecording{rec.Listed, file})
		ofStores = append(ofStores, remarks...)
	}

	w.contents.Accesses = append(w.contents.Accesses, listed)
	return ofStores, w.err
}

// neededRevisions returns the entries of in.LoggedUnder that the folder must store. Each entry says which policy
// revision was in force when a host's enrolment or removal was logged. Only entries for messages in this input are
// needed, and none at all if verification gives the same result without them.
func neededRevisions(in accesscheck.Input, access *accesscheck.Access) map[statement.Hash]uint64 {
	part := map[statement.Hash]uint64{}
	proofs := slices.Clone(in.Removals)
	for _, e := range in.Events {
		proof, _ := event.ProofOf(e)
		proofs = append(proofs, proof)
	}
	for _, p := range proofs {
		if revision, isKnown := in.LoggedUnder[p.Hash()]; isKnown {
			part[p.Hash()] = revision
		}
	}

	in.LoggedUnder = nil
	if len(part) == 0 || reflect.DeepEqual(accesscheck.Open(in).Remarks, access.Remarks) {
		return nil
	}
	return part
}

// needed returns, in order, the events that a verifier needs. It leaves out messages that the brokers refused.
func (w *Writer) needed(g Gathered, access *accesscheck.Access) []event.Event {
	all := lists.Keep(g.Own, func(e event.Event) bool { return accessOf(e) == g.Input.ID })
	continued := map[string]bool{g.Input.ID: true}
	for _, e := range g.Input.Events {
		if continued[Extended(e)] {
			continued[accessOf(e)] = true
		}
		isNeeded := event.ChangesEnrolment(e)
		switch e.(type) {
		case *event.RequestFiled, *event.DecisionFiled:
			isNeeded = continued[accessOf(e)]
		case *event.HostReported:
			isNeeded = w.config.AllReports || access.Needs(e)
		}
		if isNeeded {
			all = append(all, e)
		}
	}

	slices.SortFunc(all, func(a, b event.Event) int { return cmp.Compare(a.Head().Index, b.Head().Index) })
	return slices.CompactFunc(all, func(a, b event.Event) bool { return a.Head().Index == b.Head().Index })
}

func (w *Writer) putEvent(e event.Event) {
	index := e.Head().Index
	name := eventName(index)
	if _, has := w.sums[name+".json"]; has || w.err != nil {
		return
	}

	leaf, err := event.Encode(e)
	w.fail(err)
	proof, err := tlog.ProveRecord(int64(w.config.Record.Signed.Size), int64(index), w.hashes)
	if err != nil {
		w.fail(fmt.Errorf("cannot prove event %d: %w", index, err))
	}

	w.put(name+".json", leaf)
	w.put(name+".proof", encodeHashes(proof))
	w.loose.add(e)

	w.newest = max(w.newest, index)
}

func (w *Writer) putRemoval(p statement.Proof) int {
	if w.removals[p.Hash()] == 0 {
		n := len(w.removals) + 1
		w.removals[p.Hash()] = n
		w.loose.addRemoval(n, p)
	}
	return w.removals[p.Hash()]
}

// putRecording writes a recording's chunks to a file. It returns the file's number, or 0 if there is no valid chunk.
func (w *Writer) putRecording(a *accesscheck.Access, rec *accesscheck.Recording, stores []accesscheck.Store) (int, []accesscheck.Remark) {
	var ofStores []accesscheck.Remark
	var result accesscheck.Result
	name := recordingFile(w.files + 1)
	w.putStream(name, func(to io.Writer) (err error) {
		result, err = a.Read(rec, stores, nil, func(s accesscheck.Step) error {
			if s.Remark == nil {
				line, err := s.Chunk.Encode()
				if err == nil {
					_, err = to.Write(append(line, '\n'))
				}
				return err
			}
			switch s.Remark.Kind {
			case accesscheck.Unavailable, accesscheck.Altered, accesscheck.Foreign, accesscheck.Forged, accesscheck.Reordered:
				ofStores = append(ofStores, *s.Remark)
			}
			return nil
		})
		return err
	})

	if result.LastChunk == 0 && w.err == nil {
		delete(w.sums, name)
		w.fail(os.Remove(filepath.Join(w.temp, name)))
		return 0, ofStores
	}
	w.files++
	return w.files, ofStores
}

// AddMissing records gaps in the audit log or the period that concern no particular grant. They make the verdict
// incomplete.
func (w *Writer) AddMissing(reasons ...verdict.Reason) {
	w.contents.Missing = append(w.contents.Missing, reasons...)
}

// Finish completes the folder and returns its verdict. It adds the main broker's checkpoint, and each checkpoint from
// the other brokers that covers all of the folder's events. It then signs the folder, verifies it, and gives it its
// final name.
func (w *Writer) Finish(others []AuditLog, sign Signer) (Verdict, error) {
	w.putCheckpoints(others)
	listed, err := json.Marshal(w.contents, jsontext.Multiline(true))
	w.fail(err)
	w.put(fileContents, append(listed, '\n'))
	w.put(fileReadme, []byte(readme))
	if w.err == nil {
		w.putManifest(sign)
	}
	if w.err != nil {
		return Verdict{}, w.err
	}

	folder, err := Open(os.DirFS(w.temp), w.config.Chain.Deployment())
	if err != nil {
		return Verdict{}, fmt.Errorf("the new folder failed verification: %w", err)
	}
	v := folder.Verdict()
	return v, w.commit()
}

func (w *Writer) putCheckpoints(others []AuditLog) {
	first := w.config.Record
	w.contents.Checkpoints = 1
	w.put(checkpointName(1)+".txt", first.Signed.Text)
	for _, other := range others {
		if other.Signed.Broker == first.Signed.Broker {
			continue
		}

		older := first
		newer := other
		if older.Signed.Size > newer.Signed.Size {
			older, newer = newer, older
		}
		if err := logtree.Extends(newer.Source, older.Signed.LogHead, newer.Signed.LogHead); err != nil {
			w.fail(fmt.Errorf("brokers %s and %s: %w", first.Signed.Broker, other.Signed.Broker, err))
		}

		if other.Signed.Size <= w.newest { // this checkpoint is consistent, but too old to cover the folder's events
			continue
		}
		proof, err := tlog.ProveTree(int64(newer.Signed.Size), int64(older.Signed.Size),
			logtree.ProvenHashes(newer.Signed.LogHead, newer.Source))
		w.fail(err)
		w.contents.Checkpoints++
		w.put(checkpointName(w.contents.Checkpoints)+".txt", other.Signed.Text)
		w.put(checkpointName(w.contents.Checkpoints)+".proof", encodeHashes(proof))
	}
}

func (w *Writer) putManifest(sign Signer) {
	var list []byte
	proof, err := sign(func(head statement.Head) ([]byte, error) {
		head.Kind = Kind
		head.Policy = w.config.Chain.Ref()
		w.loose.close(head)
		list = w.sums.encode()
		return json.Marshal(manifest{Head: head, Format: currentFormat, Sums: statement.HashOf(list), Bytes: w.largest})
	})
	w.fail(err)
	if err == nil {
		w.put(fileSums, list)
		w.put(fileManifest, proof.Payload)
		w.put(fileSignature, armour(proof.Signatures[0]))
	}
}

// commit syncs every file to disk, and then gives the folder its final name. It fails if a file or folder with that
// name already exists.
func (w *Writer) commit() error {
	var syncs errgroup.Group
	syncs.SetLimit(32) // many parallel syncs take about as long as one
	for name := range w.sums {
		syncs.Go(func() error {
			file, err := os.OpenFile(filepath.Join(w.temp, name), os.O_WRONLY, 0)
			if err != nil {
				return err
			}
			return errors.Join(file.Sync(), file.Close())
		})
	}
	for _, name := range append([]string{"."}, directories...) {
		syncs.Go(func() error { return atomicfile.SyncDir(filepath.Join(w.temp, name)) })
	}

	if err := cmp.Or(syncs.Wait(), CheckAbsent(w.dir)); err != nil {
		return err
	}
	return atomicfile.Rename(w.temp, w.dir)
}

func (w *Writer) fail(err error) { w.err = cmp.Or(w.err, err) }

func (w *Writer) put(name string, data []byte) {
	w.putStream(name, func(to io.Writer) error {
		_, err := to.Write(data)
		return err
	})
}

func (w *Writer) putStream(name string, fill func(io.Writer) error) {
	if len(w.sums) >= maxFiles {
		w.fail(fmt.Errorf("a folder can contain at most %d files: choose a shorter period or a single host", maxFiles))
	}
	if w.err != nil {
		return
	}

	file, err := os.OpenFile(filepath.Join(w.temp, name), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	w.fail(err)
	if err != nil {
		return
	}

	hash := sha256.New()
	buffered := bufio.NewWriter(io.MultiWriter(file, hash))
	w.fail(cmp.Or(fill(buffered), buffered.Flush()))
	size, err := file.Seek(0, io.SeekCurrent)
	w.fail(cmp.Or(err, file.Close()))
	w.sums[name] = statement.Hash(hash.Sum(nil))
	w.largest = max(w.largest, size)
}
