package recordingstore

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
	"golang.org/x/time/rate"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/filecheck"
	"pim-ssh/broker/statement"
)

// Limits is "recordings" in broker.yaml. A zero field means its default.
type Limits struct {
	Quota Size `yaml:"quota"` // total for all recordings; default: half of the file system
	// HostShare is how much one host may upload per day. The host may use the whole amount in one burst. The default is
	// 1 GiB.
	HostShare Size `yaml:"host_share"`
	LeaveFree Size `yaml:"leave_free"` // space kept free for Raft; default: a tenth of the disk, at most 2 GiB
}

// Size is a number of bytes.
type Size int64

// UnmarshalText reads a size such as 500GiB.
func (s *Size) UnmarshalText(text []byte) error {
	for unit, shift := range map[string]int{"MiB": 20, "GiB": 30, "TiB": 40} {
		digits, found := strings.CutSuffix(string(text), unit)
		if n, err := strconv.ParseUint(strings.TrimSpace(digits), 10, 20); found && err == nil && n > 0 {
			*s = Size(n << shift)
			return nil
		}
	}
	return fmt.Errorf("invalid size %.40q: expected a whole number followed by MiB, GiB or TiB, such as 500GiB", text)
}

const (
	block         = 4 << 10 // disk space used by a directory or by the smallest file
	chunkOverhead = 300     // extra bytes on disk per chunk, for metadata in the recording's file and in the journal
	// tightFactor slows down uploads when the store is over 80% full. Each byte then uses up this many bytes of the
	// host's daily upload limit.
	tightFactor = 100
)

// cost estimates the disk space, in bytes, needed to add chunks to the file.
func (f *file) cost(pieces ...Verified) (cost int64) {
	for _, piece := range pieces {
		cost += int64(len(piece.json)) + chunkOverhead
	}
	if f.size > 0 {
		return cost
	}
	if !filecheck.Exists(filepath.Dir(f.path)) {
		cost += 4 * block
	}
	return cost + block
}

// Usage holds a store's disk usage and counters.
type Usage struct {
	Used    int64  // bytes
	Free    int64  // bytes still available within the quota and the free disk space
	Stored  uint64 // chunks stored since Open
	Damaged uint64 // how often a read met a damaged line
}

// Usage returns how full the store is. Free is zero if statfs fails or the file system is low on inodes.
func (s *Store) Usage() Usage {
	s.journals.mu.Lock()
	u := Usage{Used: s.journals.used, Stored: s.stored.Load(), Damaged: s.damaged.Load()}
	s.journals.mu.Unlock()
	var disk unix.Statfs_t
	if unix.Statfs(s.config.Dir, &disk) != nil || disk.Ffree < min(disk.Files/20, 100_000) {
		return u
	}
	size := int64(disk.Blocks) * int64(disk.Bsize)
	free := int64(disk.Bavail) * int64(disk.Bsize)
	quota := cmp.Or(int64(s.config.Limits.Quota), size/2)
	leave := cmp.Or(int64(s.config.Limits.LeaveFree), min(size/10, 2<<30))
	u.Free = max(0, min(quota-u.Used, free-leave))
	return u
}

// checkSpace returns an error if the store has no space for cost more bytes. If host is set, it also charges those bytes
// to the host's daily upload limit, and fails if that is used up.
//
// The limit becomes much stricter once the store is 80% full. This saves the remaining space for hosts that send
// little, even if another host has uploaded its maximum for months.
func (s *Store) checkSpace(cost int64, host statement.HostName) error {
	u := s.Usage()
	if cost > u.Free {
		return broker.Refusef(broker.Unavailable, "give the broker a larger disk, or raise recordings.quota in broker.yaml",
			"this broker has no space left for recordings, which already use %d MiB", u.Used>>20)
	}
	if host == "" {
		return nil
	}

	share := int(cmp.Or(s.config.Limits.HostShare, 1<<30))
	hint := "raise recordings.host_share in broker.yaml"
	if u.Free < u.Used/4 {
		cost = cost * tightFactor
		hint = "each host's share is reduced while space for recordings is almost full; add " +
			"disk space or raise recordings.quota"
	}

	s.sharesMu.Lock()
	defer s.sharesMu.Unlock()
	if s.shares[host] == nil {
		s.shares[host] = rate.NewLimiter(rate.Limit(share)/rate.Limit(statement.Day), share)
	}
	if !s.shares[host].AllowN(s.config.Now().Std(), min(int(cost), share)) {
		return broker.Refusef(broker.Unavailable, hint, "%s has used up its share of the space for recordings", host)
	}
	return nil
}

// forgetWholeShares deletes the upload rate limiter of each host whose full daily share is available again. Otherwise
// the map would keep growing as short-lived hosts come and go.
func (s *Store) forgetWholeShares() {
	s.sharesMu.Lock()
	defer s.sharesMu.Unlock()
	now := s.config.Now().Std()
	maps.DeleteFunc(s.shares, func(_ statement.HostName, l *rate.Limiter) bool { return l.TokensAt(now) >= float64(l.Burst()) })
}
