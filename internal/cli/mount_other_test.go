//go:build !linux

package cli

import (
	"errors"
	"testing"
)

func mountSmall(t *testing.T, _ string) string {
	t.Helper()
	t.Skip("this test mounts a tmpfs; run it on Linux")
	return ""
}

func remountReadOnly(string) error { return errors.ErrUnsupported }

func resizeMount(string, string) error { return errors.ErrUnsupported }
