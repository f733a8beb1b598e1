package recordingstore

import (
	"bytes"
	"cmp"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/broker/statement"
)

const (
	noon  = 20_000*oneDay + oneDay/2
	month = 30 * statement.Day
)

var grantA, grantB = broker.StemOf(statement.Hash{1}).Grant(), broker.StemOf(statement.Hash{2}).Grant()

// testStore is a store whose clock the test sets.
type testStore struct {
	*Store
	t          testing.TB
	now        statement.Time
	deployment *brokertest.Deployment
	host       ssh.Signer
}

func newTestStore(t testing.TB, limits Limits) *testStore {
	s := &testStore{t: t, now: noon, deployment: brokertest.New(t, nil), host: brokertest.Key(t)}
	if limits.LeaveFree == 0 {
		limits.LeaveFree = 1 << 20
	}
	s.Store = &Store{config: Config{Dir: t.TempDir(), Limits: limits, Now: func() statement.Time { return s.now },
		Log: slog.New(slog.DiscardHandler)}}
	s.restart()
	return s
}

func (s *testStore) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *testStore) restart() {
	var err error
	s.Store, err = Open(s.config)
	s.must(err)
}

func (s *testStore) header(host statement.HostName, grant broker.GrantID, began statement.Time) recording.Header {
	h := s.deployment.Header(host, grant)
	h.Began = began
	h.Until = began
	return h
}

func (s *testStore) chunk(h recording.Header, number uint64, bytes int) Verified {
	piece, err := verify(s.deployment.Chunk(h, number, bytes, s.host))
	s.must(err)
	return piece
}

func (s *testStore) put(h recording.Header, numbers ...uint64) {
	s.t.Helper()
	for _, number := range numbers {
		s.must(s.Put(s.chunk(h, number, 10)))
	}
}

func (s *testStore) page(h recording.Header) []api.StoredChunk {
	s.t.Helper()
	page, err := s.Chunks(api.RecordingOf(h), api.ChunkKey{})
	s.must(err)
	return page.Pieces
}

func (s *testStore) want(when string, h recording.Header, numbers ...uint64) {
	s.t.Helper()
	var got []uint64
	for _, p := range s.page(h) {
		header, _, err := p.Piece.Verify()
		s.must(err)
		got = append(got, header.Number)
	}
	if !slices.Equal(got, numbers) {
		s.t.Errorf("%s: pieces %v, want %v", when, got, numbers)
	}
}

func (s *testStore) expireAt(now statement.Time, keep statement.Seconds) {
	s.t.Helper()
	s.now = now
	s.must(s.Expire(s.t.Context(), keep, keep, now))
}

func (s *testStore) edit(path string, change func([]byte) []byte) {
	data, err := os.ReadFile(path)
	s.must(err)
	s.must(os.WriteFile(path, change(data), 0o600))
}

func (s *testStore) journalPath() string {
	for name := range s.Journals() {
		return filepath.Join(s.journals.dir, name)
	}
	return ""
}

func (s *testStore) wantEmpty() {
	s.t.Helper()
	s.must(fs.WalkDir(os.DirFS(s.config.Dir), ".", func(path string, _ fs.DirEntry, err error) error {
		if !slices.Contains([]string{".", "journal", "keep.json"}, path) {
			s.t.Errorf("%s is left", path)
		}
		return err
	}))
	if used := s.Usage().Used; used != 0 {
		s.t.Errorf("%d bytes count as used", used)
	}
}

func TestResentChunkIsStoredAndCountedOnce(t *testing.T) {
	s := newTestStore(t, Limits{})
	h := s.header("db1", grantA, noon)
	piece := s.chunk(h, 1, 10)
	var sending sync.WaitGroup
	for range 4 {
		sending.Go(func() {
			if err := s.Put(piece); err != nil {
				t.Error(err)
			}
		})
	}
	sending.Wait()
	used := s.Usage().Used
	s.restart()
	s.must(s.Put(piece))
	s.want("the same piece five times", h, 1)
	if got := s.Usage().Used; got != used || used != int64(len(piece.json))+chunkOverhead+5*block {
		t.Errorf("%d bytes are used, and %d before the restart", got, used)
	}
	s.put(h, 1)
	s.want("another piece of that number", h, 1, 1)
}

