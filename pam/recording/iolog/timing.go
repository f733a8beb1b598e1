package iolog

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"pim-ssh/broker/protocol/recording"
)

// Entry is a line of the timing file. For keystrokes and anything else that is not recorded, only Delay is set.
type Entry struct {
	Delay time.Duration // time since the previous line
	Size  string        // the terminal's new size, such as 80x24

	File  string // the file of the stream that produced the bytes
	Kind  recording.Kind
	Bytes int
}

// streams maps the number that starts a timing line to its stream. Of the other numbers, 3 is keystrokes, 5 a resize
// and 7 a suspension.
var streams = map[string]Entry{
	"0": {File: "stdin", Kind: recording.KindInput},
	"1": {File: "stdout", Kind: recording.KindOutput},
	"2": {File: "stderr", Kind: recording.KindError},
	"4": {File: "ttyout", Kind: recording.KindOutput},
}

// ParseEntry parses a line of the timing file.
func ParseEntry(line string) (Entry, error) {
	bad := func() (Entry, error) {
		return Entry{}, fmt.Errorf("%.40q is not a valid line of sudo's timing file", line)
	}
	fields := strings.Fields(line)
	if len(fields) < 3 {
		return bad()
	}

	e := streams[fields[0]]
	var err error
	if e.Delay, err = time.ParseDuration(fields[1] + "s"); err != nil {
		return bad()
	}
	e.Delay = max(e.Delay, 0)
	first, err := strconv.ParseUint(fields[2], 10, 31)
	switch {
	case e.File != "":
		e.Bytes = int(first)
		if err != nil {
			return bad()
		}
	case fields[0] == "5":
		columns, errColumns := strconv.ParseUint(fields[len(fields)-1], 10, 31)
		if err != nil || errColumns != nil || len(fields) != 4 {
			return bad()
		}
		e.Size = fmt.Sprintf("%dx%d", columns, first)
	}
	return e, nil
}
