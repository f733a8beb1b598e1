package storage

import (
	"errors"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"pim-ssh/broker/atomicfile"
	"pim-ssh/broker/statement"
)

// asideRetention is how long a file that was set aside stays for somebody to look at.
const asideRetention = 90 * statement.Day

// DropOldAside deletes the files that were set aside long before now. Their names end in that moment.
func (s *Spool) DropOldAside(now statement.Time) error {
	names, err := s.List(AsideDir)
	errs := []error{err}
	for _, name := range names {
		at, err := strconv.ParseInt(strings.TrimPrefix(filepath.Ext(name), "."), 10, 64)
		if err == nil && now.Sub(statement.TimeOf(time.Unix(0, at))) > asideRetention {
			errs = append(errs, atomicfile.RemoveNoSync(s.Path(AsideDir, name)))
		}
	}
	return errors.Join(errs...)
}
