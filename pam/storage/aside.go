package storage

import (
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"pim-ssh/broker/statement"
)

// asideRetention is how long a file that was set aside is kept for inspection.
const asideRetention = 90 * statement.Day

// DropOldAside deletes the files that were set aside more than asideRetention ago. Each file's name ends with that
// time.
func (s *AgentDir) DropOldAside(now statement.Time) error {
	names, err := s.List(AsideDir)
	for _, name := range names {
		at, err := strconv.ParseInt(strings.TrimPrefix(filepath.Ext(name), "."), 10, 64)
		if err == nil && now.Sub(statement.TimeOf(time.Unix(0, at))) > asideRetention {
			s.keepUnsynced(filepath.Join(AsideDir, name), change{isRemoved: true})
		}
	}
	return err
}

// SetAside moves a file that failed verification to another directory and logs that. It is never read again, and
// DropOldAside deletes it later.
func (s *AgentDir) SetAside(why error, parts ...string) {
	if errors.Is(why, ErrHung) || IsShortage(why) {
		return // leave the file in place, because a temporary read error does not mean that it is invalid
	}
	from := filepath.Join(parts...)
	to := s.asidePath(parts...)
	err := s.move(from, to)
	if !s.IsSaved(from) {
		s.Discard(from)
	}
	s.log.Error("moved an invalid state file to the aside directory", "file", s.Path(from), "moved_to", s.Path(to), "why", why,
		"error", err)
}

// asidePath returns a new name in AsideDir for a file.
func (s *AgentDir) asidePath(parts ...string) string {
	return filepath.Join(AsideDir, fmt.Sprintf("%s.%d", strings.Join(parts, "-"), s.now().UnixNano()))
}
