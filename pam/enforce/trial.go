package enforce

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// Trial returns everything that a first Apply would refuse, and changes nothing. It runs the steps and checks of Apply
// on a copy of the machine's files, because only sshd, visudo and pam-auth-update know what they accept. The calling
// process must have a mount namespace of its own, and is of no other use afterwards.
func Trial(ctx context.Context, p Plan) ([]*Problem, error) {
	text, err := os.ReadFile(passwdFile)
	if err != nil {
		return nil, err
	}
	passwd := string(text)
	p = p.withAliases(passwd).withoutTakenAccount(passwd)
	errs := p.refusalsBeforeWriting(ctx)
	if unix.Access("/etc", unix.W_OK) != nil {
		errs = append(errs, problem("/etc cannot be written", "mount it for writing"))
	}
	if err := mountCopies(); err != nil {
		return nil, err
	}
	p, _ = p.withoutRefusedExemptions()
	_, p.CAFileShared, _ = p.readSSHDConfigs(ctx)
	p.trial = true
	incomplete := false
	for _, step := range p.steps(withoutSystemd(ctx), passwd, true) {
		if err := step(); err != nil {
			errs, incomplete = append(errs, err), true
		}
	}
	left, _ := remaining(ctx, p, true)
	for _, finding := range left {
		if !incomplete || finding.Kind != Written && finding.Kind != Mended { // else it may follow from a failed step
			errs = append(errs, finding)
		}
	}
	return asFindings(errs), nil
}

// asFindings gives an id to errors that have none. Of two with the same text it keeps the later, which has its own id.
func asFindings(errs []error) []*Problem {
	var found []*Problem
	for _, err := range errs {
		p := &Problem{Hint: "repair that; then: pim-hostd doctor"}
		if errors.As(err, &p); p.ID == "" {
			p = finding("enforce_refuses", "enforce", err.Error(), p.Hint)
		}
		found = append(slices.DeleteFunc(found, func(before *Problem) bool { return before.Msg == p.Msg }), p)
	}
	return found
}

// trialDirs are the directories below which Apply and its tools write.
var trialDirs = []string{"/etc", "/var/lib/pim-ssh", "/var/lib/pam", "/var/lib/systemd", "/var/cache/debconf",
	"/run/pim-ssh", "/tmp"}

// trialLayers is where a trial mounts the memory that takes its changes.
const trialLayers = "/dev/shm"

// mountCopies makes all files read-only for this process, and then covers each of trialDirs with an overlay in memory.
// So a write to another place fails, and changes nothing.
func mountCopies() error {
	own, err := os.Readlink("/proc/self/ns/mnt")
	parents, unknown := os.Readlink("/proc/" + strconv.Itoa(os.Getppid()) + "/ns/mnt")
	inits, unread := os.Readlink(systemdProcess + "/ns/mnt")
	if errors.Join(err, unknown, unread) != nil || own == parents || own == inits {
		return errors.New("a trial needs a mount namespace of its own: pim-hostd doctor starts one")
	}
	if err := os.MkdirAll("/run/sshd", 0o755); err != nil { // as Run would
		return err
	}
	readOnly := unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY, Propagation: unix.MS_PRIVATE}
	if err := unix.MountSetattr(unix.AT_FDCWD, "/", unix.AT_RECURSIVE, &readOnly); err != nil {
		return os.NewSyscallError("mount_setattr", err)
	}
	if err := unix.Mount("trial", trialLayers, "tmpfs", 0, "mode=0700"); err != nil {
		return fmt.Errorf("mount tmpfs on %s: %w", trialLayers, err)
	}
	for i, dir := range trialDirs {
		if err := mountOverlay(dir, filepath.Join(trialLayers, strconv.Itoa(i))); err != nil {
			return fmt.Errorf("mount an overlay on %s: %w", dir, err)
		}
	}
	return os.Unsetenv("TMPDIR")
}

func mountOverlay(dir, layer string) error {
	var st syscall.Stat_t
	if err := syscall.Stat(dir, &st); err != nil {
		return err
	}
	upper, work := layer+"/upper", layer+"/work"
	// an overlay shows the mode and owner of its upper directory
	if err := errors.Join(os.MkdirAll(upper, 0o700), os.Mkdir(work, 0o700), os.Chown(upper, int(st.Uid), int(st.Gid)),
		syscall.Chmod(upper, st.Mode&0o7777)); err != nil {
		return err
	}
	return unix.Mount("trial", dir, "overlay", 0, "lowerdir="+dir+",upperdir="+upper+",workdir="+work)
}
