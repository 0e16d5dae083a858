//go:build !linux

package wal

// syncQueue exists only on Linux.
type syncQueue struct{}

func newSyncQueue() *syncQueue { return nil }

func (*syncQueue) sync([]File, []error) (int, error) { return 0, nil }
