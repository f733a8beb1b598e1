package report

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/system"
)

// BreakglassFiles locates the files that enter.sh writes for break-glass and console sessions, and sudo's recordings of
// custodians. The zero value has no files.
type BreakglassFiles struct {
	Dir        string // directory with one file per session, named by its number
	Spare      string // fallback directory, used while the disk that holds Dir is full
	Recordings string
	Cgroups    string // the cgroups in which break-glass sessions run

	// Logs is an optional callback that receives the directories of the I/O logs that sudo has written in a break-glass
	// session. It is called at each poll while the session runs, and with isOver set when the session has ended.
	Logs func(entry uint64, dirs []string, isOver bool)
}

// breakglassSession is the parsed file of one break-glass or console session.
type breakglassSession struct {
	at            statement.Time
	boot          string
	process       string // pid and start time of the login
	service       string // "sshd" for break-glass, "login" for the console, or "pim-hostd" for a drill
	account       statement.Account
	lastRecording uint64   // the sequence number of sudo's newest I/O log at the start of the session
	items         []string // the items to include in the session's report
}

// breakglassEnd holds the fields that enter.sh wrote when a session ended.
type breakglassEnd struct {
	at            statement.Time
	lastRecording uint64 // the sequence number of sudo's newest I/O log at the end of the session
}

var errEmptyBreakglass = errors.New("its file is empty: the disk was full, or somebody erased it")

// readBreakglassSession reads a session's file. It returns fs.ErrNotExist if the file is missing.
func (f BreakglassFiles) readBreakglassSession(number uint64) (breakglassSession, error) {
	text, err := f.read(strconv.FormatUint(number, 10))
	if err != nil {
		return breakglassSession{}, err
	}
	if text == "" {
		return breakglassSession{}, errEmptyBreakglass
	}

	var e breakglassSession
	for line := range strings.Lines(text) {
		what, says, _ := strings.Cut(strings.TrimSpace(line), ": ")
		switch what {
		case "at":
			e.at, err = seconds(says)
		case "boot":
			e.boot = says
		case "process":
			e.process = says
		case "service":
			e.service = says
		case "account":
			e.account = statement.Account(says)
		case "custodian":
			says, err = custodianItem(says)
			e.items = append(e.items, says)
		case "recorded":
			e.lastRecording, err = recordingNumber(says)
		case "tty":
			e.items = append(e.items, statement.ItemTTY+says)
		case "failed":
			e.items = append(e.items, says)
		}
		if err != nil {
			return breakglassSession{}, fmt.Errorf("%s: %w", what, err)
		}
	}
	return e, nil
}

// read returns a file from f.Dir, or from f.Spare if it is missing or empty in f.Dir. A full disk leaves empty files.
func (f BreakglassFiles) read(name string) (string, error) {
	text, err := os.ReadFile(filepath.Join(f.Dir, name))
	if len(text) == 0 {
		if spare, unread := os.ReadFile(filepath.Join(f.Spare, name)); unread == nil {
			return string(spare), nil
		}
	}
	return string(text), err
}

// saveSpare copies files that exist only in f.Spare to f.Dir, so that they survive a reboot.
func (f BreakglassFiles) saveSpare() error {
	files, _ := os.ReadDir(f.Spare) // the directory exists only if the disk has been full
	for _, file := range files {
		text, err := os.ReadFile(filepath.Join(f.Spare, file.Name()))
		path := filepath.Join(f.Dir, file.Name())
		saved, unread := os.ReadFile(path)
		isSaved := unread == nil && (len(saved) > 0 || len(text) == 0)
		if file.Name() == "last" {
			isSaved = isSaved && counter(saved) >= counter(text)
		}
		if err != nil || isSaved || strings.HasPrefix(file.Name(), ".") {
			continue
		}
		if err := errors.Join(os.MkdirAll(f.Dir, 0o700), atomicfile.Write(path, text, 0o600)); err != nil {
			return err
		}
	}
	return nil
}

