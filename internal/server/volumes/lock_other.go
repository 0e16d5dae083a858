//go:build !unix

package volumes

import "context"

// dirLock cannot tell that a process is the last, so no verdict is stored.
type dirLock struct{ first bool }

func lockDir(context.Context, string) (*dirLock, error) { return &dirLock{first: true}, nil }
func (*dirLock) last() bool                             { return false }
func (*dirLock) release()                               {}
