package system

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"pim-ssh/broker/lib/filecheck"
	"pim-ssh/broker/lib/lists"
)

// Hierarchy is the directory of a cgroup hierarchy in which systemd tracks processes. A unified machine has one; a
// hybrid machine has the v2 hierarchy and the v1 hierarchy name=systemd, which must agree.
type Hierarchy string

// Hierarchies finds the hierarchies under root (/sys/fs/cgroup).
func Hierarchies(root string) ([]Hierarchy, error) {
	var found []Hierarchy
	for _, candidate := range []string{root, filepath.Join(root, "unified"), filepath.Join(root, "systemd")} {
		if filecheck.Exists(filepath.Join(candidate, "cgroup.procs")) {
			found = append(found, Hierarchy(candidate))
		}
	}
	if len(found) == 0 {
		return nil, fmt.Errorf("no systemd cgroup hierarchy found under %s", root)
	}
	return found, nil
}

// Cgroup is one control group. Dirs holds its directory in every hierarchy that has it.
type Cgroup struct {
	Dirs []string
}

// FindCgroup finds a unit's control group ("/system.slice/x.service", as systemd names it).
func FindCgroup(trees []Hierarchy, group string) (Cgroup, error) {
	if !filepath.IsAbs(group) || filepath.Clean(group) != group || group == "/" {
		return Cgroup{}, fmt.Errorf("%q is not the cgroup of a unit", group)
	}
	var c Cgroup
	for _, tree := range trees {
		dir := string(tree) + group
		if filecheck.Exists(filepath.Join(dir, "cgroup.procs")) {
			c.Dirs = append(c.Dirs, dir)
		}
	}
	if len(c.Dirs) == 0 {
		return Cgroup{}, fmt.Errorf("cgroup %s does not exist", group)
	}
	return c, nil
}

// Child names a cgroup below c, which need not exist.
func (c Cgroup) Child(name string) Cgroup {
	var child Cgroup
	for _, dir := range c.Dirs {
		child.Dirs = append(child.Dirs, filepath.Join(dir, name))
	}
	return child
}

// SessionNames lists the cgroups of sessions (s-1, s-2 …) below c.
func (c Cgroup) SessionNames() []string {
	var names []string
	for _, dir := range c.Dirs {
		found, _ := filepath.Glob(filepath.Join(dir, "s-*")) // the pattern is well formed
		for _, path := range found {
			names = append(names, filepath.Base(path))
		}
	}
	return lists.SortedSet(names)
}