func TestRecordingListFiltersByGrantHostAndPeriod(t *testing.T) {
	s := newTestStore(t, Limits{})
	long := statement.HostName(strings.Repeat(strings.Repeat("h", 62)+".", 4) + "h")
	var all []api.Recording // in the order of lists
	for _, h := range []recording.Header{s.header("db1", grantA, 1), s.header("db1", "", noon),
		s.header("db1", grantA, noon+1), s.header("db1-x", grantB, noon), s.header(long, grantA, noon),
		s.header("db1", grantB, noon+oneDay)} {
		s.put(h, 1)
		all = append(all, api.RecordingOf(h))
	}
	for sentence, c := range map[string]struct {
		query api.RecordingQuery
		want  []int
	}{
		"all":                   {api.RecordingQuery{}, []int{0, 1, 2, 3, 4, 5}},
		"a grant":               {api.RecordingQuery{Grant: grantA}, []int{0, 2, 4}},
		"a grant on a host":     {api.RecordingQuery{Grant: grantB, Host: "db1"}, []int{5}},
		"a host's week":         {api.RecordingQuery{Host: "db1", From: noon, To: noon + 7*oneDay}, []int{1, 2, 5}},
		"one second":            {api.RecordingQuery{From: noon, To: noon + 1}, []int{1, 3, 4}},
		"those after one":       {api.RecordingQuery{After: all[1]}, []int{2, 3, 4, 5}},
		"a grant's after one":   {api.RecordingQuery{Grant: grantA, After: all[2]}, []int{4}},
		"an end before a start": {api.RecordingQuery{From: noon, To: 5}, nil},
	} {
		var want []api.Recording
		for _, i := range c.want {
			want = append(want, all[i])
		}
		if page, err := s.Recordings(c.query); err != nil || page.More || !slices.Equal(page.Recordings, want) {
			t.Errorf("%s: %+v, %v; want %v", sentence, page, err, want)
		}
	}
}

func TestLongListOfRecordingsIsReturnedInPages(t *testing.T) {
	s := newTestStore(t, Limits{})
	h := s.header("db1", grantA, noon)
	s.put(h, 1)
	var lines []byte
	for r, i := api.RecordingOf(h), 0; i < listPage; i++ {
		r.Began++
		s.must(os.Link(s.pathOf(api.RecordingOf(h)), s.pathOf(r)))
		lines = line{0, api.ChunkKey{Number: 1}, []byte(r.String())}.append(lines)
	}
	s.edit(s.journalPath(), func(data []byte) []byte { return append(lines, data...) })
	s.restart()
	first, err := s.Recordings(api.RecordingQuery{Grant: grantA})
	s.must(err)
	second, err := s.Recordings(api.RecordingQuery{Grant: grantA, After: first.Recordings[listPage-1]})
	if err != nil || !first.More || second.More || len(second.Recordings) != 1 {
		t.Errorf("more: %t; then %+v, %v", first.More, second, err)
	}
	head, err := s.Journal(filepath.Base(s.journalPath()), 0)
	s.must(err)
	tail, err := s.Journal(filepath.Base(s.journalPath()), head.Next)
	if err != nil || len(head.Pieces) != journalPage || len(tail.Pieces) != 1 || tail.Pieces[0].Recording != api.RecordingOf(h) {
		t.Errorf("%d lines, then %+v, %v", len(head.Pieces), tail, err)
	}
	s.expireAt(noon+31*oneDay, month)
	s.wantEmpty()
}

func TestTornWriteLosesOnlyItsOwnChunk(t *testing.T) {
	for _, cut := range []int{1, 2, 500} {
		s := newTestStore(t, Limits{})
		h := s.header("db1", grantA, noon)
		second := s.chunk(h, 2, 10)
		s.put(h, 1)
		s.must(s.Put(second))
		s.edit(s.pathOf(api.RecordingOf(h)), func(data []byte) []byte { return data[:len(data)-cut] })
		s.edit(s.journalPath(), func(data []byte) []byte { return append(data, "\x00\x00torn"...) })
		s.restart()
		s.want("after the crash", h, 1)
		s.must(s.Put(second))
		s.put(h, 3)
		s.restart()
		s.want("after the host sent it again", h, 1, 2, 3)
		s.expireAt(noon+31*oneDay, month)
		s.wantEmpty()
	}
}

