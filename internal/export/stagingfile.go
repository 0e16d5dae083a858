package export

import (
	"errors"
	"os"
	"path/filepath"

	"golang.org/x/sync/errgroup"
)

// syncBytes is how much is written between two syncs in the background. They leave little for the last one.
const syncBytes = 8 << 20

// stagingFile is a data file in a directory, before it gets its name.
type stagingFile struct {
	file   *os.File
	staged staged

	syncs    errgroup.Group // keeps the first error, which a later sync may not repeat
	syncedAt int64          // the size when the last of them began
}

func newStagingFile(file *os.File, id string) *stagingFile {
	f := &stagingFile{file: file, staged: staged{ID: id}}
	f.syncs.SetLimit(1)
	return f
}

func (f *stagingFile) Write(p []byte) (int, error) {
	n, err := f.file.Write(p)
	f.staged.Size += int64(n)
	if f.staged.Size-f.syncedAt >= syncBytes && f.syncs.TryGo(f.file.Sync) {
		f.syncedAt = f.staged.Size
	}
	return n, err
}

func (f *stagingFile) finish() (staged, error) {
	return f.staged, errors.Join(f.syncs.Wait(), f.file.Sync(), f.file.Close(), syncDir(filepath.Dir(f.file.Name())))
}

func (f *stagingFile) abort() {
	_ = f.syncs.Wait()
	_ = f.file.Close()
	_ = os.Remove(f.file.Name())
}
