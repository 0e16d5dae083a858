package export

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/gofrs/flock"

	"github.com/strandline/strandline/internal/base/private"
)

// directory keeps plain files, unlike a file:// bucket. It needs flock, rename and fsync.
type directory struct{ root string }

func openDirectory(root string) (*directory, error) {
	d := &directory{root}
	return d, makeDurableDir(d.path(stateDir))
}

func makeDurableDir(dir string) error {
	_, err := os.Stat(dir)
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	parent := filepath.Dir(dir)
	if err := makeDurableDir(parent); err != nil {
		return err
	}
	if err := os.MkdirAll(dir, private.DirMode); err != nil {
		return err
	}
	return syncDir(parent)
}

func syncDir(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// sync makes the names of a folder's data files durable first, and then the records that describe them.
// It includes the parents, because another process may have created the folder a moment ago.
func (d *directory) sync(folder string) error {
	for ; folder != "."; folder = filepath.Dir(folder) {
		if err := syncDir(d.path(folder)); err != nil {
			return err
		}
	}
	if err := syncDir(d.root); err != nil {
		return err
	}
	return syncDir(d.path(stateDir))
}

func (d *directory) Name() string { return d.root }

func (d *directory) Close() error { return nil }

// spillDir avoids the system's temporary directory, which may be small or in memory.
func (d *directory) spillDir() string { return d.path(stateDir) }

func (d *directory) path(name string) string { return filepath.Join(d.root, name) }

func (d *directory) lockFile(name string) *flock.Flock {
	return private.LockFile(d.path(name + ".lock"))
}

func (d *directory) lock(part string) (func(), error) {
	lock := d.lockFile(stateDir + part)
	locked, err := lock.TryLock()
	if err != nil {
		return nil, fmt.Errorf("lock %s: %w", lock.Path(), err)
	}
	if !locked {
		return nil, ErrBusy
	}
	unlock := func() { _ = lock.Unlock() } // nothing was written
	// A killed process may have left a rename that a power cut would undo.
	if err := d.sync("."); err != nil {
		unlock()
		return nil, fmt.Errorf("lock %s: %w", lock.Path(), err)
	}
	return unlock, nil
}

func contentVersion(body []byte) string {
	sum := sha256.Sum256(body)
	return string(sum[:])
}

func (d *directory) read(_ context.Context, name string) ([]byte, string, error) {
	body, err := os.ReadFile(d.path(name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, "", errAbsent
	}
	return body, contentVersion(body), err
}

func (d *directory) write(ctx context.Context, name string, body []byte, version string) (string, error) {
	// A part's lock covers its own records, but all parts try to create the binding.
	if name == bindingName {
		lock := d.lockFile(name)
		if err := lock.Lock(); err != nil {
			return "", fmt.Errorf("lock %s: %w", lock.Path(), err)
		}
		defer func() { _ = lock.Unlock() }() // nothing was written
	}
	_, current, err := d.read(ctx, name)
	if err != nil && !errors.Is(err, errAbsent) {
		return "", err
	}
	if current != version {
		return "", errChanged
	}
	f, err := os.OpenFile(d.path(name+".tmp"), os.O_CREATE|os.O_TRUNC|os.O_WRONLY, private.FileMode)
	if err != nil {
		return "", err
	}
	_, err = f.Write(body)
	err = errors.Join(err, f.Sync(), f.Close())
	if err != nil {
		return "", errors.Join(err, os.Remove(f.Name()))
	}
	if err := os.Rename(f.Name(), d.path(name)); err != nil {
		return "", err
	}
	return contentVersion(body), syncDir(d.path(stateDir))
}

func (d *directory) size(_ context.Context, name string) (int64, error) {
	info, err := os.Stat(d.path(name))
	if errors.Is(err, fs.ErrNotExist) {
		return 0, errAbsent
	}
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

func (d *directory) find(_ context.Context, match func(string) bool) (string, error) {
	for dirs := []string{"", stateDir}; len(dirs) > 0; dirs = dirs[1:] {
		entries, err := os.ReadDir(d.path(dirs[0]))
		if err != nil {
			return "", err
		}
		for _, e := range entries {
			name := dirs[0] + e.Name()
			if e.IsDir() && anyFolder.MatchString(name+"/") {
				dirs = append(dirs, name+"/")
			} else if match(name) {
				return name, nil
			}
		}
	}
	return "", nil
}

// stagedInfix precedes the ID in the name of a staged file.
const stagedInfix = ".tmp-"

// stagedStem drops the folder, and the extension so that no pattern for data files matches a staged one.
func stagedStem(name string) string {
	return strings.TrimSuffix(filepath.Base(name), filepath.Ext(name))
}

func (d *directory) stagedPath(name, id string) string {
	return d.path(stateDir + stagedStem(name) + stagedInfix + filepath.Base(id))
}

func (d *directory) stage(_ context.Context, name string) (stagingWriter, error) {
	id := rand.Text()
	f, err := os.OpenFile(d.stagedPath(name, id), os.O_CREATE|os.O_EXCL|os.O_WRONLY, private.FileMode)
	if err != nil {
		return nil, err
	}
	return newStagingFile(f, id), nil
}

func (d *directory) publish(ctx context.Context, name string, file staged) error {
	folder := filepath.Dir(name)
	_, err := d.size(ctx, name)
	if err == nil { // a killed process may not have synced its rename
		return cmp.Or(d.sync(folder), errChanged)
	}
	if !errors.Is(err, errAbsent) {
		return err
	}
	from := d.stagedPath(name, file.ID)
	info, err := os.Stat(from)
	truncated := err == nil && info.Size() != file.Size
	if truncated || errors.Is(err, fs.ErrNotExist) {
		return errAbsent
	}
	if err != nil {
		return err
	}
	if err := os.MkdirAll(d.path(folder), private.DirMode); err != nil {
		return err
	}
	if err := os.Rename(from, d.path(name)); err != nil {
		return err
	}
	return d.sync(folder)
}

func (d *directory) stagedIDs(_ context.Context, names []string) (map[string][]string, error) {
	byStem := make(map[string]string, len(names))
	for _, name := range names {
		byStem[stagedStem(name)] = name
	}
	entries, err := os.ReadDir(d.path(stateDir))
	ids := map[string][]string{}
	for _, e := range entries {
		stem, id, isStaged := strings.Cut(e.Name(), stagedInfix)
		if name, wanted := byStem[stem]; isStaged && wanted {
			ids[name] = append(ids[name], id)
		}
	}
	return ids, err
}

func (d *directory) discard(_ context.Context, name, id string) error {
	err := os.Remove(d.stagedPath(name, id))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func fileVersion(info fs.FileInfo) string {
	return fmt.Sprintf("%d-%d", info.Size(), info.ModTime().UnixNano())
}

func (d *directory) open(_ context.Context, name string) (*dataFile, error) {
	// A killed process may not have synced its rewrite, and the caller is about to rely on it.
	if err := syncDir(d.path(filepath.Dir(name))); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	f, err := os.Open(d.path(name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, errAbsent
	}
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return &dataFile{ReaderAt: f, Closer: f, size: info.Size(), version: fileVersion(info)}, nil
}

// replace keeps the file's permissions, which its readers may need.
func (d *directory) replace(_ context.Context, name string, file staged, version string) error {
	info, err := os.Stat(d.path(name))
	if errors.Is(err, fs.ErrNotExist) {
		return errAbsent
	}
	if err != nil {
		return err
	}
	if fileVersion(info) != version {
		return errChanged
	}
	from := d.stagedPath(name, file.ID)
	if err := os.Chmod(from, info.Mode().Perm()); err != nil {
		return err
	}
	if err := os.Rename(from, d.path(name)); err != nil {
		return err
	}
	return d.sync(filepath.Dir(name))
}

func (d *directory) remove(_ context.Context, name string) error {
	if err := os.Remove(d.path(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return d.sync(filepath.Dir(name))
}
