package storage

import (
	"encoding/json/v2"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/statement"
)

// Names in the state directory.
const (
	EnrolmentFile     = "enrolment.json"
	identityFile      = "identity"
	NextDir           = "next"     // a state directory of its own, with an identity that is to replace the present one
	machineFile       = "machine"  // sha256 of the machine-id this state directory belongs to
	EnrolledFile      = "enrolled" // exists once a broker has accepted the enrolment
	NewestPolicyFile  = "newest"   // the newest policy revision ever verified here
	AppliedPolicyFile = "in-step"  // the policy revision from which our files in /etc were last generated
	// the policy revision that is waiting for its delay, and when this host first saw it
	AnnouncedFile  = "announced.json"
	LogIndexFile   = "reached"      // the highest audit log index that any broker has sent to this host
	rulesFile      = "rules"        // written by 0.1.0 only
	CheckpointFile = "checkpoint"   // the newest checkpoint of the audit log that was verified here
	EpochFile      = "epoch.json"   // the newest restore of the brokers that was verified here
	RemovalFile    = "removal.json" // the signed message that removed this host; blocks all new sessions
	// an upper bound on the sequence numbers that this host has given to its reports
	sequenceFile           = "sequence"
	SumsFile               = "sums.json"        // summaries of the reports that exceeded the host's daily limit
	ContactFile            = "heard"            // when a broker last sent a valid heartbeat
	NeedsListFile          = "needs-list"       // flag: a revocation may be lost, so the full list of active grants is needed
	SudoTakenFile          = "sudo-taken.json"  // entries taken from sudo's log but not reported yet
	SudoBackupFile         = "sudo-backup.json" // the lines of sudo's log in /run that are not reported yet
	NewestTimeFile         = "floor"            // the newest time that this host has seen
	CertainTimeFile        = "certain"          // a time that has certainly passed, even if this host's clock is wrong
	ForgottenFile          = "forgotten.json"   // keeps ended grants refused after their files are deleted; see Forgotten
	PolicyDir              = "policy"
	historyDir             = "history"
	DossierDir             = "dossiers"
	TombstoneDir           = "tombstones"
	commandDir             = "commands"
	ReportDir              = "reports"
	forkDir                = "fork"             // signed revisions that conflict with this host's revision of the same number
	keptBranchFile         = "kept-branch.json" // the revision up to which root has confirmed this host's policy history
	AsideDir               = "aside"            // files that failed verification
	PrivilegesDir          = "surface"          // scans of privileged files, as baselines for open grants
	StandingPrivilegesFile = "standing.json"    // the last report about privileges that exist without a grant
	// sshd's public host keys, as this host last sent them to the brokers
	HostKeysFile   = "host-keys.json"
	BreakglassFile = "entries.json"   // which break-glass and console sessions brokers have acknowledged
	EndNotesFile   = "end-notes.json" // what the reports of grants' ends must mention
	BlockCountFile = "blocked-count"  // the number of blocked keys, to detect after a reboot that their list was lost
)

// AgentDir is the host's state directory. It is safe for concurrent use, and each write is atomic. To keep several
// writes consistent with each other and with its in-memory state, a caller needs its own lock.
type AgentDir struct {
	dir string
	log *slog.Logger
	now func() time.Time

	// writing is held while the disk is changed. The agent locks it only within s.writes.Do, which limits the wait.
	writing       sync.Mutex
	writes, reads Waiter
	limitsReads   atomic.Bool           // see LimitReads
	failedRead    atomic.Pointer[error] // the last read error from a hung disk or a resource shortage; see Load
	needsReserve  atomic.Bool           // the disk space that is reserved for revocations may have shrunk

	// The numbering mutex guards the two fields below. usedNumber is the last sequence number given to a report.
	// reservedNumber is the number saved on disk, up to which reports can be numbered without another write.
	numbering                  sync.Mutex
	usedNumber, reservedNumber uint64

	lastQueue atomic.Uint64 // the number in the name of the newest QueueCopy

	unsaved unsaved
	known   known
}

