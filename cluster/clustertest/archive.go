package clustertest

import "context"

// noReaders are those of a broker that has no record, history or feeds.
type noReaders struct{}

// Needs needs nothing.
func (noReaders) Needs(uint64) error { return nil }

// Release stores nothing.
func (noReaders) Release(context.Context, uint64) error { return nil }

// Bytes is 0.
func (noReaders) Bytes() int64 { return 0 }
