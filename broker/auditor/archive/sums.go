package archive

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"pim-ssh/broker/auditor/archive/store"
	"pim-ssh/broker/statement"
)

// sums are the hashes of a period's files as they are stored, by name.
type sums map[string]statement.Hash

var errAltered = errors.New("it was altered or truncated")

// encode returns the list in the format of sha256sum --check.
func (s sums) encode(p Period) (text []byte) {
	for _, name := range p.files() {
		text = fmt.Appendf(text, "%s  %s\n", s[name], name)
	}
	return text
}

// parseSums parses a period's SHA256SUMS file. It returns nil if the file's own hash differs from the one in the
// manifest, or if it does not list exactly the period's files.
func parseSums(text []byte, p Period) sums {
	s := sums{}
	for line := range strings.Lines(string(text)) {
		hash, name, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "  ")
		s[name], _ = statement.ParseHash(hash) // the comparison below catches a parse error
	}
	if statement.HashOf(text) != p.Sums || !bytes.Equal(s.encode(p), text) {
		return nil
	}
	return s
}

// readerOf returns a reader that checks the period's files against the hashes in its sumsFile.
func (a *Archive) readerOf(ctx context.Context, p Period) (reader, error) {
	text, err := a.place.Read(ctx, p.file(sumsFile), maxFile)
	listed := parseSums(text, p)
	if err == nil && listed == nil {
		err = errAltered
	}
	if err != nil {
		return nil, Damage{faultIn(p.file(sumsFile), err)}
	}

	return func(name string) ([]byte, error) {
		data, err := a.place.Read(ctx, name, limitOf(name))
		if want, isListed := listed[name]; err == nil && isListed && statement.HashOf(data) != want {
			return nil, errAltered
		}
		return data, err
	}, nil
}

// findDamage reads all files of a period, and returns those that are missing or do not match its sumsFile. It returns
// an error only if the archive location cannot be read.
func (a *Archive) findDamage(ctx context.Context, p Period) (damage Damage, err error) {
	names := append(p.files(), p.file(sumsFile))
	hashes := make([]statement.Hash, len(names))
	failures := make([]error, len(names))
	var text []byte
	err = forEach(len(names), func(i int) error {
		data, err := a.place.Read(ctx, names[i], limitOf(names[i]))
		if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, store.ErrTooLarge) {
			return fmt.Errorf("%s: %w", names[i], err)
		}
		hashes[i] = statement.HashOf(data)
		failures[i] = err
		if i == len(names)-1 {
			text = data
		}
		return nil
	})
	if err != nil {
		return nil, err
	}

	listed := parseSums(text, p)
	found := sums{}
	for i, name := range names {
		found[name] = hashes[i]
		if want, isListed := listed[name]; failures[i] != nil {
			damage = append(damage, faultIn(name, failures[i]))
		} else if isListed && want != hashes[i] {
			damage = append(damage, faultIn(name, errAltered))
		}
	}

	switch {
	case listed != nil || failures[len(names)-1] != nil:
	case bytes.Equal(found.encode(p), text):
		damage = append(damage, faultIn(ManifestName(p.Number), fmt.Errorf("it was altered: it does not match %s", p.file(sumsFile))))
	default:
		damage = append(damage, faultIn(p.file(sumsFile), errAltered))
	}
	return damage, nil
}

// CheckPresent checks that the files of every period exist, without reading them. If any are missing, it returns an
// error of type Damage that names them.
func (a *Archive) CheckPresent(ctx context.Context) error {
	inTiles, errTiles := a.place.List(ctx, "tile")
	inSpans, err := a.place.List(ctx, spanFolder)
	if err = errors.Join(errTiles, err); err != nil {
		return err
	}

	present := slices.Sorted(slices.Values(append(inTiles, inSpans...)))
	var damage Damage
	for _, p := range a.periods {
		for _, name := range append(p.files(), p.file(sumsFile)) {
			if _, found := slices.BinarySearch(present, name); !found {
				damage = append(damage, faultIn(name, errMissing))
			}
		}
	}
	return damage.orNil()
}

// HasUnfinished reports whether the next period has been written completely except for its manifest.
func (a *Archive) HasUnfinished(ctx context.Context) (bool, error) {
	names, err := a.place.List(ctx, spanFolder)
	return slices.ContainsFunc(names, func(name string) bool {
		return strings.HasPrefix(name, fmt.Sprintf("%s/%d-", spanFolder, a.Newest().Size)) && strings.HasSuffix(name, sumsFile)
	}), err
}