// counter parses a session number, such as the one in enter.sh's counter file, which is named "last". It returns 0 if
// the text is not a valid number.
func counter(text []byte) uint64 {
	n, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 63)
	if err != nil { // on overflow, ParseUint returns the maximum instead of 0
		return 0
	}
	return n
}

// seconds reads a time as date +%s prints it.
func seconds(text string) (statement.Time, error) {
	n, err := strconv.ParseInt(text, 10, 64)
	return statement.Time(n), err
}

// custodianItem converts "TYPE KEY NAME" to the report item "NAME: SHA256:…".
func custodianItem(text string) (string, error) {
	key, _, _, _, err := ssh.ParseAuthorizedKey([]byte(text))
	if err != nil {
		return "", err
	}
	return statement.ItemCustodian + text[strings.LastIndexByte(text, ' ')+1:] + ": " + ssh.FingerprintSHA256(key), nil
}

// last returns the highest session number used so far, and whether a valid counter file exists.
func (f BreakglassFiles) last() (last uint64, counted bool) {
	for _, dir := range []string{f.Dir, f.Spare} {
		if text, err := os.ReadFile(filepath.Join(dir, "last")); err == nil {
			if n, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 63); err == nil {
				last = max(last, n)
				counted = true
			}
		}
		names, _ := filepath.Glob(filepath.Join(dir, "[1-9]*")) // the pattern is well formed
		for _, name := range names {
			if n, err := strconv.ParseUint(filepath.Base(name), 10, 63); err == nil {
				last = max(last, n)
			}
		}
	}
	return last, counted
}

// writeLast writes the last session number to f.Dir or, if that fails, to f.Spare. enter.sh continues counting from
// that number.
func (f BreakglassFiles) writeLast(last uint64, disk *storage.Waiter) error {
	write := func(dir string) error {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return err
		}
		return atomicfile.WriteNoDirSync(filepath.Join(dir, "last"), fmt.Appendln(nil, last), 0o600)
	}
	err := disk.Do(func() error { return write(f.Dir) })
	if err == nil {
		return nil
	}
	if spareErr := write(f.Spare); spareErr != nil {
		return errors.Join(err, spareErr)
	}
	return nil
}

// end reports whether a break-glass or console session has ended. It also returns the end time and the last I/O log
// number, as enter.sh saved them in the file NUMBER.left. Values that were not saved are zero.
func (f BreakglassFiles) end(number uint64, e breakglassSession, boot string) (left breakglassEnd, over bool) {
	if text, err := f.read(fmt.Sprintf("%d.left", number)); err == nil {
		for line := range strings.Lines(text) {
			switch what, says, _ := strings.Cut(strings.TrimSpace(line), ": "); what {
			case "at":
				left.at, _ = seconds(says)
			case "recorded":
				left.lastRecording, _ = recordingNumber(says)
			}
		}
		return left, true
	}
	if e.boot != boot {
		return left, true
	}

	for _, tree := range []string{"", "unified", "systemd"} {
		units, _ := filepath.Glob(filepath.Join(f.Cgroups, tree,
			fmt.Sprintf("system.slice/pim-breakglass@%d-*.service", number)))
		if len(units) > 0 {
			return left, false
		}
	}

	var login system.Process
	if _, err := fmt.Sscan(e.process, &login.PID, &login.Start); err != nil {
		return left, true
	}
	now, err := system.ReadStat(login.PID)
	return left, err != nil || now.Process != login
}

// Drill is the last break-glass drill on this host.
type Drill struct {
	At     statement.Time // when break-glass access was last tested; zero if it never was
	Failed []string
}

// LastDrill returns the most recent drill in the session files.
func (f BreakglassFiles) LastDrill() Drill {
	last, _ := f.last()
	for n := last; n > 0; n-- {
		if e, err := f.readBreakglassSession(n); err == nil && e.service == drillService {
			return Drill{At: e.at, Failed: slices.Clone(e.items)}
		}
	}
	return Drill{}
}
