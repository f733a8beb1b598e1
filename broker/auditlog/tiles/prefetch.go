package tiles

import "pim-ssh/broker/protocol/logtree"

// prefetchDepth is how many files are fetched in parallel. It matches the two idle connections that an HTTP client
// keeps to each server.
const prefetchDepth = 2

// maxPrefetched limits memory use: no prefetch is started after reading a file larger than this. A bundle of large
// policies can have 50 MB or more.
const maxPrefetched = 8 << 20

// fetching is a file that was requested before it was needed.
type fetching struct {
	name string
	data chan []byte // closed without a value after an error
}

// Prefetch speeds up reading an audit log in order. After each tile or bundle is read, it fetches the next full files
// in the background. Only one goroutine may use the result.
//
// The background fetches use the "remote" argument, which must be safe for concurrent use. If one of them fails, its
// error is ignored, and the file is read from the "source" argument instead.
func Prefetch(source, remote logtree.Source, size uint64) logtree.Source {
	var queue []fetching
	return func(name string) (data []byte, err error) {
		fetched := false
		if len(queue) > 0 && queue[0].name == name {
			data, fetched = <-queue[0].data
			queue = queue[1:]
		} else {
			queue = nil
		}
		if !fetched {
			if data, err = source(name); err != nil {
				return nil, err
			}
		}

		for len(queue) < prefetchDepth && len(data) <= maxPrefetched {
			next, exists := laterFile(name, len(queue)+1, size)
			if !exists {
				break
			}
			queue = append(queue, startFetch(remote, next))
		}
		return data, nil
	}
}

// laterFile returns the path of the full tile or bundle that is the given number of files after the named one.
func laterFile(name string, files int, size uint64) (path string, exists bool) {
	tile, err := parsePath(name)
	if err != nil || tile.W < logtree.Width {
		return "", false
	}
	tile.N += int64(files)
	path = logtree.TilePath(tile)
	return path, CheckSize(size, path) == nil
}

func startFetch(remote logtree.Source, name string) fetching {
	f := fetching{name, make(chan []byte, 1)}
	go func() {
		defer close(f.data)
		if data, err := remote(name); err == nil {
			f.data <- data
		}
	}()
	return f
}
