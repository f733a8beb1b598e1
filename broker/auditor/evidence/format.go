package evidence

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"

	"golang.org/x/mod/sumdb/tlog"

	"pim-ssh/broker/auditor/accesscheck"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/statement"
)

// Kind is the signature kind of a manifest, so that its signature is not valid for any other kind of message.
const Kind statement.Kind = "evidence"

// The versions of the folder format. Content that an older release cannot parse must raise currentFormat, so that the
// release tells the user to upgrade instead of reporting the folder as damaged.
const (
	firstFormat   = 1
	causesFormat  = 3 // the first that stores the cause of each revocation
	currentFormat = 3
)

// Limits of a folder.
const (
	maxFiles    = 500_000
	maxList     = 64 << 20 // size limit of SHA256SUMS and of contents.json, in bytes
	maxDocument = 4 << 20  // size limit of an event, a policy revision or the manifest
	maxSmall    = 8 << 10  // size limit of a signature, a checkpoint or a proof
	maxHeld     = 1 << 30  // total bytes read into memory; recordings are streamed
	maxFaults   = 1000     // at most this many damaged files are reported, so that a hostile folder cannot flood the output
)

// The files that every folder has.
const (
	fileManifest  = "manifest.json"
	fileSignature = "manifest.sig"
	fileSums      = "SHA256SUMS"
	fileContents  = "contents.json"
	fileSigners   = "allowed_signers"
	fileReadme    = "README.txt"
)

// The names that are allowed in an evidence folder. They never contain text from users or hosts, so they are valid on
// every file system, and cannot collide.
var (
	directories = []string{"checkpoints", "events", "policy", "recordings", "removals", "statements"}
	listedName  = text.LazyRegexp(`^(README\.txt|allowed_signers|contents\.json|(` + strings.Join(directories, "|") +
		`)/[0-9]{1,20}(\.[a-z0-9-]{1,20}){1,3})$`)
)

func policyName(revision uint64) string     { return fmt.Sprintf("policy/%d", revision) }
func eventName(index uint64) string         { return fmt.Sprintf("events/%d", index) }
func checkpointName(n int) string           { return fmt.Sprintf("checkpoints/%d", n) }
func removalName(n int) string              { return fmt.Sprintf("removals/%d", n) }
func recordingFile(n int) string            { return fmt.Sprintf("recordings/%d.jsonl", n) }
func signatureFile(of string, n int) string { return fmt.Sprintf("%s.%d.sig", of, n) }

// manifest is the content of manifest.json, the file that the auditor signs. Head.Policy identifies the newest policy
// revision in the folder.
type manifest struct {
	statement.Head `json:",embed"`
	Format         int            `json:"format"`
	Sums           statement.Hash `json:"sums"`  // hash of SHA256SUMS, which lists every other file
	Bytes          int64          `json:"bytes"` // the size of the largest listed file
}

// Question is the query with which the auditor selected the folder's content.
type Question struct {
	ID     string             `json:"id,omitzero"`
	Since  statement.Time     `json:"since,omitzero"`
	Until  statement.Time     `json:"until,omitzero"`
	Person statement.Person   `json:"person,omitzero"`
	Host   statement.HostName `json:"host,omitzero"`
	Role   statement.RoleName `json:"role,omitzero"`
}

// contents says which files belong to which grant or break-glass session.
type contents struct {
	Question     Question       `json:"question"`
	Copied       statement.Time `json:"copied"` // when the audit log was read, by the auditor's clock
	AllReports   bool           `json:"all_reports"`
	Disputed     bool           `json:"disputed,omitzero"` // the auditor has seen two versions of the newest revision
	Checkpoints  int            `json:"checkpoints"`
	ProviderKeys []uint64       `json:"provider_keys"` // indexes of ProviderKeysChanged events
	Accesses     []listedAccess `json:"accesses"`

	// When each policy revision was adopted, according to the auditor. Set only if a revision shortened the retention
	// of recordings.
	Adopted accesscheck.Adoptions `json:"adopted,omitempty"`
	// Problems that the auditor found with the audit log or the period as a whole, and not with one grant.
	Missing []verdict.Reason `json:"missing,omitempty"`
}

