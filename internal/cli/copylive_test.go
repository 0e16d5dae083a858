package cli

import (
	"errors"
	"io/fs"
	"os"
	"testing"
)

// copyLive copies a directory of a running server. It starts again if a file was renamed or removed meanwhile.
func copyLive(t *testing.T, to, from string) {
	t.Helper()
	eventually(t, "a whole copy of "+from, func() bool {
		err := os.CopyFS(to, os.DirFS(from))
		if errors.Is(err, fs.ErrNotExist) {
			stopOnError(t, os.RemoveAll(to))
			return false
		}
		stopOnError(t, err)
		return true
	})
}
