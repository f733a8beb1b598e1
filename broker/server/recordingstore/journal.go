package recordingstore

import (
	"cmp"
	"crypto/rand"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"pim-ssh/broker/api"
	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/statement"
)

// journals manages the journal files, which list the chunks that were received on each day.
//
// Each file has a random name, and only the process that created it writes to it. So an offset that another broker has
// saved for a file stays valid, even after this broker crashes or its disk is replaced or restored.
type journals struct {
	dir string

	mu   sync.Mutex // guards the fields below; held while writing lines, but not during fsync
	all  map[string]*journal
	own  map[statement.Time]*journal // the journals that this process created, by day
	used int64                       // the sum of journal.total over all journals, in bytes
}

type journal struct {
	name  string
	day   statement.Time
	size  int64
	total int64 // disk space used by this journal's chunks, in bytes
}

func (js *journals) open(dir string) error {
	js.dir = dir
	js.all = map[string]*journal{}
	js.own = map[statement.Time]*journal{}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}

	names, err := namesIn(dir)
	for _, name := range names {
		day, is := dayIn(name)
		if !is {
			continue
		}
		j := &journal{name: name, day: day}
		if err := j.readEnd(filepath.Join(dir, name)); err != nil {
			return err
		}
		js.all[name] = j
		js.used += j.total
	}
	return err
}

// readEnd sets j.size and j.total from the journal file. It reads only the end of the file, because the last intact
// line holds the total disk usage of the journal's chunks.
func (j *journal) readEnd(path string) error {
	in, err := os.Open(path)
	if err != nil {
		return err
	}
	defer in.Close()
	info, err := in.Stat()
	if err != nil {
		return err
	}
	j.size = info.Size()
	end := min(j.size, 4*block)
	_, _, err = scanLines(in, span{j.size - end, end}, func(l line, _ span) bool { j.total = l.value; return true })
	return err
}

// note lists chunks in the journal, syncs it, and then calls write() to store the chunks themselves. They must all have
// been received on the same day. If everything succeeds, cost bytes are added to the store's disk usage.
func (js *journals) note(r api.Recording, pieces []Verified, cost int64, write func() error) error {
	j, out, err := js.append(r, pieces, cost)
	if err != nil {
		return err
	}
	defer out.Close()

	if err = out.Sync(); err == nil {
		err = write()
	}
	if err != nil {
		js.mu.Lock()
		defer js.mu.Unlock()
		j.total -= cost
		js.used -= cost
	}
	return err
}

func (js *journals) append(r api.Recording, pieces []Verified, cost int64) (*journal, *os.File, error) {
	js.mu.Lock()
	defer js.mu.Unlock()
	day := dayOf(pieces[0].received)
	j := js.own[day]
	if j == nil {
		j = &journal{name: dayName(day) + "." + strings.ToLower(rand.Text()), day: day}
		js.own[day] = j
		js.all[j.name] = j
	}

	out, err := os.OpenFile(filepath.Join(js.dir, j.name), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return nil, nil, err
	}

	var data []byte
	for _, piece := range pieces {
		data = line{j.total + cost, piece.key, []byte(r.String())}.append(data)
	}
	if _, err = out.WriteAt(data, j.size); err == nil && j.size == 0 {
		err = atomicfile.SyncDir(js.dir)
	}
	if err != nil {
		return nil, nil, cmp.Or(err, out.Close())
	}

	j.size += int64(len(data))
	j.total += cost
	js.used += cost
	return j, out, nil
}

func (js *journals) remove(name string) error {
	js.mu.Lock()
	defer js.mu.Unlock()
	if err := atomicfile.RemoveNoSync(filepath.Join(js.dir, name)); err != nil {
		return err
	}
	j := js.all[name]
	js.used -= j.total
	delete(js.all, name)
	delete(js.own, j.day)
	return nil
}

// Journals returns the size of each journal.
func (s *Store) Journals() api.Journals {
	s.journals.mu.Lock()
	defer s.journals.mu.Unlock()
	sizes := make(api.Journals, len(s.journals.all))
	for name, j := range s.journals.all {
		sizes[name] = j.size
	}
	return sizes
}

// journalPage is how many lines of a journal are read at once.
const journalPage = 2000

// Journal returns one page of a journal, starting at offset. A journal that does not exist is treated as empty.
func (s *Store) Journal(name string, offset int64) (page api.Journal, err error) {
	s.journals.mu.Lock()
	size := cmp.Or(s.journals.all[name], &journal{}).size
	s.journals.mu.Unlock()
	page.Next = max(offset, size)
	if offset < 0 || offset >= size {
		return page, nil
	}

	in, err := os.Open(filepath.Join(s.journals.dir, name))
	if err != nil {
		return page, ignoreMissing(err)
	}
	defer in.Close()
	end, damaged, err := scanLines(in, span{offset, size - offset}, func(l line, _ span) bool {
		if r, err := api.ParseRecording(string(l.rest)); err == nil {
			page.Pieces = append(page.Pieces, api.JournalEntry{Recording: r, Key: l.key})
		}
		return len(page.Pieces) < journalPage
	})

	if damaged {
		s.noteDamage(in.Name())
	}
	if len(page.Pieces) == journalPage {
		page.Next = end
	}
	return page, err
}

const oneDay = statement.Time(statement.Day)

func dayOf(t statement.Time) statement.Time { return t - t%oneDay }

func dayName(day statement.Time) string { return time.Unix(int64(day), 0).UTC().Format(time.DateOnly) }

// dayIn reads the day in the name of a folder or a journal.
func dayIn(name string) (statement.Time, bool) {
	name, _, _ = strings.Cut(name, ".")
	day, err := time.Parse(time.DateOnly, name)
	return statement.Time(day.Unix()), err == nil
}