type listedAccess struct {
	ID     string   `json:"id"`
	Events []uint64 `json:"events"` // audit log indexes, ascending
	// Indexes of the events that indirectly revoked the grant; see eventcheck.Access.
	Causes []uint64 `json:"causes,omitempty"`
	// The signed messages that removed hosts, each as the N of its file removals/N. A removal can be verified from its
	// signature, without its audit log event.
	Removals   []int                `json:"removals,omitempty"`
	Recordings []listedRecording    `json:"recordings"`
	Holes      []accesscheck.Remark `json:"holes,omitempty"` // gaps in hosts' report numbers; omitted if the folder has all reports
	// The folder covers every host that the grant's labels selected, even hosts that never reported on the grant.
	AllHosts bool `json:"all_hosts,omitzero"`

	// LoggedUnder gives the policy revision that was in force when each host enrolment or removal was logged, keyed by
	// the message's hash. The auditor took these revisions from the audit log. See hostverify.Trust.
	LoggedUnder map[statement.Hash]uint64 `json:"logged_under,omitempty"`
}

type listedRecording struct {
	accesscheck.Listed `json:",embed"`
	File               int `json:"file,omitzero"` // N in the file name recordings/N.jsonl; 0 if no broker had a chunk
}

// isReportGap reports whether a remark is about a gap in a host's report numbers. Finding such gaps needs all of the host's
// reports, including those about other users.
func isReportGap(r accesscheck.Remark) bool {
	return r.Kind == accesscheck.ReportsMissing && r.From != 0
}

// sums maps file names to hashes. It is encoded in the format of sha256sum(1).
type sums map[string]statement.Hash

func (s sums) encode() []byte {
	var text bytes.Buffer
	for _, name := range lists.SortedKeys(s) {
		fmt.Fprintf(&text, "%s  %s\n", s[name], name)
	}
	return text.Bytes()
}

func parseSums(text []byte) (sums, error) {
	s := sums{}
	previous := ""
	for line := range strings.Lines(string(text)) {
		digits, name, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "  ")
		hash, err := statement.ParseHash(digits)
		switch {
		case err != nil || !listedName().MatchString(name) || name <= previous:
			return nil, fmt.Errorf("line %d: expected a SHA-256 hash and the name of an evidence file, sorted by name", len(s)+1)
		case len(s) == maxFiles:
			return nil, fmt.Errorf("it lists more than %d files", maxFiles)
		}
		s[name] = hash
		previous = name
	}
	return s, nil
}

// encodeHashes encodes an inclusion or consistency proof, with one hash on each line.
func encodeHashes(hashes []tlog.Hash) []byte {
	var text []byte
	for _, hash := range hashes {
		text = append(base64.StdEncoding.AppendEncode(text, hash[:]), '\n')
	}
	return text
}

func parseHashes(text []byte) (hashes []tlog.Hash, err error) {
	for line := range strings.Lines(string(text)) {
		hash, err := tlog.ParseHash(strings.TrimSuffix(line, "\n"))
		if err != nil {
			return nil, errors.New("expected a base64 hash on each line")
		}
		hashes = append(hashes, hash)
	}
	return hashes, nil
}

const readme = `This folder contains evidence exported from pim-ssh. This README is only informative, and proves nothing.

To verify the folder, which requires no key and no network:

    pim-ssh audit evidence verify FOLDER --deployment ID

ID is the deployment's id. Get it from one of the stewards who sign the deployment's policy, or from a contract or an
earlier audit, and download pim-ssh yourself. Never take either from this folder or from the person who sent it: a
forger would supply their own.

To play the session recordings, with the secret key of one of their recipients:

    pim-ssh audit evidence play FOLDER --deployment ID --identity FILE

To check the files and a single signed message without pim-ssh:

    sha256sum -c SHA256SUMS
    ssh-keygen -Y verify -f allowed_signers -I alice -n request@pim-ssh \
        -s statements/12.request.1.sig < statements/12.request.json

The name after -I is the message's "person" field, or host:NAME. This shows which key signed the message. The files in
policy/ show who owns that key: ID is the SHA-256 hash of policy/1.json, and each later revision contains the hash of
the previous one.
`
