//go:build root

package main

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"pim-ssh/broker/protocol/recording"
)

func TestSudoThatMustBeRecordedIsRefusedWithoutAnAgent(t *testing.T) {
	s := newSudoer(t, "required", "!log_output")
	wantOutput(t, s.sh(t, `sudo echo ran`), "ran\n")
	check(t, os.Remove(s.socket))
	out, err := s.sh(t, `sudo echo ran`).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "recording cannot start") ||
		strings.Contains(string(out), "did not start") {
		t.Errorf("without an agent: %v: %q", err, out)
	}
}

// The test plays the PAM module, and accepts nothing. The recorder's own streams are files.
func TestRecorderOffersSudoOnlyPipesAsItsStandardStreams(t *testing.T) {
	d := newWorkDir(t)
	d.put(t, "input", "")
	for files, offered := 8, false; !offered; files++ {
		ends, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
		check(t, err)
		cmd := d.command(t, "sh", "-c", fmt.Sprint("exec <input >output 2>errors; ulimit -n ", files,
			"; exec ../pim-record sudo --required --socket record.sock"))
		cmd.ExtraFiles = []*os.File{os.NewFile(uintptr(ends[1]), "")}
		cmd.SysProcAttr = &unix.SysProcAttr{Setsid: true}
		check(t, unix.Shutdown(ends[0], unix.SHUT_WR))
		if err := cmd.Run(); err == nil || files > 64 {
			t.Fatalf("with %d descriptors: %v", files, err)
		}
		for _, fd := range receiveDescriptors(t, ends[0]) {
			var file unix.Stat_t
			offered = true
			if unix.Fstat(fd, &file) != nil || file.Mode&unix.S_IFMT != unix.S_IFIFO {
				t.Errorf("with %d descriptors, sudo is offered a file that is no pipe", files)
			}
			unix.Close(fd)
		}
		unix.Close(ends[0])
		cmd.ExtraFiles[0].Close()
	}
	d.ended(t).want(t, recording.KindGap, "sudo did not accept")
}

func receiveDescriptors(t *testing.T, socket int) []int {
	control := make([]byte, unix.CmsgSpace(64))
	_, length, _, _, err := unix.Recvmsg(socket, make([]byte, 512), control, unix.MSG_DONTWAIT|unix.MSG_CMSG_CLOEXEC)
	if err != nil || length == 0 {
		return nil
	}
	messages, err := unix.ParseSocketControlMessage(control[:length])
	check(t, err)
	fds, err := unix.ParseUnixRights(&messages[0])
	check(t, err)
	return fds
}
