package storage

import (
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"pim-ssh/broker/statement"
)

// asideRetention is how long a file that was set aside stays for somebody to look at.
const asideRetention = 90 * statement.Day

// DropOldAside deletes the files that were set aside long before now. Their names end in that moment.
func (s *Spool) DropOldAside(now statement.Time) error {
	names, err := s.List(AsideDir)
	for _, name := range names {
		at, err := strconv.ParseInt(strings.TrimPrefix(filepath.Ext(name), "."), 10, 64)
		if err == nil && now.Sub(statement.TimeOf(time.Unix(0, at))) > asideRetention {
			s.keepUnsynced(filepath.Join(AsideDir, name), change{isRemoved: true})
		}
	}
	return err
}