func TestCorruptChunkIsSkippedAndReplicatedAgain(t *testing.T) {
	s := newTestStore(t, Limits{})
	h := s.header("db1", grantA, noon)
	s.put(h, 1, 2, 3)
	copies := s.page(h)
	s.edit(s.pathOf(api.RecordingOf(h)), func(data []byte) []byte { data[len(data)/2] ^= 1; return data })
	s.want("with the file's index in memory", h, 1, 3)
	s.restart()
	s.want("after a restart", h, 1, 3)
	if s.Usage().Damaged != 1 {
		t.Errorf("%+v", s.Usage())
	}
	s.must(s.putCopies(api.RecordingOf(h), copies))
	s.want("after the copy", h, 1, 2, 3)
}

func TestChunksCopiedFromAnotherBrokerAreRefusedIfForged(t *testing.T) {
	from := newTestStore(t, Limits{})
	s := newTestStore(t, Limits{})
	h := from.header("db1", grantA, noon)
	other := from.header("db1", grantB, noon)
	from.put(h, 1, 2, 3, 4, 5)
	from.put(other, 6)
	copies := append(from.page(h), from.page(other)...)
	copies[1].Received += 1000 * oneDay
	copies[2].Received -= 20 * oneDay
	copies[3].Piece.Sealed[0]++
	copies[4].Key.Number++
	s.expireAt(noon+20*oneDay, month)
	s.must(s.putCopies(api.RecordingOf(h), copies))
	s.want("at first", h, 1, 2)
	s.expireAt(noon+31*oneDay, month)
	s.want("a month after the first broker got them", h, 2)
	s.expireAt(noon+51*oneDay, month)
	s.wantEmpty()
}

func TestChunksExpireByArrivalTimeNotHeaderTime(t *testing.T) {
	s := newTestStore(t, Limits{})
	old := s.header("db1", grantA, 1)
	honest := s.header("db1", grantA, noon)
	future := s.header("db1", "", 32_000_000_000)
	all := []recording.Header{old, honest, future}
	for _, h := range all {
		s.put(h, 1)
	}
	again := s.page(honest)[0].Piece
	s.now += oneDay
	for _, h := range all {
		s.put(h, 2)
	}
	piece, err := verify(again)
	s.must(err)
	s.must(s.Put(piece))
	limit := dayOf(noon) + oneDay + statement.Time(month)
	s.expireAt(limit-1, month)
	s.now = limit + 100*oneDay
	s.must(s.Expire(t.Context(), month, month, limit-1)) // this broker's clock alone is ahead
	for _, h := range all {
		s.want("a second before the limit", h, 1, 2)
	}
	s.restart()
	s.expireAt(limit, month)
	for _, h := range all {
		s.want("at the limit", h, 2)
	}
	s.expireAt(limit+oneDay, month)
	s.wantEmpty()
}

func TestChunksExpireEvenIfJournalIsCorrupt(t *testing.T) {
	s := newTestStore(t, Limits{})
	s.put(s.header("db1", grantA, noon), 1)
	s.edit(s.journalPath(), bytes.ToUpper)
	s.expireAt(noon+31*oneDay, month)
	s.wantEmpty()
}

func TestShorterRetentionPeriodTakesEffectOnlyAfterOneWeek(t *testing.T) {
	s := newTestStore(t, Limits{})
	h := s.header("db1", grantA, noon)
	week := statement.Time(policy.ShorterKeepDelay)
	s.put(h, 1)
	s.expireAt(noon+2*oneDay, month)
	s.expireAt(s.now, statement.Day)
	s.expireAt(s.now+week-1, statement.Day)
	s.want("a second before the week is over", h, 1)
	s.expireAt(s.now, month)
	s.expireAt(s.now+1, statement.Day)
	s.want("after stewards took it back and did it again", h, 1)
	s.edit(filepath.Join(s.config.Dir, "keep.json"), func([]byte) []byte { return []byte("rot") })
	s.expireAt(s.now+week, statement.Day)
	s.want("with a damaged keep.json", h, 1)
	s.restart()
	s.expireAt(s.now+week, statement.Day)
	s.wantEmpty()
}

// Else replacing every broker, or deleting keep.json, would skip the delay.
func TestNewBrokerAlsoWaitsOneWeekBeforeApplyingShorterRetention(t *testing.T) {
	s := newTestStore(t, Limits{})
	h := s.header("db1", grantA, noon)
	s.put(h, 1)
	s.now = noon + 3*oneDay
	s.must(s.Expire(t.Context(), statement.Day, month, s.now))
	s.want("at the first look", h, 1)
	s.expireAt(s.now.Add(policy.ShorterKeepDelay), statement.Day)
	s.wantEmpty()
}

