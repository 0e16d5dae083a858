package livecopy

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"

	"github.com/strandline/strandline/segment"
)

// maxAttempts is generous, because a busy writer can disturb several copies in a row.
const maxAttempts = 100

var errChanged = errors.New("a log's index changed during the copy")

// Dir copies from into to, which must not exist. It starts again if a file was renamed or removed
// meanwhile, or if a log's index was replaced, because no crash would leave that mixture.
func Dir(to, from string) error {
	for attempt := 1; ; attempt++ {
		err := copyOnce(to, os.DirFS(from))
		if err == nil {
			return nil
		}
		disturbed := errors.Is(err, fs.ErrNotExist) || errors.Is(err, errChanged)
		if !disturbed || attempt == maxAttempts {
			return fmt.Errorf("copy %s: %w", from, err)
		}
		if err := os.RemoveAll(to); err != nil {
			return err
		}
	}
}

func copyOnce(to string, from fs.FS) error {
	before, err := readIndexes(from)
	if err != nil {
		return err
	}
	if err := os.CopyFS(to, from); err != nil {
		return err
	}
	after, err := readIndexes(from)
	if err != nil {
		return err
	}
	if !maps.Equal(before, after) {
		return errChanged
	}
	return nil
}

func readIndexes(dir fs.FS) (map[string]string, error) {
	indexes := map[string]string{}
	return indexes, fs.WalkDir(dir, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.Name() != segment.IndexFile {
			return nil
		}
		body, err := fs.ReadFile(dir, name)
		indexes[name] = string(body)
		return err
	})
}