// Make makes the cgroup in every hierarchy, if it does not exist.
func (c Cgroup) Make() error {
	for _, dir := range c.Dirs {
		if err := os.Mkdir(dir, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	return nil
}

// OpenCgroup is a cgroup whose cgroup.procs files are open, so that a process can be moved there at once.
type OpenCgroup struct {
	cgroup Cgroup
	fds    []int // the open cgroup.procs file of each hierarchy
}

// Open makes the cgroup and opens its cgroup.procs files. The caller closes them.
func (c Cgroup) Open() (*OpenCgroup, error) {
	if err := c.Make(); err != nil {
		return nil, err
	}

	o := &OpenCgroup{cgroup: c}
	for _, dir := range c.Dirs {
		fd, err := unix.Open(filepath.Join(dir, "cgroup.procs"), unix.O_RDWR|unix.O_CLOEXEC, 0)
		if err != nil {
			o.Close()
			return nil, fmt.Errorf("%s: %w", dir, err)
		}
		o.fds = append(o.fds, fd)
	}
	if len(o.fds) == 0 {
		return nil, errors.New("no cgroup to move into")
	}
	return o, nil
}

// Add moves a process into the cgroup in every hierarchy, and checks that it is there.
func (o *OpenCgroup) Add(pid int) error {
	var buffer [4096]byte
	for i, fd := range o.fds {
		if _, err := unix.Write(fd, strconv.AppendInt(buffer[:0], int64(pid), 10)); err != nil {
			return fmt.Errorf("cannot move process %d to %s: %w", pid, o.cgroup.Dirs[i], err)
		}
		n, err := unix.Pread(fd, buffer[:], 0)
		if err != nil {
			return fmt.Errorf("%s: %w", o.cgroup.Dirs[i], err)
		}
		if pids, err := parsePIDs(buffer[:n]); err != nil || !slices.Contains(pids, pid) {
			return errors.Join(fmt.Errorf("process %d did not move to %s", pid, o.cgroup.Dirs[i]), err)
		}
	}
	return nil
}

// Empty reports whether no process is in the cgroup or below it.
func (o *OpenCgroup) Empty() bool {
	if o == nil {
		return false
	}
	pids, err := o.cgroup.PIDs()
	return err == nil && len(pids) == 0
}

// Close closes the files. The cgroup stays.
func (o *OpenCgroup) Close() {
	for _, fd := range o.fds {
		_ = unix.Close(fd)
	}
}

// Discard closes an empty cgroup and removes it.
func (o *OpenCgroup) Discard() {
	o.Close()
	o.cgroup.Remove()
}

// MoveAllTo moves every process in the cgroup and below it to another, and returns when none is left. It lists the
// processes again after each pass, because a child that was forked meanwhile is in its parent's old cgroup.
func (c Cgroup) MoveAllTo(to Cgroup) error {
	if err := to.Make(); err != nil {
		return err
	}
	for range maxMoves {
		pids, err := c.PIDs()
		if err != nil || len(pids) == 0 {
			return err
		}
		for _, pid := range pids {
			if err := to.Add(pid); err != nil {
				return err
			}
		}
	}
	return fmt.Errorf("processes of %s fork faster than they can be moved", c.Dirs[0])
}

// Add moves a process into the cgroup. A process that has exited is no error.
func (c Cgroup) Add(pid int) error {
	for _, dir := range c.Dirs {
		err := os.WriteFile(filepath.Join(dir, "cgroup.procs"), strconv.AppendInt(nil, int64(pid), 10), 0)
		if err != nil && !errors.Is(err, unix.ESRCH) {
			return err
		}
	}
	return nil
}

// maxMoves is how often MoveAllTo lists the processes before it gives up.
const maxMoves = 100

// Remove removes the cgroup if it has no processes, and reports whether it is gone.
func (c Cgroup) Remove() bool {
	gone := true
	for _, dir := range c.Dirs {
		if err := unix.Rmdir(dir); err != nil && !errors.Is(err, unix.ENOENT) {
			gone = false
		}
	}
	return gone
}

// PIDs lists the processes in the cgroup and below it, in any hierarchy.
func (c Cgroup) PIDs() ([]int, error) {
	var all []int
	for _, dir := range c.Dirs {
		err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
			if err != nil {
				return ignoreGone(err)
			}
			if d.IsDir() {
				pids, err := readPIDs(filepath.Join(path, "cgroup.procs"))
				all = append(all, pids...)
				return ignoreGone(err)
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}

// Kill kills every process in the cgroup and below it, and returns when none is left. cgroup.kill reaches all of them
// at once. Where it does not exist (v1, Linux < 5.14), Kill signals the listed processes until the list is empty, so
// that a newly forked process cannot escape. It freezes them first, because a process that keeps forking and exiting
// could otherwise outrun the signals.
func (c Cgroup) Kill(ctx context.Context) error {
	defer c.setFreeze("0")
	for {
		for _, dir := range c.Dirs {
			err := os.WriteFile(filepath.Join(dir, "cgroup.kill"), []byte("1"), 0)
			if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, unix.ENODEV) &&
				!errors.Is(err, fs.ErrPermission) {
				return err
			}
		}

		pids, err := c.PIDs()
		if err != nil || len(pids) == 0 {
			return err
		}

		c.setFreeze("1")
		c.Signal(pids, unix.SIGKILL)
		select {
		case <-ctx.Done():
			return fmt.Errorf("%d processes of %s still run after SIGKILL: %w", len(pids), c.Dirs[0], ctx.Err())
		case <-time.After(2 * time.Millisecond):
		}
	}
}

// setFreeze freezes ("1") or thaws ("0") the cgroup's processes. SIGKILL still kills a frozen process. Errors are
// ignored, because the cgroup may be gone, and cgroup v1 has no cgroup.freeze file.
func (c Cgroup) setFreeze(state string) {
	for _, dir := range c.Dirs {
		_ = os.WriteFile(filepath.Join(dir, "cgroup.freeze"), []byte(state), 0)
	}
}

// maxPidfds is how many processes Signal handles in one batch, with an open pidfd for each. Larger batches would use
// too many file descriptors. Smaller batches would be slower, because the whole cgroup is listed once per batch.
const maxPidfds = 256

// Signal sends signals to each of the given processes that is still in the cgroup. It first opens a pidfd for the
// process, and only then checks the cgroup. So if a pid has been reused by an unrelated process, that process gets no
// signal.
func (c Cgroup) Signal(pids []int, signals ...unix.Signal) {
	for chunk := range slices.Chunk(pids, maxPidfds) {
		pidfds := map[int]int{}
		for _, pid := range chunk {
			if fd, err := unix.PidfdOpen(pid, 0); err == nil && pidfds[pid] == 0 {
				pidfds[pid] = fd
			} else if err == nil {
				_ = unix.Close(fd) // the pid is listed twice: it is in another hierarchy too
			}
		}

		live, _ := c.PIDs() // an error can only shorten the list, so that some processes get no signal
		slices.Sort(live)
		for pid, fd := range pidfds {
			if _, there := slices.BinarySearch(live, pid); there {
				sendAll(fd, signals)
			}
			_ = unix.Close(fd)
		}
	}
}

func sendAll(pidfd int, signals []unix.Signal) {
	for _, s := range signals {
		_ = unix.PidfdSendSignal(pidfd, s, nil, 0) // the process may have exited; Kill checks for survivors
	}
}

func readPIDs(procs string) ([]int, error) {
	data, err := os.ReadFile(procs)
	if err != nil {
		return nil, err
	}
	return parsePIDs(data)
}

func parsePIDs(data []byte) ([]int, error) {
	var pids []int
	for line := range bytes.Lines(data) {
		pid, err := strconv.Atoi(string(bytes.TrimSpace(line)))
		if err != nil {
			return nil, fmt.Errorf("cgroup.procs: %w", err)
		}
		if pid > 0 {
			pids = append(pids, pid)
		}
	}
	return pids, nil
}

// ignoreGone drops the error of a cgroup that was removed while it was read.
func ignoreGone(err error) error {
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENODEV) {
		return nil
	}
	return err
}
