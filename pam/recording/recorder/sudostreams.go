package recorder

import (
	"golang.org/x/sys/unix"

	"pim-ssh/broker/recording"
	"pim-ssh/pam/recording/iolog"
)

// This code runs after the recorder has given up root.

// beginOf has the command as sudo resolved it, or without a log as it was typed.
func beginOf(args []string, log sudoLog) recording.Begin {
	if log.info.Command == "" {
		return recording.Begin{Command: iolog.Quote(args)}
	}
	begin := log.info.Begin()
	if t, found := transferIn(log.info.Words()); found {
		begin.Transfer = t.kind
	}
	return begin
}

// pipeStreams makes pipes for the standard streams that sudo's log of the terminal does not have. Output and errors
// share one if they go to the same file, which keeps their order.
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

// inspect reports whether a standard descriptor needs a pipe. One of another terminal than sudo's own does, as after
// setsid, but only for output: keystrokes are never recorded.
func (r *run) inspect(fd int) (file unix.Stat_t, needsPipe bool) {
	flags, err := unix.FcntlInt(uintptr(fd), unix.F_GETFL, 0)
	if err != nil {
		return file, false
	}
	_ = unix.Fstat(fd, &file) // an account's FUSE mount refuses that to root, and still reads and writes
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

// pipeOutput makes a pipe to replace a descriptor of sudo.
func (r *run) pipeOutput(replaced, to int, record func([]byte)) error {
	p, err := newPipe()
	r.swaps[replaced] = p.write
	r.outputs = append(r.outputs, stream{p.read, to, record})
	return err
}

// recordAs records output after the input that caused it.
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

// pipeLog replaces the log's files. What sudo writes to the others, such as keystrokes, goes nowhere.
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