// NewAgentDir creates the state directory dir and its subdirectories. It must be on a persistent disk.
func NewAgentDir(dir string, log *slog.Logger, now func() time.Time) (*AgentDir, error) {
	for _, sub := range []string{"", PolicyDir, historyDir, DossierDir, TombstoneDir, ReportDir, PrivilegesDir, forkDir, AsideDir} {
		if err := os.MkdirAll(filepath.Join(dir, sub), 0o700); err != nil {
			return nil, fmt.Errorf("state directory: %w", err)
		}
	}
	info, err := os.Stat(dir)
	// Chmod only if needed, because the agent must be able to start on a read-only disk to end grants.
	if err == nil && info.Mode().Perm() != 0o700 {
		err = os.Chmod(dir, 0o700)
	}
	if err != nil {
		return nil, fmt.Errorf("state directory: %w", err)
	}
	return &AgentDir{dir: dir, log: log, now: now}, nil
}

// Path returns the path of a file in the state directory.
func (s *AgentDir) Path(parts ...string) string {
	return filepath.Join(append([]string{s.dir}, parts...)...)
}

// Put replaces a file, and returns once that is on disk. After TakeOver it never fails: see unsaved.go.
func (s *AgentDir) Put(data []byte, parts ...string) error {
	if s.unsaved.copyDir != "" {
		s.keep(filepath.Join(parts...), change{data: data})
		return nil
	}
	s.writing.Lock()
	defer s.writing.Unlock()
	return atomicfile.Write(s.Path(parts...), data, 0o600)
}

// PutTime writes a file that holds one instant.
func (s *AgentDir) PutTime(name string, t statement.Time) error {
	return s.Put([]byte(t.String()+"\n"), name)
}

// PutJSON writes a value as JSON.
func (s *AgentDir) PutJSON(v any, parts ...string) error {
	data, err := json.Marshal(v)
	if err != nil {
		return fmt.Errorf("state file %s: %w", filepath.Join(parts...), err)
	}
	if err := s.Put(data, parts...); err != nil {
		return fmt.Errorf("state directory: %w", err)
	}
	return nil
}

// readTime reads a file that holds one timestamp, and returns zero on any error. A temporary error, such as a hung disk
// or a lack of memory, also makes the surrounding Load fail. So a valid time is never silently replaced by zero.
func (s *AgentDir) readTime(name string) statement.Time {
	data, err := s.Read(name)
	if errors.Is(err, fs.ErrNotExist) {
		return 0
	}
	var t statement.Time
	if err == nil {
		t, err = statement.ParseTime(strings.TrimSpace(string(data)))
	}
	if err != nil {
		s.SetAside(err, name)
		return 0
	}
	return t
}

// HasRef reports whether the named state file contains exactly ref, the number and hash of a policy revision.
func (s *AgentDir) HasRef(name string, ref statement.PolicyRef) bool {
	var noted statement.PolicyRef
	data, err := s.Read(name)
	return err == nil && statement.DecodeStrict(data, &noted) == nil && noted == ref
}

// ReadNumber reads a file that holds one number. It returns 0 if the file is missing.
func (s *AgentDir) ReadNumber(name string) (uint64, error) {
	data, err := s.Read(name)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, fmt.Errorf("state directory: %w", err)
	}
	n, err := strconv.ParseUint(strings.TrimSpace(string(data)), 10, 63)
	if err != nil {
		return 0, fmt.Errorf("state file %s: %w", name, err)
	}
	return n, nil
}

// PutNumber writes a file that holds one number.
func (s *AgentDir) PutNumber(name string, n uint64) error {
	return s.Put([]byte(strconv.FormatUint(n, 10)+"\n"), name)
}

// ReadProof reads a file that holds one signed message.
func (s *AgentDir) ReadProof(parts ...string) (statement.Proof, error) {
	data, err := s.Read(parts...)
	if err != nil {
		return statement.Proof{}, err
	}
	return statement.ParseProof(data)
}
