package access

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/base/private"
	"github.com/strandline/strandline/internal/base/textfile"
)

// An addition holds the lock for one small write, so a long wait means that its holder is stuck.
const (
	lockPatience = 30 * time.Second
	lockPoll     = 10 * time.Millisecond
)

// AddEntry adds a line to a token file, which it creates if necessary. It replaces the file
// atomically, in UTF-8 with LF, and keeps its other lines, mode and owner. Concurrent calls lose no line.
// It refuses a file that a server would not start with. After an error, the file is unchanged.
// It calls deliver once it has accepted the entry, and adds the entry only if that succeeds.
func AddEntry(ctx context.Context, path string, e Entry, deliver func() error) error {
	path, err := resolveLinks(path)
	if err != nil {
		return err
	}
	// The lock has its own file, because the token file is replaced.
	lock := private.LockFile(filepath.Join(filepath.Dir(path), "."+filepath.Base(path)+".lock"))
	ctx, cancel := context.WithTimeout(ctx, lockPatience)
	defer cancel()
	if _, err := lock.TryLockContext(ctx, lockPoll); err != nil {
		return fmt.Errorf("lock %s: %w; its directory must exist and be writable, and no other command may hold the lock", lock.Path(), err)
	}
	defer func() { _ = lock.Close() }() // the process's end releases it too

	text, err := readFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if text, err = withEntry(text, e); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if err := deliver(); err != nil {
		return err
	}
	if err := replaceFile(path, text); err != nil {
		return fmt.Errorf("replace %s: %w", path, err)
	}
	return nil
}

// resolveLinks returns the file to replace, so that a symbolic link remains one.
func resolveLinks(path string) (string, error) {
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
		return path, nil
	}
	target, err := filepath.EvalSymlinks(path)
	if err != nil {
		return "", fmt.Errorf("resolve %s: %w", path, err)
	}
	return target, nil
}

func withEntry(text []byte, e Entry) ([]byte, error) {
	existing, _ := parse(text) // an empty file is no fault here, and the others are found below
	if slices.ContainsFunc(existing, func(x Entry) bool { return x.Name == e.Name }) {
		return nil, fmt.Errorf("a token named %s exists; choose another name, or remove its line to revoke it", e.Name)
	}
	lines, err := textfile.Decode(text)
	if err != nil {
		return nil, err
	}
	if lines != "" && !strings.HasSuffix(lines, "\n") {
		lines += "\n"
	}
	text = []byte(lines + e.Line() + "\n")
	if len(text) > maxFileBytes {
		return nil, errors.New("the file would be larger than 1 MiB; remove unused tokens")
	}
	if _, err := parse(text); err != nil {
		return nil, fmt.Errorf("%w; correct the file, and run the command again", err)
	}
	return text, nil
}

// replaceFile needs the lock, which also reserves the temporary name.
func replaceFile(path string, text []byte) error {
	temporary := filepath.Join(filepath.Dir(path), "."+filepath.Base(path)+".new")
	_ = os.Remove(temporary) // left by a crash; if it remains, the next line fails
	f, err := os.OpenFile(temporary, os.O_WRONLY|os.O_CREATE|os.O_EXCL, private.FileMode)
	if err != nil {
		return err
	}
	defer func() { _ = os.Remove(temporary) }() // it is gone after the rename
	if err := errors.Join(copyPermissions(f, path), writeAndClose(f, text)); err != nil {
		return err
	}
	if err := os.Rename(temporary, path); err != nil {
		return err
	}
	syncDirectoryOf(path)
	return nil
}

// copyPermissions keeps a file readable for a server that runs as another user than the command.
func copyPermissions(to *os.File, from string) error {
	info, err := os.Stat(from)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if err := copyOwner(to, info); err != nil {
		return fmt.Errorf("keep the file's owner and group: %w; run the command as that owner", err)
	}
	return to.Chmod(info.Mode().Perm())
}

// SaveToken writes a token to a new file that only its owner can read. It overwrites nothing.
func SaveToken(path, token string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%s exists, and may hold a token that is in use; name another file, or delete it first", path)
	}
	if err != nil {
		return err
	}
	if err := writeAndClose(f, []byte(token+"\n")); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	syncDirectoryOf(path)
	return nil
}

func writeAndClose(f *os.File, text []byte) error {
	_, err := f.Write(text)
	return errors.Join(err, f.Sync(), f.Close())
}

// syncDirectoryOf reports no failure, because the file is in effect already.
func syncDirectoryOf(path string) {
	if dir, err := os.Open(filepath.Dir(path)); err == nil {
		_, _ = dir.Sync(), dir.Close()
	}
}
