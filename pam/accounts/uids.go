package accounts

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
)

// MaxAccounts is the maximum number of accounts that a host creates. Deleted accounts count too.
const MaxAccounts = 10_000

// MinUID is the lowest uid for accounts that pim-ssh creates. It is above the range from which useradd picks uids by
// default, so that useradd does not reuse the uid of an account of ours that was deleted.
const MinUID = 60_001

// defaultUIDs is the default range of uids for new accounts. It lies above the ranges that /etc/subuid, sssd and
// FreeIPA use by default.
var defaultUIDs = UIDRange{2_010_000_000, 2_139_999_999}

// UIDRange has the uids for new accounts, including First and Last. The zero value stands for the default range.
type UIDRange struct{ First, Last uint32 }

// NewUIDRange validates a range that an administrator has chosen. It rejects uids of 2^31 and above, which some
// programs treat as negative.
func NewUIDRange(first, last int64) (UIDRange, error) {
	switch {
	case first < MinUID || last < first || last > math.MaxInt32:
		return UIDRange{}, fmt.Errorf("first and last must be from %d to %d and in that order, such as "+
			"{first: 70000, last: 99999}", MinUID, math.MaxInt32)
	case first <= 65535 && last >= 65534:
		return UIDRange{}, errors.New("the uids 65534 and 65535 are reserved: choose a range below or above them")
	}
	return UIDRange{uint32(first), uint32(last)}, nil
}

// chooseUID returns an unused uid. It starts searching at a uid that it derives from a hash of the user's identity. So
// a user usually gets the same uid on every host. And different users get different uids, even if the host loses its
// files of earlier assignments.
func (m Maker) chooseUID(ctx context.Context, all []record, o Owner) (uint32, error) {
	if len(all) >= MaxAccounts {
		return 0, fmt.Errorf("this host has reached its limit of %d created accounts: provide accounts from a "+
			"directory service instead", len(all))
	}

	uids := cmp.Or(m.UIDs, defaultUIDs)
	count := uids.Last - uids.First + 1
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %d %q %q", o.Person, o.Since, o.Issuer, o.Subject))
	start := uint32(binary.BigEndian.Uint64(sum[:]) % uint64(count))

	for i := range count {
		uid := uids.First + (start+i)%count
		if slices.ContainsFunc(all, func(r record) bool { return r.uid == uid }) {
			continue
		}
		user, errUser := m.NameService.nameOf(ctx, "passwd", uid)
		group, errGroup := m.NameService.nameOf(ctx, "group", uid)
		if err := errors.Join(errUser, errGroup); err != nil || user+group == "" {
			return uid, err
		}
	}
	return 0, fmt.Errorf("all uids from %d to %d are taken: widen account_uids in host.yaml", uids.First, uids.Last)
}
