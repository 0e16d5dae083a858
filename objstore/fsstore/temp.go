package fsstore

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/gofrs/flock"
	"github.com/google/uuid"
	"golang.org/x/sys/unix"

	"github.com/strandline/strandline/internal/base/private"
	"github.com/strandline/strandline/objstore"
)

// lockedSuffix marks a temporary file whose writer holds its lock. Without the lock, it is left
// from a crash. Earlier releases take no lock, so only its age shows that for one of their files.
const lockedSuffix = ".locked"

// droppedPrefix marks the parts of an upload that has ended.
const droppedPrefix = "dropped-"

// createTemp returns a new, locked file in @tmp. Close it only after it has been renamed or removed.
func (d *Driver) createTemp(op objstore.Op) (*os.File, error) {
	for {
		path := filepath.Join(d.root, tmpDir, string(op)+"-"+uuid.NewString()+lockedSuffix)
		if f := d.spare.take(filepath.Dir(path), path); f != nil {
			return f, nil
		}
		f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, private.FileMode)
		if err != nil {
			return nil, err
		}
		if err := lockTemp(f); err != nil { // a sweep holds it only for an unlink
			return nil, errors.Join(err, os.Remove(path))
		}
		_, err = os.Stat(path)
		if err == nil {
			return f, nil
		}
		_ = f.Close() // it is empty
		if !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		// A sweep removed it before it was locked.
	}
}

// lockTemp locks f, or closes it. Package flock needs a path, which a spare file does not have.
func lockTemp(f *os.File) error {
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX); err != nil {
		return errors.Join(err, f.Close())
	}
	return nil
}

// closeTemp unlocks a temporary file. Errors of its data were reported by the write or the sync.
func closeTemp(f *os.File) { _ = f.Close() }

// removeAbandoned deletes what crashed writes left in @tmp, because it may hold deleted rows.
// What it cannot delete is left to the next call.
func (d *Driver) removeAbandoned() {
	tmp := filepath.Join(d.root, tmpDir)
	entries, _ := os.ReadDir(tmp)
	for _, e := range entries {
		path := filepath.Join(tmp, e.Name())
		switch info, err := e.Info(); {
		case err != nil:
		case strings.HasSuffix(e.Name(), lockedSuffix):
			removeUnlocked(path)
		case strings.HasPrefix(e.Name(), droppedPrefix), d.clock().Sub(info.ModTime()) > leftoverAge:
			_ = os.RemoveAll(path)
		}
	}
}

func removeUnlocked(path string) {
	lock := flock.New(path, flock.SetFlag(os.O_RDONLY))
	if abandoned, _ := lock.TryLock(); abandoned {
		_ = os.Remove(path)
		_ = lock.Unlock()
	}
}
