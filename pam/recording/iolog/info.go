package iolog

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/protocol/recording"
)

// Info describes one sudo run, as read from its log.json.
type Info struct {
	Command string   `json:"command"` // the program's path
	Argv    []string `json:"runargv"`
	Env     []string `json:"runenv"`
	TTY     string   `json:"ttyname"` // "unknown" or empty without a terminal
	Columns int      `json:"columns"`
	Lines   int      `json:"lines"`
}

// ReadInfo reads the log.json in dir, which sudo writes from version 1.9.0 on.
func ReadInfo(dir string) (info Info, err error) {
	path := filepath.Join(dir, "log.json")
	data, err := os.ReadFile(path)
	if err != nil {
		return Info{}, err
	}
	// sudo writes invalid UTF-8 unescaped, and older versions do the same with control characters.
	data = controls.ReplaceAllFunc(data, func(c []byte) []byte { return fmt.Appendf(nil, `\u%04x`, c[0]) })
	if err := json.Unmarshal(data, &info, jsontext.AllowInvalidUTF8(true), jsontext.AllowDuplicateNames(true)); err != nil {
		return Info{}, fmt.Errorf("%s: %w", path, err)
	}
	return info, nil
}

var controls = regexp.MustCompile(`[\x00-\x08\x0b\x0c\x0e-\x1f]`)

// Words returns the program's path and its arguments.
func (i Info) Words() []string {
	return append([]string{i.Command}, i.Argv[min(1, len(i.Argv)):]...)
}

// Begin returns the content of the recording's first event.
func (i Info) Begin() recording.Begin {
	b := recording.Begin{Command: text.ShellLine(i.Words()...)}
	if !strings.HasPrefix(i.TTY, "/") {
		return b
	}
	b.Columns = i.Columns
	b.Rows = i.Lines
	for _, setting := range i.Env {
		if name, found := strings.CutPrefix(setting, "TERM="); found {
			b.Terminal = name
		}
	}
	return b
}
