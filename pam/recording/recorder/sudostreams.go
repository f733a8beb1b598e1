package recorder

import (
	"golang.org/x/sys/unix"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/pam/recording/iolog"
)

// This code runs after the recorder has given up root.

// beginOf returns the first event for the recording of a sudo run. It takes the command, with its resolved path, from
// sudo's I/O log. If there is no such log, it uses args, the command as it was typed.
func beginOf(args []string, log sudoLog) recording.Begin {
	if log.info.Command == "" {
		return recording.Begin{Command: text.ShellLine(args...)}
	}
	begin := log.info.Begin()
	if t, found := transferIn(log.info.Words()); found {
		begin.Transfer = t.kind
	}
	return begin
}

// pipeStreams creates pipes for the standard streams that sudo's terminal log does not cover. If stdout and stderr go
// to the same file, they share one pipe, which preserves their order.
func (r *run) pipeStreams(isTransfer bool) error {
	in, recordsIn := r.inspect(stdin)
	out, recordsOut := r.inspect(stdout)
	errs, recordsErrs := r.inspect(stderr)
	if recordsIn && !isTransfer {
		var err error
		r.input, r.swaps[stdin], err = newInput(in.Mode&unix.S_IFMT, func(data []byte) { r.sender.Add(recording.KindInput, data) })
		if err != nil {
			return err
		}
	}

	shared := recordsOut && recordsErrs && out.Ino != 0 && out.Dev == errs.Dev && out.Ino == errs.Ino
	if recordsOut && !isTransfer {
		if err := r.pipeOutput(stdout, stdout, r.recordAs(recording.KindOutput)); err != nil {
			return err
		}
		if shared {
			r.swaps[unix.Stderr] = r.swaps[stdout]
		}
	}
	if recordsErrs && !shared {
		return r.pipeOutput(unix.Stderr, stderr, r.recordAs(recording.KindError))
	}
	return nil
}

// inspect reports whether a standard descriptor must be replaced by a pipe to be recorded.
//
// Output to sudo's controlling terminal needs no pipe, because it is recorded through sudo's I/O log. Output to any
// other terminal does, for example after setsid. Input from a terminal never does, because keystrokes are not recorded.
func (r *run) inspect(fd int) (file unix.Stat_t, needsPipe bool) {
	flags, err := unix.FcntlInt(uintptr(fd), unix.F_GETFL, 0)
	if err != nil {
		return file, false
	}
	// Continue if fstat fails. A user's FUSE mount can refuse fstat even to root, but still allow I/O, which must then
	// be recorded.
	_ = unix.Fstat(fd, &file)
	fileType := file.Mode & unix.S_IFMT
	wrongWay := unix.O_RDONLY
	if fileType == unix.S_IFCHR {
		if terminal, err := unix.IoctlGetUint32(fd, unix.TIOCGDEV); err == nil {
			return file, fd != stdin && terminal != r.terminal
		}
	}

	if fd == stdin {
		wrongWay = unix.O_WRONLY
	}
	isNull := fileType == unix.S_IFCHR && uint64(file.Rdev) == unix.Mkdev(1, 3)
	return file, !isNull && fileType != unix.S_IFDIR && flags&unix.O_ACCMODE != wrongWay
}

// pipeOutput creates a pipe that sudo will use instead of one of its output descriptors. It adds a stream that records
// the pipe's data and forwards it to the given destination.
func (r *run) pipeOutput(replaced, to int, record func([]byte)) error {
	p, err := newPipe()
	r.swaps[replaced] = p.write
	r.outputs = append(r.outputs, stream{p.read, to, record})
	return err
}

// recordAs returns a function that records output. It records the input read so far first, to keep cause and effect in
// order.
func (r *run) recordAs(kind recording.Kind) func([]byte) {
	return func(data []byte) {
		r.settleInput()
		r.sender.Add(kind, data)
	}
}

func (r *run) settleInput() {
	if r.input != nil {
		r.input.settle()
	}
}

// pipeLog replaces the log's ttyout and timing files with pipes, and all its other files, such as keystrokes, with
// /dev/null.
func (r *run) pipeLog(log sudoLog) (err error) {
	for name, fd := range log.fds {
		switch name {
		case "ttyout":
			err = r.pipeOutput(fd, none, func(data []byte) {
				r.settleInput()
				r.sender.AddAll(recording.KindOutput, data)
			})
		case "timing":
			err = r.pipeOutput(fd, none, byLines("\n", func(line []byte) {
				if entry, _ := iolog.ParseEntry(string(line)); entry.Size != "" {
					r.sender.Add(recording.KindResize, []byte(entry.Size))
				}
			}))
		default:
			r.swaps[fd], err = openNull()
		}
		if err != nil {
			return err
		}
	}
	return nil
}