func TestShorterRetentionStillWaitsOneWeekIfTheClockIsBehind(t *testing.T) {
	s := newTestStore(t, Limits{})
	h := s.header("db1", grantA, noon)
	agreed := noon + 5*oneDay
	s.put(h, 1)
	s.expireAt(agreed, month)
	s.now = oneDay // after a boot without a battery
	s.must(s.Expire(t.Context(), statement.Day, month, agreed))
	s.expireAt(agreed+1, statement.Day)
	s.want("once the clock is set", h, 1)
}

func TestChunksReceivedWhileClockIsBehindDoNotExpireEarly(t *testing.T) {
	from := newTestStore(t, Limits{})
	s := newTestStore(t, Limits{})
	h := from.header("db1", grantA, noon)
	from.put(h, 1)
	s.now = oneDay
	s.must(s.Expire(t.Context(), month, month, noon))
	s.must(s.putCopies(api.RecordingOf(h), from.page(h)))
	s.put(h, 2)
	s.expireAt(noon+1, month)
	s.want("once the clock is set", h, 1, 2)
}

func TestBrokerWithoutDiskSpaceFetchesNoChunks(t *testing.T) {
	s := newTestStore(t, Limits{Quota: 1 << 20})
	h := s.header("db1", grantA, noon)
	s.put(h, 1)
	c := &Cluster{Store: s.Store}
	has := s.page(h)[0].Key // it has no way to call a broker
	s.must(c.copyChunks(t.Context(), policy.Broker{}, api.RecordingOf(h), []api.ChunkKey{has}))
	err := c.copyChunks(t.Context(), policy.Broker{}, api.RecordingOf(h), []api.ChunkKey{has, {Number: 2}})
	if !strings.Contains(fmt.Sprint(err), "no space left") {
		t.Errorf("got %v", err)
	}
}

// fill stores chunks of 100 KiB until one is refused, checks the refusal's text, and returns the number that were stored.
func (s *testStore) fill(host statement.HostName, refusal string) (stored int) {
	s.t.Helper()
	for h := s.header(host, grantA, noon); stored < 100; stored++ {
		if err := s.Put(s.chunk(h, uint64(stored+1), 75<<10)); err != nil {
			if broker.KindOf(err) != broker.Unavailable || !strings.Contains(err.Error(), refusal) {
				s.t.Errorf("got %v, want %q", err, refusal)
			}
			break
		}
	}
	return stored
}

func TestHostThatUsesUpItsQuotaDoesNotAffectOtherHosts(t *testing.T) {
	s := newTestStore(t, Limits{HostShare: 1 << 20})
	first := s.fill("db1", "db1 has used up its share")
	other := s.fill("web1", "web1 has used up its share")
	s.expireAt(noon+oneDay/2, month)
	if later := s.fill("db1", "db1 has used up its share"); first != 9 || other != 9 || later != 5 {
		t.Errorf("db1 stored %d pieces, web1 %d, and db1 half a day later %d", first, other, later)
	}
}

func TestLastFifthOfQuotaIsReservedForLowVolumeHosts(t *testing.T) {
	s := newTestStore(t, Limits{Quota: 2 << 20, HostShare: 4 << 20})
	s.fill("db1", "db1 has used up its share")
	if room := s.Usage().Free; room < 300<<10 || room > 2<<20/5 {
		t.Errorf("%d bytes are left", room)
	}
	s.put(s.header("web1", grantB, noon), 1, 2, 3)
}

func TestQuotaIsEnforcedAfterRestartUntilChunksExpire(t *testing.T) {
	s := newTestStore(t, Limits{Quota: 1 << 20})
	first := s.fill("db1", "no space left")
	s.restart()
	second := s.fill("web1", "no space left")
	s.expireAt(noon+31*oneDay, month)
	if third := s.fill("web1", "no space left"); first != 9 || second != 0 || third != 9 {
		t.Errorf("stored %d, after a restart %d, and after expiry %d", first, second, third)
	}
}

func TestDiskSizeWithoutAValidUnitIsRejected(t *testing.T) {
	for text, want := range map[string]Size{"500GiB": 500 << 30, "1 TiB": 1 << 40, "3MiB": 3 << 20, "500": 0, "5GB": 0,
		"0GiB": 0, "-1GiB": 0, "1.5TiB": 0, "99999999TiB": 0} {
		var got Size
		if err := got.UnmarshalText([]byte(text)); got != want || (err == nil) != (want > 0) {
			t.Errorf("%s: %d, %v", text, got, err)
		}
	}
}

