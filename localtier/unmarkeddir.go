package localtier

import (
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/strandline/strandline/localtier/internal/ackrecord"
	"github.com/strandline/strandline/localtier/internal/marks"
	"github.com/strandline/strandline/localtier/wal"
)

// AssumeLocalRows makes the next writer on dir treat its unpublished rows as acknowledged, so that it
// serves them at once. It is for a directory of a release before 0.3.0, which did not record that.
func AssumeLocalRows(fsys wal.FS, dir string) error {
	names, err := fsys.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, name := range names {
		shardDir := filepath.Join(dir, name)
		if _, isShard := parseChain(name); !isShard || ackrecord.Exists(fsys, shardDir) {
			continue
		}
		if err := marks.SetUnmarked(fsys, shardDir); err != nil {
			return err
		}
	}
	return nil
}
