package system

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Process identifies a process: the kernel reuses pids, but not with the same start time.
type Process struct {
	PID int `json:"pid"`
	// Start is the start time in clock ticks after boot (field 22 of /proc/PID/stat), or 0 if it was not read in time.
	Start uint64 `json:"start"`
}

// Peer is the process at the other end of a socket, as the kernel describes it. Access decisions use this, and never
// the sender's own claims.
type Peer struct {
	PID          int
	EffectiveUID uint32 // from SO_PEERCRED; 0 for a setuid-root program such as sudo, whoever ran it
	RealUID      uint32 // the uid that started the setuid program
	Pidfd        int    // while it is open and the process lives, its pid is not reused
}

// SocketPeer asks the kernel which process is at the other end of a connected socket. The caller closes the peer.
func SocketPeer(fd int) (*Peer, error) {
	cred, err := unix.GetsockoptUcred(fd, unix.SOL_SOCKET, unix.SO_PEERCRED)
	if err != nil {
		return nil, err
	}
	if cred.Pid <= 0 {
		return nil, errors.New("the caller is in a different pid namespace, so its pid is unknown")
	}

	pidfd, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_PEERPIDFD)
	if err != nil { // Linux before 6.5 has no SO_PEERPIDFD
		pidfd, err = unix.PidfdOpen(int(cred.Pid), 0)
	}
	if err != nil {
		return nil, err
	}

	p := &Peer{PID: int(cred.Pid), EffectiveUID: cred.Uid, Pidfd: pidfd}
	if err := p.ReadRealUID(); err != nil {
		p.Close()
		return nil, err
	}
	return p, nil
}

// ReadRealUID sets RealUID: through the pidfd on Linux 6.13 and later, else from /proc, and then checks that the
// process still lives.
func (p *Peer) ReadRealUID() error {
	info := unix.PidfdInfo{Mask: unix.PIDFD_INFO_CREDS}
	err := unix.IoctlPidfdInfo(p.Pidfd, &info)
	if err == nil && info.Mask&unix.PIDFD_INFO_CREDS != 0 {
		p.RealUID = info.Ruid
		return nil
	}
	real, err := RealUID(p.PID)
	if err != nil {
		return err
	}
	p.RealUID = real
	return p.CheckAlive()
}

// Process returns the peer's pid and start time. Unlike the pidfd, that pair can be saved, and still identifies the
// process after the agent restarts.
func (p *Peer) Process() (Process, error) {
	stat, err := ReadStat(p.PID)
	if err != nil {
		return Process{}, err
	}
	return stat.Process, p.CheckAlive()
}

// CheckAlive returns an error if the process that connected has exited. While it lives, the kernel gives its pid to
// no other process. Callers check this after everything that they read or did by the pid.
func (p *Peer) CheckAlive() error {
	if err := unix.PidfdSendSignal(p.Pidfd, 0, nil, 0); err != nil {
		return fmt.Errorf("process %d has exited: %w", p.PID, err)
	}
	return nil
}

// Close closes the pidfd.
func (p *Peer) Close() { unix.Close(p.Pidfd) }

// BufferSize is how many bytes ReadFile reads. It is enough for /proc/PID/stat and the needed part of /proc/PID/status.
const BufferSize = 4096

// ReadFile reads the first BufferSize bytes of a file in /proc/PID with one system call.
func ReadFile(pid int, name string, buffer *[BufferSize]byte) ([]byte, error) {
	path := "/proc/" + strconv.Itoa(pid) + "/" + name
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	defer unix.Close(fd)
	n, err := unix.Read(fd, buffer[:])
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return buffer[:n], nil
}

// RealUID reads a process's real uid from /proc/PID/status.
func RealUID(pid int) (uint32, error) {
	var buffer [BufferSize]byte
	data, err := ReadFile(pid, "status", &buffer)
	if err != nil {
		return 0, err
	}
	return ParseRealUID(pid, data)
}

// ParseRealUID reads the first number after "Uid:".
func ParseRealUID(pid int, status []byte) (uint32, error) {
	for line := range bytes.Lines(status) {
		if !bytes.HasPrefix(line, []byte("Uid:")) {
			continue
		}
		fields := strings.Fields(string(line))
		if len(fields) != 5 {
			break
		}
		uid, err := strconv.ParseUint(fields[1], 10, 32)
		return uint32(uid), err
	}
	return 0, fmt.Errorf("/proc/%d/status has no Uid line", pid)
}

// Cmdline returns the first 4 KiB of the process's arguments, each followed by a NUL; "" if it is gone.
func (p *Peer) Cmdline() string {
	var buffer [BufferSize]byte
	line, _ := ReadFile(p.PID, "cmdline", &buffer)
	return string(line)
}