func TestMergedPageEndsWhereTheFirstIncompleteListEnds(t *testing.T) {
	got := merge([]list[int]{{[]int{1, 5, 9}, false}, {[]int{1, 2, 7}, true}, {[]int{3, 6}, true}, {}}, cmp.Compare)
	if !got.more || !slices.Equal(got.items, []int{1, 2, 3, 5, 6}) {
		t.Errorf("%+v", got)
	}
}

// FuzzLines checks that no bytes before a line hide it, and that a recording's name cannot leave its folder.
func FuzzLines(f *testing.F) {
	good := line{7, api.ChunkKey{Number: 1}, []byte("db1/breakglass/5/" + strings.Repeat("a", 26))}
	f.Add(good.append(nil))
	f.Add(good.rest)
	f.Add(make([]byte, maxLine+1))
	f.Fuzz(func(t *testing.T, junk []byte) {
		data := good.append(append(slices.Clone(junk), '\n'))
		var last []byte
		end, _, err := scanLines(bytes.NewReader(data), span{0, int64(len(data))}, func(l line, _ span) bool {
			last = l.append(nil)
			return true
		})
		if err != nil || end != int64(len(data)) || !bytes.Equal(last, good.append(nil)) {
			t.Errorf("ended at %d with %q: %v", end, last, err)
		}
		if r, err := api.ParseRecording(string(junk)); err == nil && strings.Count((&Store{}).pathOf(r), "/") != 4 {
			t.Errorf("%q is at %s", junk, (&Store{}).pathOf(r))
		}
	})
}

// BenchmarkPut stores pieces of 200 bytes of events from 32 hosts at once; every tenth begins a recording.
func BenchmarkPut(b *testing.B) {
	s := newTestStore(b, Limits{})
	var byHost [32][]Verified
	for i := range byHost {
		var h recording.Header
		for n := range (b.N + i) / len(byHost) {
			if n%10 == 0 {
				h = s.header(statement.HostName(fmt.Sprint("h", i)), grantA, noon)
			}
			byHost[i] = append(byHost[i], s.chunk(h, uint64(n%10+1), 200))
		}
	}
	b.ResetTimer()
	var sending sync.WaitGroup
	for _, pieces := range byHost {
		sending.Go(func() {
			for _, piece := range pieces {
				if err := s.Put(piece); err != nil {
					b.Error(err)
				}
			}
		})
	}
	sending.Wait()
	b.ReportMetric(float64(s.Usage().Used)/float64(b.N), "disk-B/op")
}

func TestFailedWriteLeavesNoRecordingAndUsesNoQuota(t *testing.T) {
	s := newTestStore(t, Limits{})
	h := s.header("db1", grantA, noon)
	s.must(os.Remove(s.journals.dir))
	if err := s.Put(s.chunk(h, 1, 10)); err == nil {
		t.Fatal("stored without a journal")
	}
	s.wantEmpty()
	s.must(os.Mkdir(s.journals.dir, 0o700))
	s.put(h, 1)
	s.want("once the disk works", h, 1)
}

func TestStoreLimitsTheSizeOfItsIndexesAndRecordings(t *testing.T) {
	s := newTestStore(t, Limits{})
	h := s.header("db1", grantA, noon)
	s.put(h, 1, 2)
	s.expireAt(noon.Add(idleAfter), month)
	held := s.indexed.Load()
	s.expireAt(s.now+1, month)
	if held != 2 || s.indexed.Load() != 0 {
		t.Errorf("%d pieces are indexed in use, and %d when idle", held, s.indexed.Load())
	}
	s.indexed.Store(maxIndexed)
	s.put(h, 3)
	s.want("without room for an index", h, 1, 2, 3)
	if s.indexed.Swap(0) != maxIndexed {
		t.Error("an index was kept beyond the limit")
	}
	s.must(s.withFile(api.RecordingOf(h), func(f *file) error { f.chunks = make([]entry, maxChunks-1); return nil }))
	s.put(h, 4)
	if err := s.Put(s.chunk(h, 5, 10)); broker.KindOf(err) != broker.Invalid {
		t.Errorf("one piece too many: %v", err)
	}
}
